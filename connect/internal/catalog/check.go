package catalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// Item is the validation result for one configuration key.
type Item struct {
	Key         plugin.Key
	Order       int // in its group
	Value       string
	Set         bool
	Errors      []string
	Recommended []string
	Unknown     bool // no plugin declares the key
	Rejected    bool // the key has an unsupported value; see [plugin.Key.Refused]
}

// Report is the validation result for a configuration, in key order.
type Report struct {
	Items    []*Item
	Warnings []string
	External []plugin.Problem // the results of the connector's own check, which the other fields have as text

	typos []string // the warnings about misspelled keys
}

// Errors counts the errors.
func (r *Report) Errors() int {
	n := 0
	for _, item := range r.Items {
		n += len(item.Errors)
	}
	return n
}

// Err returns all errors as one, or nil. It uses Kafka Connect's wording, which tools match on.
func (r *Report) Err(class string) error {
	n := r.Errors()
	if n == 0 {
		return nil
	}
	lines := make([]string, 0, n)
	for _, item := range r.Items {
		for _, text := range item.Errors {
			if !strings.Contains(text, item.Key.Name) { // in the report, the item identifies the key
				text = item.Key.Name + ": " + text
			}
			lines = append(lines, text)
		}
	}
	lines = append(lines, r.typos...) // one may be why a key is missing
	return fmt.Errorf("Connector configuration is invalid and contains the following %d error(s):\n%s\n"+
		"You can also find the above list of errors at the endpoint `/connector-plugins/%s/config/validate`", n, strings.Join(lines, "\n"), class)
}

// RejectedErr returns the errors about unsupported keys, or nil. Only these prevent a stored connector from starting.
func (r *Report) RejectedErr() error {
	var all []error
	for _, item := range r.Items {
		if item.Rejected {
			all = append(all, errors.New(strings.Join(item.Errors, "; ")))
		}
	}
	return errors.Join(all...)
}

// checker builds the report for one configuration.
type checker struct {
	values  map[string]string
	report  *Report
	byName  map[string]*Item
	groups  map[string]int
	aliases map[string]bool // the aliases that are set, with their prefixes
}

// Check validates a configuration without contacting the connector's external system. See [Catalog.CheckExternal]
// for that.
func (c *Catalog) Check(values map[string]string) *Report {
	x := &checker{values: values, report: &Report{}, byName: map[string]*Item{}, groups: map[string]int{}, aliases: map[string]bool{}}
	connector := c.Connector(values["connector.class"])
	x.add("", Keys(connector))
	if connector == nil {
		if class := values["connector.class"]; class != "" {
			x.fail("connector.class", fmt.Sprintf("Failed to find any class that implements Connector and which name matches %s, "+
				"available connectors are: %s.%s", class, c.classes(), classHint(class, c.connectorNames())))
		}
	} else {
		x.add("", connector.Keys)
	}
	x.converters(c)
	x.stages(c)
	if connector != nil && connector.Sink != nil {
		x.topics()
	} else {
		x.topicCreation()
	}
	x.overrides(connector != nil && connector.Sink != nil)
	x.unknown(connector != nil)
	return x.report
}

func (c *Catalog) classes() string {
	names := make([]string, len(c.Connectors))
	for i := range c.Connectors {
		names[i] = c.Connectors[i].Class
	}
	return strings.Join(names, ", ")
}

// CheckExternal runs the connector's own Check function, which may connect to its database, and adds the problems to r.
// It does nothing if r already has errors.
func (c *Catalog) CheckExternal(ctx context.Context, values map[string]string, r *Report) {
	connector := c.Connector(values["connector.class"])
	if connector == nil || connector.Check == nil || r.Errors() > 0 {
		return
	}
	r.External = connector.Check(ctx, plugin.NewConfig(connector.Keys, values))
	for _, p := range r.External {
		if p.Warning {
			r.Warnings = append(r.Warnings, strings.TrimPrefix(p.Key+": "+p.Text, ": "))
			continue
		}
		at := slices.IndexFunc(r.Items, func(i *Item) bool { return i.Key.Name == p.Key })
		if at < 0 {
			at = slices.IndexFunc(r.Items, func(i *Item) bool { return i.Key.Name == "connector.class" })
		}
		r.Items[at].Errors = append(r.Items[at].Errors, p.Text)
	}
}

// add checks values against keys whose names begin with prefix.
func (x *checker) add(prefix string, keys []plugin.Key) {
	for i := range keys {
		k := keys[i]
		k.Name = prefix + k.Name
		if strings.Contains(k.Name, "*") {
			x.addWildcard(k)
			continue
		}
		if x.byName[k.Name] != nil {
			continue
		}
		x.groups[k.Group]++
		item := &Item{Key: k, Order: x.groups[k.Group], Value: k.Default}
		x.byName[k.Name] = item
		x.report.Items = append(x.report.Items, item)
		value, set := x.value(prefix, &k)
		if item.Set = set; set {
			item.Value = value
		}
		if k.Recommend != nil {
			item.Recommended = k.Recommend(plugin.NewConfig(keys, x.values))
		}
		x.validate(item, value)
	}
}

