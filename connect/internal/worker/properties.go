package worker

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/security/provider"
)

// UnsupportedKeys returns the keys of Kafka Connect's worker.properties that a worker rejects or always ignores.
func UnsupportedKeys() []plugin.Key {
	keys := []plugin.Key{
		{
			Name: "rest.extension.classes",
			Refused: "Java extensions cannot run here, so the REST API would have no authentication; " +
				"replace the key with rest.login=true, which checks logins with Kafka",
		},
		{
			Name:    "admin.listeners",
			Refused: "/admin is always served on listeners; protect it with rest.login=true, and remove the key",
		},
		// Confluent's keys. Ignoring them would leave open an API that the file protects.
		{
			Name: "authentication.method", Default: "NONE",
			Refused: "the REST API would have no authentication; replace the key with rest.login=true, which checks logins with Kafka",
		},
		{
			Name: "ssl.client.authentication", Default: "NONE",
			Refused: "the REST API would not ask for client certificates; use Kafka Connect's name for the key, which ends in ssl.client.auth",
		},
	}
	for _, group := range [][]string{
		{
			"workers communicate only through topics", "inter.worker.key.generation.algorithm", "inter.worker.key.size",
			"inter.worker.signature.algorithm", "inter.worker.verification.algorithms",
		},
		{"each plugin has one version", "key.converter.plugin.version", "value.converter.plugin.version", "header.converter.plugin.version"},
	} {
		for _, name := range group[1:] {
			keys = append(keys, plugin.Key{Name: name, Ignored: group[0]})
		}
	}
	return keys
}

// findProperty looks up a worker property that is not one of [Keys].
func findProperty(name, value string) (plugin.Key, bool) {
	if name == "rest.extension.classes" && !slices.ContainsFunc(config.SplitList(value), maySecureAPI) {
		return plugin.Key{Ignored: "Debezium's extra endpoints are not served"}, true
	}
	unsupported := UnsupportedKeys()
	if at := slices.IndexFunc(unsupported, func(k plugin.Key) bool { return k.Name == name }); at >= 0 {
		return unsupported[at], true
	}
	kind, property, _ := strings.Cut(name, ".")
	switch {
	case name == "consumer.group.id":
		return plugin.Key{Ignored: "each sink has its own group; see consumer.override.group.id"}, true
	case name == "listeners.https.ssl.client.auth":
		return plugin.Key{}, true
	case strings.HasPrefix(name, "listeners.https.ssl."):
		return findProperty(strings.TrimPrefix(name, "listeners.https."), value)
	case kind == client.Producer || kind == client.Consumer || kind == client.Admin:
		return client.Find(kind, property, value)
	}
	for _, prefix := range []string{
		"key.converter.", "value.converter.", "header.converter.", "config.providers.", "config.storage.", "offset.storage.", "status.storage.",
	} {
		if strings.HasPrefix(name, prefix) { // converters, providers and brokers check these
			return plugin.Key{}, true
		}
	}
	shared := slices.Concat(client.Common(), client.Security())
	if at := slices.IndexFunc(shared, func(k plugin.Key) bool { return k.Name == name }); at >= 0 {
		return shared[at], true
	}
	return plugin.Key{}, false
}

func maySecureAPI(extension string) bool { return !strings.HasPrefix(extension, "io.debezium.") }

// checkProperties validates the properties that findProperty knows, and returns the rest. Only a rejected key is an error.
func checkProperties(origin string, properties map[string]string) (rest map[string]string, warnings []string, err error) {
	rest, own := map[string]string{}, Keys()
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		value := properties[name]
		k, found := findProperty(name, value)
		k.Name = name
		switch {
		case !found || slices.ContainsFunc(own, func(k config.Key) bool { return k.Name == name }):
			rest[name] = value
		case k.Refused != "" && (!catalog.IsDefault(&k, value) || name == "admin.listeners"): // an empty list turns /admin off
			err = errors.Join(err, fmt.Errorf("%s: %s is not supported: %s", origin, name, k.Refused))
		case catalog.IsDefault(&k, value) || strings.Contains(value, "${"):
		case k.Ignored != "":
			warnings = append(warnings, fmt.Sprintf("%s: %s has no effect: %s", origin, name, k.Ignored))
		default:
			if invalid := k.Check(value); invalid != nil {
				warnings = append(warnings, fmt.Sprintf("%s: %v", origin, invalid))
			}
		}
	}
	return rest, warnings, err
}

const (
	overridePolicy    = "connector.client.config.override.policy"
	overrideAllowlist = "connector.client.config.override.allowlist"
)

// policyName normalizes the class name or short name of an override policy.
func policyName(class string) string {
	class = strings.TrimPrefix(strings.TrimSpace(class), "org.apache.kafka.connect.connector.policy.")
	return strings.ToLower(strings.TrimSuffix(class, "ConnectorClientConfigOverridePolicy"))
}

func validatePolicy(class string) string {
	if !slices.Contains([]string{"", "all", "none", "principal", "allowlist"}, policyName(class)) {
		return "a Java class cannot run here; want All, None, Principal, or Allowlist with " + overrideAllowlist
	}
	return ""
}

// mayOverride reports whether connectors may set a property of their clients.
func (s *Settings) mayOverride(property string) bool {
	switch policyName(s.Get(overridePolicy)) {
	case "none":
		return false
	case "principal":
		return property == "security.protocol" || property == "sasl.mechanism" || property == "sasl.jaas.config"
	case "allowlist":
		return slices.Contains(s.List(overrideAllowlist), property)
	}
	return true
}

// inspect validates a configuration against its keys and the worker's properties, without contacting any system.
func (w *Worker) inspect(values map[string]string) *catalog.Report {
	report, converters := w.Catalog.Check(values), w.converters()
	for _, item := range report.Items {
		name := item.Key.Name
		if _, property, ok := catalog.Override(name); ok && !w.settings.mayOverride(property) {
			item.Rejected = true
			item.Errors = append(item.Errors, fmt.Sprintf("%s is not allowed by the worker's %s=%s; remove the key, or change the policy",
				name, overridePolicy, w.settings.Get(overridePolicy)))
		}
		if class := converters[name]; item.Key.Type == plugin.Class && values[name] == "" && class != "" && w.Catalog.Format(class) == nil {
			item.Errors = append(item.Errors, fmt.Sprintf("%s is not set, and the worker's is %s. %s", name, class, w.Catalog.ConverterChoices()))
		}
	}
	return report
}

// resolve resolves config provider references in the client and converter properties.
func (s *Settings) resolve(providers provider.Set) (warnings []error) {
	s.values = maps.Clone(s.values)
	for name, value := range s.values {
		if !strings.Contains(value, "${") {
			continue
		}
		resolved, err := providers.Resolve(map[string]string{name: value})
		if err != nil { // not fatal: the property may be unused
			warnings = append(warnings, err)
			continue
		}
		s.values[name] = resolved[name]
	}
	return warnings
}
