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

// Item is what there is to say about one key of a configuration.
type Item struct {
	Key         plugin.Key
	Order       int // in its group
	Value       string
	Set         bool
	Errors      []string
	Recommended []string
	Unknown     bool // nobody reads the key
	Refused     bool // the key has a value that cannot be obeyed; see [plugin.Key.Refused]
}

// Report is what there is to say about a configuration, in the order of its keys.
type Report struct {
	Items    []*Item
	Warnings []string
}

// Errors counts the errors.
func (r *Report) Errors() int {
	n := 0
	for _, item := range r.Items {
		n += len(item.Errors)
	}
	return n
}

// Err returns all errors as one, in the words that tools look for, or nil.
func (r *Report) Err(class string) error {
	n := r.Errors()
	if n == 0 {
		return nil
	}
	lines := make([]string, 0, n)
	for _, item := range r.Items {
		for _, text := range item.Errors {
			if !strings.Contains(text, item.Key.Name) { // in the report it stands beside its key
				text = item.Key.Name + ": " + text
			}
			lines = append(lines, text)
		}
	}
	return fmt.Errorf("Connector configuration is invalid and contains the following %d error(s):\n%s\n"+
		"You can also find the above list of errors at the endpoint `/connector-plugins/%s/config/validate`", n, strings.Join(lines, "\n"), class)
}

// Refusal returns the errors about refused keys, or nil. Only these keep a stored connector from starting.
func (r *Report) Refusal() error {
	var all []error
	for _, item := range r.Items {
		if item.Refused {
			all = append(all, errors.New(strings.Join(item.Errors, "; ")))
		}
	}
	return errors.Join(all...)
}

// checker collects what a configuration's keys say.
type checker struct {
	values  map[string]string
	report  *Report
	byName  map[string]*Item
	groups  map[string]int
	aliases map[string]bool // that are set, with their prefixes
}

// Check finds everything that is wrong with a configuration, without asking the systems
// that the connector reads or writes; see [Catalog.Ask] for that.
func (c *Catalog) Check(values map[string]string) *Report {
	x := &checker{values: values, report: &Report{}, byName: map[string]*Item{}, groups: map[string]int{}, aliases: map[string]bool{}}
	connector := c.Connector(values["connector.class"])
	x.add("", Keys(connector))
	if connector == nil {
		if class := values["connector.class"]; class != "" {
			x.fail("connector.class", fmt.Sprintf("Failed to find any class that implements Connector and which name matches %s, available connectors are: %s", class, c.classes()))
		}
	} else {
		x.add("", connector.Keys)
	}
	x.converters(c)
	x.stages(c)
	if connector != nil && connector.Sink != nil {
		x.topics()
	} else {
		x.creation()
	}
	x.overrides(connector != nil && connector.Sink != nil)
	x.unknown()
	return x.report
}

func (c *Catalog) classes() string {
	names := make([]string, len(c.Connectors))
	for i := range c.Connectors {
		names[i] = c.Connectors[i].Class
	}
	return strings.Join(names, ", ")
}

// Ask has the connector look at what only it can see, such as its database. The report
// has no errors yet.
func (c *Catalog) Ask(ctx context.Context, values map[string]string, r *Report) {
	connector := c.Connector(values["connector.class"])
	if connector == nil || connector.Check == nil || r.Errors() > 0 {
		return
	}
	for _, p := range connector.Check(ctx, plugin.NewConfig(connector.Keys, values)) {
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
			x.family(k)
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
		x.judge(item, value)
	}
}

// family checks the values whose names fit a key with stars.
func (x *checker) family(k plugin.Key) {
	for _, name := range slices.Sorted(maps.Keys(x.values)) {
		if fits, err := path.Match(k.Name, name); err == nil && fits {
			one := k
			one.Name = name
			x.add("", []plugin.Key{one})
		}
	}
}

// value returns what a key is set to, also under another name.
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

