package catalog

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
)

// ShortName returns the name by which the manual calls a connector, such as postgres-cdc, or "" if it has none.
func ShortName(c *plugin.Connector) string {
	i := slices.IndexFunc(c.Aliases, func(alias string) bool { return alias == strings.ToLower(alias) && !strings.Contains(alias, ".") })
	if i < 0 {
		return ""
	}
	return c.Aliases[i]
}

// Hint returns a space and a suggestion for the misspelled class of any plugin, or "".
func (c *Catalog) Hint(class string) string {
	return classHint(class, slices.Concat(c.connectorNames(), c.formatNames(), c.transformNames(), c.predicateNames()))
}

func (c *Catalog) connectorNames() []string { return allNames(c.Connectors, connectorNames) }
func (c *Catalog) formatNames() []string    { return allNames(c.Formats, formatNames) }
func (c *Catalog) transformNames() []string { return allNames(c.Transforms, transformNames) }
func (c *Catalog) predicateNames() []string { return allNames(c.Predicates, predicateNames) }

func allNames[T any](all []T, names func(*T) []string) (found []string) {
	for i := range all {
		found = append(found, names(&all[i])...)
	}
	return found
}

// classHint returns a space and a suggestion for a class that was not found, or "". It knows each spelling that [find] accepts.
func classHint(class string, names []string) string {
	class, known := strings.TrimSpace(class), slices.Clone(names)
	for _, name := range names {
		short := shortName(name)
		known = append(known, short, strings.TrimSuffix(short, "Connector"), strings.TrimSuffix(short, "Converter"))
	}
	hint := config.DidYouMean(class, known)
	if hint == "" { // the package may be wrong
		hint = config.DidYouMean(shortName(class), names)
	}
	switch {
	case slices.Contains(known, class+"$Value"):
		return " Did you mean " + class + "$Value?"
	case hint == "":
		return ""
	}
	return " D" + hint[1:]
}

// unknown reports the keys that no plugin declares. They are only warnings, because configurations are often copied from
// other installations.
func (x *checker) unknown(knowsConnector bool) {
	known := x.knownKeys()
	for _, name := range slices.Sorted(maps.Keys(x.values)) {
		if x.byName[name] != nil || x.aliases[name] || x.isTopicConfig(name) {
			continue
		}
		var hint string
		if knowsConnector { // otherwise its own keys would be taken for misspellings of others
			hint = config.DidYouMean(name, known)
		}
		if hint == "" && strings.Count(name, ".") > 1 { // a shorter name would match the end of an unrelated property
			hint = config.DidYouMean(name, overrideKeys())
		}
		k := plugin.Key{Name: name, Ignored: x.whyIgnored(name, hint)}
		warning := name + " is ignored: " + k.Ignored
		x.report.Warnings = append(x.report.Warnings, warning)
		x.report.Items = append(x.report.Items, &Item{Key: k, Value: x.values[name], Set: true, Unknown: true})
		if hint != "" {
			x.report.typos = append(x.report.typos, warning)
		}
	}
}

// knownKeys returns the keys that this configuration could have, with their prefixes.
func (x *checker) knownKeys() (known []string) {
	for _, item := range x.report.Items {
		known = append(known, item.Key.Name)
	}
	for _, item := range x.report.Items {
		known = append(known, item.Key.Aliases...)
	}
	return known
}

func overrideKeys() (known []string) {
	for _, kind := range []string{client.Consumer, client.Producer, client.Admin} {
		for _, k := range slices.Concat(client.Keys(kind), client.Security(), client.Common()) {
			known = append(known, kind+".override."+k.Name)
		}
	}
	return known
}

func (x *checker) whyIgnored(name, hint string) string {
	first, rest, _ := strings.Cut(name, ".")
	alias, _, nested := strings.Cut(rest, ".")
	_, isProperty := client.Find(first, rest, "")
	switch converter := first + ".converter"; {
	case nested && alias == "converter" && x.byName[converter] != nil && x.values[converter] == "":
		return "it applies only if the connector also sets " + converter
	case hint != "":
		return "unknown key; " + hint
	case nested && (first == "transforms" || first == "predicates") && !slices.Contains(split(x.values[first]), alias):
		return first + " does not list " + alias
	case isProperty && (first == client.Consumer || first == client.Producer || first == client.Admin):
		return "unknown key; did you mean " + first + ".override." + rest + "?"
	}
	return "unknown key"
}
