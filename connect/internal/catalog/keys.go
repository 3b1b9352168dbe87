package catalog

import (
	"cmp"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// The groups of keys that every connector has.
const (
	groupCommon      = "Common"
	groupTransforms  = "Transforms"
	groupPredicates  = "Predicates"
	groupErrors      = "Error Handling"
	groupTopics      = "Topic Creation"
	groupExactlyOnce = "Exactly Once Support"
	groupClients     = "Client Overrides"
	groupOffsets     = "offsets.topic"
)

const alwaysRetried = "converters and transforms give the same result each time, and a task that fails is retried until it succeeds"

func pluginVersion(prefix, group string) plugin.Key {
	return plugin.Key{
		Name: prefix + "plugin.version", Importance: plugin.Low, Group: group,
		Doc: "Version of the plugin.", Ignored: "each plugin has one version",
	}
}

// Keys returns the keys of a connector's configuration that the worker itself reads.
func Keys(c *plugin.Connector) []plugin.Key {
	keys := []plugin.Key{
		{Name: "name", Required: true, Importance: plugin.High, Group: groupCommon, Label: "Connector name", Doc: "Unique name of the connector.", Refuse: validateName},
		{Name: "connector.class", Required: true, Importance: plugin.High, Group: groupCommon, Label: "Connector class", Doc: "Class name of the connector, fully qualified or simple."},
		{Name: "tasks.max", Type: plugin.Whole, Default: "1", Min: new(int64(1)), Importance: plugin.High, Group: groupCommon, Label: "Tasks max", Doc: "Maximum number of tasks."},
		{Name: "tasks.max.enforce", Type: plugin.Flag, Default: "true", Importance: plugin.Low, Group: groupCommon, Label: "Enforce tasks max", Doc: "Whether tasks.max is enforced.", Ignored: "tasks.max is always enforced"},
		{Name: "key.converter", Type: plugin.Class, Importance: plugin.Low, Group: groupCommon, Label: "Key converter class", Doc: "Converter for record keys. Defaults to the worker's."},
		{Name: "value.converter", Type: plugin.Class, Importance: plugin.Low, Group: groupCommon, Label: "Value converter class", Doc: "Converter for record values. Defaults to the worker's."},
		{Name: "header.converter", Type: plugin.Class, Importance: plugin.Low, Group: groupCommon, Label: "Header converter class", Doc: "Converter for record headers. Defaults to the worker's."},
		{Name: "transforms", Type: plugin.Items, Importance: plugin.Low, Group: groupTransforms, Label: "Transforms", Doc: "Names of the transforms, in the order in which they are applied.", Refuse: validateUnique},
		{Name: "predicates", Type: plugin.Items, Importance: plugin.Low, Group: groupPredicates, Label: "Predicates", Doc: "Names of the predicates that transforms refer to.", Refuse: validateUnique},
		{
			Name: "config.action.reload", Default: "restart", OneOf: []string{"none", "restart"}, Importance: plugin.Low, Group: groupCommon,
			Label: "Reload Action", Doc: "What to do when a value of a config provider expires.",
			Ignored: "values of config providers do not expire; they are read when a task starts",
		},
		{
			Name: "errors.retry.timeout", Type: plugin.Long, Default: "0", Group: groupErrors,
			Label: "Retry Timeout for Errors", Doc: "How long a failed operation is retried.",
			Ignored: alwaysRetried,
		},
		{
			Name: "errors.retry.delay.max.ms", Type: plugin.Long, Default: "60000", Group: groupErrors,
			Label: "Maximum Delay Between Retries for Errors", Doc: "Maximum backoff between retries.",
			Ignored: alwaysRetried,
		},
		{Name: "errors.tolerance", Default: "none", OneOf: []string{"none", "all"}, Group: groupErrors, Label: "Error Tolerance", Doc: "With all, failed records are skipped or sent to the dead letter queue; with none, the task fails."},
		{
			Name: "errors.tolerance.percent", Type: plugin.Whole, Default: "50", Group: groupErrors, Label: "Error Tolerance in Percent",
			Doc: "Percentage of the last 1,000 records that may fail for the same reason before the task fails.",
		},
		{Name: "errors.log.enable", Type: plugin.Flag, Default: "false", Group: groupErrors, Label: "Log Errors", Doc: "Whether records that fail are logged."},
		{Name: "errors.log.include.messages", Type: plugin.Flag, Default: "false", Group: groupErrors, Label: "Log Error Details", Doc: "Whether the log includes the keys and values of failed records."},
		{Name: "errors.deadletterqueue.topic.name", Group: groupErrors, Label: "Dead Letter Queue Topic Name", Doc: "Dead letter queue topic for failed records."},
		{Name: "errors.deadletterqueue.topic.replication.factor", Type: plugin.Whole, Default: "3", Group: groupErrors, Label: "Dead Letter Queue Topic Replication Factor", Doc: "Replication factor of the dead letter queue topic, capped at the number of brokers."},
		{Name: "errors.deadletterqueue.context.headers.enable", Type: plugin.Flag, Default: "false", Group: groupErrors, Label: "Enable Error Context Headers", Doc: "Whether dead letters get Kafka Connect's error context headers in addition to Weir's."},
	}
	for _, of := range []string{"connector", "key.converter", "value.converter", "header.converter"} {
		keys = append(keys, pluginVersion(of+".", groupCommon))
	}
	if c != nil && c.Sink != nil {
		return append(keys,
			plugin.Key{Name: "topics", Type: plugin.Items, Importance: plugin.High, Group: groupCommon, Label: "Topics", Doc: "Topics to read."},
			plugin.Key{Name: "topics.regex", Importance: plugin.High, Group: groupCommon, Label: "Topics regex", Doc: "Regular expression of the topics to read.", Refuse: validateRegex},
			plugin.Key{
				Name: "stale.rows", OneOf: []string{"delete", "keep"}, Importance: plugin.Low, Group: groupCommon, Label: "Stale rows",
				Doc: "What a sink that applies deletes does with the rows that were not among those of a table that the source has sent again. " +
					"If unset, it deletes those that are known to be that table's, and stops if there are others. With delete, all rows count as the table's, also in a migration.",
			},
		)
	}
	return append(keys,
		plugin.Key{Name: "topic.creation.groups", Type: plugin.Items, Importance: plugin.Low, Group: groupTopics, Label: "Topic Creation Groups", Doc: "Names of groups of settings for the topics that are created.", Refuse: validateUnique},
		plugin.Key{Name: "exactly.once.support", Default: "requested", Group: groupExactlyOnce, Label: "Exactly once support", Doc: "Sources always run in transactions, with either value.", Refuse: oneOf("requested", "required")},
		plugin.Key{Name: "transaction.boundary", Default: "poll", Group: groupExactlyOnce, Label: "Transaction Boundary", Doc: "One transaction per batch (poll), or one per time interval (interval). If unset, the batches of a backlog share a transaction for up to 100 ms.", Refuse: oneOf("poll", "interval", "connector")},
		plugin.Key{Name: "transaction.boundary.interval.ms", Type: plugin.Long, Min: new(int64(0)), Importance: plugin.Low, Group: groupExactlyOnce, Label: "Transaction boundary interval", Doc: "Interval for transaction.boundary=interval. Defaults to the worker's offset.flush.interval.ms."},
		repairRateKey(),
		plugin.Key{Name: "offsets.storage.topic", Importance: plugin.Low, Group: groupOffsets, Label: "Offsets topic", Doc: "Topic for the offsets of this connector.", Ignored: "offsets of all connectors are in the worker's topic"},
	)
}

func repairRateKey() plugin.Key {
	return plugin.Key{
		Name: "repair.max.rows.per.second", Type: plugin.Long, Default: "20000", Min: new(int64(1)), Importance: plugin.Low, Group: groupCommon,
		Label: "Repair rate", Doc: "Rows that change capture reads or deletes in a second when it repairs a table.",
	}
}

// RepairRate returns the rows per second of a source's repairs.
func RepairRate(values map[string]string) int64 {
	key := repairRateKey()
	return plugin.NewConfig([]plugin.Key{key}, values).Int(key.Name)
}

// Tolerates reports whether a connector's configuration lets its tasks skip failed records.
func Tolerates(values map[string]string) bool {
	tolerance := ErrorSetting(values, "errors.tolerance")
	return strings.EqualFold(tolerance, "all") || strings.EqualFold(tolerance, "data")
}

// ErrorSetting returns the value of an error handling key. MongoDB's connectors have keys of their own that override the worker's.
func ErrorSetting(values map[string]string, key string) string {
	return strings.TrimSpace(cmp.Or(values["mongo."+key], values[key]))
}

func validateName(name string) string {
	if strings.TrimSpace(name) == "" {
		return "the name must not be empty"
	}
	if strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return "the name must not contain control characters"
	}
	return ""
}

func validateUnique(list string) string {
	seen := map[string]bool{}
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "" && seen[item] {
			return "Duplicate alias provided: " + item
		}
		seen[item] = true
	}
	return ""
}

func oneOf(words ...string) func(string) string {
	return func(value string) string {
		for _, word := range words {
			if strings.EqualFold(strings.TrimSpace(value), word) {
				return ""
			}
		}
		return "want one of " + strings.Join(words, ", ")
	}
}