// addWildcard checks the values whose names match a key with wildcards.
func (x *checker) addWildcard(k plugin.Key) {
	for _, name := range slices.Sorted(maps.Keys(x.values)) {
		if matches, err := path.Match(k.Name, name); err == nil && matches {
			one := k
			one.Name = name
			x.add("", []plugin.Key{one})
		}
	}
}

// value returns the value of a key, or of one of its aliases.
func (x *checker) value(prefix string, k *plugin.Key) (value string, set bool) {
	value, set = x.values[k.Name]
	for _, alias := range k.Aliases {
		if v, ok := x.values[prefix+alias]; ok {
			x.aliases[prefix+alias] = true
			x.report.Warnings = append(x.report.Warnings, fmt.Sprintf("%s%s is read as %s", prefix, alias, k.Name))
			if !set {
				value, set = v, true
			}
		}
	}
	return value, set
}

// validate adds the errors and warnings for a value.
func (x *checker) validate(item *Item, value string) {
	k := &item.Key
	switch {
	case strings.TrimSpace(value) == "" && k.Required:
		item.Errors = append(item.Errors, fmt.Sprintf("Missing required configuration %q which has no default value.", k.Name))
	case !item.Set || value == "" && k.Default == "":
	case k.Refused != "":
		if item.Rejected = !IsDefault(k, value); item.Rejected {
			item.Errors = append(item.Errors, fmt.Sprintf("%s is not supported: %s", k.Name, k.Refused))
		}
	case strings.HasPrefix(value, "${"): // resolved later by a config provider
	default:
		if err := k.Check(value); err != nil {
			item.Errors = append(item.Errors, err.Error())
		}
		if k.Ignored != "" && !IsDefault(k, value) {
			x.report.Warnings = append(x.report.Warnings, fmt.Sprintf("%s has no effect: %s", k.Name, k.Ignored))
		}
	}
}

// IsDefault reports whether a value is empty or the default of its key.
func IsDefault(k *plugin.Key, value string) bool {
	value = strings.TrimSpace(value)
	return value == "" || strings.EqualFold(value, k.Default)
}

func (x *checker) fail(key, text string) {
	if item := x.byName[key]; item != nil {
		item.Errors = append(item.Errors, text)
	}
}

func (x *checker) converters(c *Catalog) {
	for use, key := range []string{plugin.ForKey: "key.converter", plugin.ForValue: "value.converter", plugin.ForHeader: "header.converter"} {
		class := x.values[key]
		if class == "" {
			continue
		}
		format := c.Format(class)
		if format == nil {
			x.fail(key, fmt.Sprintf("Invalid value %s for configuration %s: Class %s could not be found.%s %s",
				class, key, class, classHint(class, c.formatNames()), c.ConverterChoices()))
			continue
		}
		x.add(key+".", inGroup(c.inherit(x.values, format.Keys), "Converter"))
		config := c.config(x.values, key+".", format.Keys)
		if !slices.ContainsFunc(slices.Collect(maps.Values(config.All())), func(v string) bool { return strings.Contains(v, "${") }) {
			x.tryCreate(key, func() error { _, err := format.New(config, plugin.Use(use)); return err })
		}
	}
}

// stages checks transforms and predicates.
func (x *checker) stages(c *Catalog) {
	predicates := split(x.values["predicates"])
	for _, name := range predicates {
		prefix := "predicates." + name + "."
		x.add(prefix, []plugin.Key{{Name: "type", Type: plugin.Class, Required: true, Importance: plugin.High, Group: groupPredicates + ": " + name, Doc: "Class of the predicate."}})
		x.add(prefix, []plugin.Key{pluginVersion("", groupPredicates+": "+name)})
		condition := c.Condition(x.values[prefix+"type"])
		if condition == nil {
			x.unknownClass(prefix+"type", "Predicate", c.predicateNames(),
				shortNames(c.Predicates, func(p *plugin.Condition) string { return p.Class }))
			continue
		}
		x.add(prefix, inGroup(condition.Keys, groupPredicates+": "+name))
		x.tryCreate(prefix+"type", func() error { _, err := condition.New(c.config(x.values, prefix, condition.Keys)); return err })
	}
	for _, name := range split(x.values["transforms"]) {
		prefix, group := "transforms."+name+".", groupTransforms+": "+name
		x.add(prefix, []plugin.Key{
			{Name: "type", Type: plugin.Class, Required: true, Importance: plugin.High, Group: group, Doc: "Class of the transform."},
			{Name: "predicate", Group: group, Doc: "Name of the predicate that selects the records to transform."},
			{Name: "negate", Type: plugin.Flag, Default: "false", Group: group, Doc: "Whether to negate the predicate."},
			pluginVersion("", group),
		})
		if p := x.values[prefix+"predicate"]; p != "" && !slices.Contains(predicates, p) {
			x.fail(prefix+"predicate", fmt.Sprintf("There is no predicate %s in predicates.%s", p, classHint(p, predicates)))
		}
		if _, negate := x.values[prefix+"negate"]; negate && x.values[prefix+"predicate"] == "" {
			x.fail(prefix+"negate", fmt.Sprintf("Config '%snegate' was provided but there is no config '%spredicate' defining a predicate to be negated.", prefix, prefix))
		}
		transformation := c.Transformation(x.values[prefix+"type"])
		if transformation == nil {
			x.unknownClass(prefix+"type", "Transformation", c.transformNames(),
				shortNames(c.Transforms, func(t *plugin.Transformation) string { return t.Class }))
			continue
		}
		x.add(prefix, inGroup(c.inherit(x.values, transformation.Keys), group))
		x.tryCreate(prefix+"type", func() error {
			_, err := transformation.New(c.config(x.values, prefix, transformation.Keys))
			return err
		})
	}
}