// judge notes what is wrong with a value.
func (x *checker) judge(item *Item, value string) {
	k := &item.Key
	switch {
	case strings.TrimSpace(value) == "" && k.Required:
		item.Errors = append(item.Errors, fmt.Sprintf("Missing required configuration %q which has no default value.", k.Name))
	case !item.Set || value == "" && k.Default == "":
	case k.Refused != "":
		if item.Refused = !IsDefault(k, value); item.Refused {
			item.Errors = append(item.Errors, fmt.Sprintf("%s is not supported: %s", k.Name, k.Refused))
		}
	case strings.HasPrefix(value, "${"): // a config provider fills it in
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
	for _, key := range []string{"key.converter", "value.converter", "header.converter"} {
		class := x.values[key]
		if class == "" {
			continue
		}
		format := c.Format(class)
		if format == nil {
			x.fail(key, fmt.Sprintf("Invalid value %s for configuration %s: Class %s could not be found. %s",
				class, key, class, c.ConverterChoices()))
			continue
		}
		x.add(key+".", inGroup(format.Keys, "Converter"))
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
			x.missing(prefix+"type", "Predicate", shortNames(c.Predicates, func(p *plugin.Condition) string { return p.Class }))
			continue
		}
		x.add(prefix, inGroup(condition.Keys, groupPredicates+": "+name))
		x.try(prefix+"type", func() error { _, err := condition.New(c.config(x.values, prefix, condition.Keys)); return err })
	}
	for _, name := range split(x.values["transforms"]) {
		prefix, group := "transforms."+name+".", groupTransforms+": "+name
		x.add(prefix, []plugin.Key{
			{Name: "type", Type: plugin.Class, Required: true, Importance: plugin.High, Group: group, Doc: "Class of the transform."},
			{Name: "predicate", Group: group, Doc: "Name of the predicate that says which records it applies to."},
			{Name: "negate", Type: plugin.Flag, Default: "false", Group: group, Doc: "Whether it applies to the others instead."},
			pluginVersion("", group),
		})
		if p := x.values[prefix+"predicate"]; p != "" && !slices.Contains(predicates, p) {
			x.fail(prefix+"predicate", fmt.Sprintf("There is no predicate %s in predicates.", p))
		}
		if _, negate := x.values[prefix+"negate"]; negate && x.values[prefix+"predicate"] == "" {
			x.fail(prefix+"negate", fmt.Sprintf("Config '%snegate' was provided but there is no config '%spredicate' defining a predicate to be negated.", prefix, prefix))
		}
		transformation := c.Transformation(x.values[prefix+"type"])
		if transformation == nil {
			x.missing(prefix+"type", "Transformation", shortNames(c.Transforms, func(t *plugin.Transformation) string { return t.Class }))
			continue
		}
		x.add(prefix, inGroup(transformation.Keys, group))
		x.try(prefix+"type", func() error {
			_, err := transformation.New(c.config(x.values, prefix, transformation.Keys))
			return err
		})
	}
}

func (x *checker) missing(key, kind, supported string) {
	if class := x.values[key]; class != "" {
		x.fail(key, fmt.Sprintf("Invalid value %s for configuration %s: Not a %s. Supported: %s.", class, key, kind, supported))
	}
}

// try makes a plugin when its keys have no errors of their own.
func (x *checker) try(key string, make func() error) {
	if x.report.Errors() == 0 {
		if err := make(); err != nil {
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
	letters := strings.TrimSpace(x.values["errors.deadletterqueue.topic.name"])
	if letters == "" {
		if x.values["errors.tolerance"] == "all" {
			x.report.Warnings = append(x.report.Warnings, "errors.tolerance=all without errors.deadletterqueue.topic.name: records that fail are dropped")
		}
		return
	}
	if slices.Contains(topics, letters) {
		x.fail("topics", fmt.Sprintf("The DLQ topic '%s' may not be included in the list of topics consumed by the connector", letters))
	}
	if whole, err := regexp.Compile("^(?:" + regex + ")$"); regex != "" && err == nil && whole.MatchString(letters) {
		x.fail("topics.regex", fmt.Sprintf("The DLQ topic '%s' may not be matched by the regex for the topics consumed by the connector", letters))
	}
}

func refuseRegex(text string) string {
	if _, err := regexp.Compile(text); err != nil {
		return "want a regular expression without look-around and references back: " + err.Error()
	}
	return ""
}

// creation checks the groups of settings for new topics.
func (x *checker) creation() {
	groups := split(x.values["topic.creation.groups"])
	used := slices.ContainsFunc(slices.Collect(maps.Keys(x.values)), func(key string) bool { return strings.HasPrefix(key, "topic.creation.") })
	if !used {
		return
	}
	for _, group := range append([]string{"default"}, slices.DeleteFunc(groups, func(g string) bool { return g == "default" })...) {
		name, own := groupTopics+": "+group, group == "default"
		keys := []plugin.Key{
			{Name: "replication.factor", Type: plugin.Whole, Required: own, Group: name, Doc: "Replicas of the topics; -1 for the broker's default.", Refuse: refuseZero},
			{Name: "partitions", Type: plugin.Whole, Required: own, Group: name, Doc: "Partitions of the topics; -1 for the broker's default.", Refuse: refuseZero},
		}
		if !own {
			keys = append(keys,
				plugin.Key{Name: "include", Type: plugin.Items, Required: true, Importance: plugin.High, Group: name, Doc: "Regular expressions of the topics that the group is for.", Refuse: refuseRegex},
				plugin.Key{Name: "exclude", Type: plugin.Items, Group: name, Doc: "Regular expressions of topics that it is not for.", Refuse: refuseRegex},
			)
		}
		x.add("topic.creation."+group+".", keys)
	}
}

func refuseZero(value string) string {
	if value = strings.TrimSpace(value); value == "0" || strings.HasPrefix(value, "-") && value != "-1" {
		return "want a number above 0, or -1 for the broker's default"
	}
	return ""
}

// unknown lists the keys that nobody reads. Configurations are pasted from elsewhere, so
// they are no errors.
func (x *checker) unknown() {
	for _, name := range slices.Sorted(maps.Keys(x.values)) {
		if x.byName[name] != nil || x.aliases[name] || x.isTopicConfig(name) {
			continue
		}
		k := plugin.Key{Name: name, Ignored: "nothing here reads it"}
		for _, converter := range []string{"key.converter", "value.converter", "header.converter"} {
			if strings.HasPrefix(name, converter+".") && x.values[converter] == "" {
				k.Ignored = "it counts only if the connector also sets " + converter
			}
		}
		x.report.Warnings = append(x.report.Warnings, name+" is ignored: "+k.Ignored)
		x.report.Items = append(x.report.Items, &Item{Key: k, Value: x.values[name], Set: true, Unknown: true})
	}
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
