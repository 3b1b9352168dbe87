package source

import (
	"slices"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/event"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	copyKey       = "startup.mode.copy.existing"
	startAtKey    = "startup.mode.timestamp.start.at.operation.time"
	postImagesKey = "change.stream.full.document"
	preImagesKey  = "change.stream.full.document.before.change"
)

func keys() []plugin.Key {
	return slices.Concat(client.Keys(), streamKeys(), startupKeys(), event.Keys(), client.ErrorKeys())
}

func streamKeys() []plugin.Key {
	const group = "Change stream"
	return []plugin.Key{
		{Name: "database", Importance: plugin.High, Group: group, Doc: "Database to watch. Without it, all databases are watched."},
		{Name: "collection", Importance: plugin.High, Group: group, Doc: "Collection to watch. Without it, the whole database is watched."},
		{Name: "pipeline", Default: "[]", Group: group, Doc: "JSON array of aggregation stages that filter or change the events."},
		{
			Name: postImagesKey, OneOf: []string{"default", "updateLookup", "whenAvailable", "required"}, Former: "default", Group: group,
			Doc: "Whether an update has the whole document: the current one (updateLookup), or its post-image. In a sharded cluster, it is updateLookup unless it is set.",
		},
		{
			Name: preImagesKey, OneOf: []string{"default", "off", "whenAvailable", "required"}, Group: group,
			Doc: "Whether an update, a replace and a delete have the document's pre-image.",
		},
		{Name: "change.stream.show.expanded.events", Type: plugin.Flag, Default: "false", Group: group, Doc: "Whether events such as createIndexes are sent."},
		{Name: "collation", Importance: plugin.Low, Group: group, Doc: "JSON object with the collation of the pipeline."},
		{Name: "poll.max.batch.size", Type: plugin.Whole, Default: "1000", Min: new(int64(1)), Importance: plugin.Low, Group: group, Doc: "Maximum number of records in a batch."},
		{Name: "batch.size", Type: plugin.Whole, Default: "0", Min: new(int64(0)), Importance: plugin.Low, Group: group, Doc: "Events in a response of the server; 0 for poll.max.batch.size."},
		{Name: "poll.await.time.ms", Type: plugin.Long, Default: "5000", Ignored: "events are sent as soon as they arrive"},
		{Name: "heartbeat.interval.ms", Type: plugin.Long, Default: "0", Min: new(int64(0)), Importance: plugin.Low, Group: group, Doc: "Interval of heartbeat records while idle. The offset advances without them."},
		{Name: "heartbeat.topic.name", Default: "__mongodb_heartbeats", Importance: plugin.Low, Group: group, Doc: "Topic of the heartbeat records."},
		{Name: "offset.partition.name", Importance: plugin.Low, Group: group, Doc: "Name under which the offset is stored. A new name starts the connector again."},
	}
}

func startupKeys() []plugin.Key {
	const group, oneReader = "Start", "the snapshot reads one collection at a time, as fast as its records are sent"
	former := func(key string) []string { return []string{"copy.existing." + key} }
	return []plugin.Key{
		{Name: "startup.mode", OneOf: []string{"latest", "timestamp", "copy_existing"}, Importance: plugin.High, Group: group, Doc: "Where a connector without an offset starts; latest by default."},
		sourcestate.Mode(group),
		{Name: "copy.existing", Type: plugin.Flag, Default: "false", Importance: plugin.Low, Group: group, Doc: "Former name of startup.mode=copy_existing."},
		{Name: startAtKey, Group: group, Doc: "Time of the first event: seconds since 1970, an ISO 8601 time, or a BSON timestamp in JSON."},
		{Name: copyKey + ".namespace.regex", Aliases: former("namespace.regex"), Group: group, Doc: "Regular expression of the namespaces to copy."},
		{Name: copyKey + ".pipeline", Aliases: former("pipeline"), Group: group, Doc: "JSON array of aggregation stages for the existing documents."},
		{Name: copyKey + ".allow.disk.use", Aliases: former("allow.disk.use"), Type: plugin.Flag, Default: "true", Importance: plugin.Low, Group: group, Doc: "Whether those stages may use the server's disk."},
		{Name: copyKey + ".max.threads", Aliases: former("max.threads"), Type: plugin.Whole, Ignored: oneReader},
		{Name: copyKey + ".queue.size", Aliases: former("queue.size"), Type: plugin.Whole, Default: "16000", Ignored: oneReader},
	}
}