func (x *checker) unknownClass(key, kind string, names []string, supported string) {
	if class := x.values[key]; class != "" {
		x.fail(key, fmt.Sprintf("Invalid value %s for configuration %s: Not a %s.%s Supported: %s.",
			class, key, kind, classHint(class, names), supported))
	}
}

// tryCreate instantiates a plugin to find further errors, unless the report already has some.
func (x *checker) tryCreate(key string, create func() error) {
	if x.report.Errors() == 0 {
		if err := create(); err != nil {
			x.fail(key, err.Error())
		}
	}
}

func inGroup(keys []plugin.Key, group string) []plugin.Key {
	keys = slices.Clone(keys)
	for i := range keys {
		keys[i].Group = group
	}
	return keys
}

func (x *checker) topics() {
	topics, regex := split(x.values["topics"]), x.values["topics.regex"]
	both := func(text string) { x.fail("topics", text); x.fail("topics.regex", text) }
	switch {
	case len(topics) > 0 && regex != "":
		both("topics and topics.regex are mutually exclusive options, but both are set.")
	case len(topics) == 0 && regex == "":
		both("Must configure one of topics or topics.regex")
	}
	dlqTopic := ErrorSetting(x.values, "errors.deadletterqueue.topic.name")
	if dlqTopic == "" {
		if Tolerates(x.values) {
			x.report.Warnings = append(x.report.Warnings, "errors.tolerance=all without errors.deadletterqueue.topic.name: records that fail are dropped")
		}
		return
	}
	if slices.Contains(topics, dlqTopic) {
		x.fail("topics", fmt.Sprintf("The DLQ topic '%s' may not be included in the list of topics consumed by the connector", dlqTopic))
	}
	if re, err := regexp.Compile("^(?:" + regex + ")$"); regex != "" && err == nil && re.MatchString(dlqTopic) {
		x.fail("topics.regex", fmt.Sprintf("The DLQ topic '%s' may not be matched by the regex for the topics consumed by the connector", dlqTopic))
	}
}

func validateRegex(text string) string {
	if _, err := regexp.Compile(text); err != nil {
		return "want a regular expression without lookaround or backreferences: " + err.Error()
	}
	return ""
}

// topicCreation checks the topic.creation groups.
func (x *checker) topicCreation() {
	groups := split(x.values["topic.creation.groups"])
	used := slices.ContainsFunc(slices.Collect(maps.Keys(x.values)), func(key string) bool { return strings.HasPrefix(key, "topic.creation.") })
	if !used {
		return
	}
	for _, group := range append([]string{"default"}, slices.DeleteFunc(groups, func(g string) bool { return g == "default" })...) {
		name, own := groupTopics+": "+group, group == "default"
		keys := []plugin.Key{
			{Name: "replication.factor", Type: plugin.Whole, Required: own, Group: name, Doc: "Replication factor of new topics; -1 for the broker's default.", Refuse: validateCount},
			{Name: "partitions", Type: plugin.Whole, Required: own, Group: name, Doc: "Partition count of new topics; -1 for the broker's default.", Refuse: validateCount},
		}
		if !own {
			keys = append(keys,
				plugin.Key{Name: "include", Type: plugin.Items, Required: true, Importance: plugin.High, Group: name, Doc: "Regular expressions for the topics that the group applies to.", Refuse: validateRegex},
				plugin.Key{Name: "exclude", Type: plugin.Items, Group: name, Doc: "Regular expressions for the topics to exclude from the group.", Refuse: validateRegex},
			)
		}
		x.add("topic.creation."+group+".", keys)
	}
}

func validateCount(value string) string {
	if value = strings.TrimSpace(value); value == "0" || strings.HasPrefix(value, "-") && value != "-1" {
		return "want a number above 0, or -1 for the broker's default"
	}
	return ""
}

// isTopicConfig reports whether a key belongs to a group of topic.creation that is in use. Brokers check those.
func (x *checker) isTopicConfig(name string) bool {
	return slices.ContainsFunc(append(split(x.values["topic.creation.groups"]), "default"), func(group string) bool {
		prefix := "topic.creation." + group + "."
		return x.byName[prefix+"partitions"] != nil && strings.HasPrefix(name, prefix)
	})
}

func split(list string) []string {
	var items []string
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
