package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

const (
	snapshotKey = "snapshot.mode"
	// externalRows makes the source connector leave the first rows of every table to the copy, which loads them or asks for them.
	externalRows = "external"
)

// Loads reports whether a source connector leaves the first rows of its tables to the copy.
func Loads(source Config) bool { return source[snapshotKey] == externalRows }

// WithLoads returns the configurations with a source connector that leaves the first rows to the copy, or else sends them by itself.
func (c Connectors) WithLoads(loads bool) Connectors {
	switch {
	case loads:
		return c.Overlay(Connectors{Source: Config{snapshotKey: externalRows}})
	case Loads(c.Source):
		return c.Overlay(Connectors{Source: Config{snapshotKey: "when_needed"}})
	}
	return c
}

// Reshaping returns a key of a user's overrides that is not known to leave the rows as they are, or "". It may mask, transform, filter or
// redirect them, so they must not bypass the connectors.
func (c Connectors) Reshaping() string {
	harmless := strings.Fields(`producer. consumer. admin. signal. topic.creation. heartbeat. slot. status.update. errors. repair. tasks.max
		max.batch. max.queue. max.retries retry. poll.interval. batch.size incremental.snapshot. snapshot.fetch. snapshot.lock database.server.id
		database.ssl connect. connection.attempts connection.backoff. exactly.once`)
	for _, key := range append(slices.Sorted(maps.Keys(c.Source)), slices.Sorted(maps.Keys(c.Sink))...) {
		if !slices.ContainsFunc(harmless, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			return key
		}
	}
	return ""
}

// Changes returns the keys whose values are not those of the stored configurations.
func (c Connectors) Changes(stored Connectors) Connectors {
	changed := Connectors{maps.Clone(c.Source), maps.Clone(c.Sink)}
	maps.DeleteFunc(changed.Source, func(key, value string) bool { return stored.Source[key] == value })
	maps.DeleteFunc(changed.Sink, func(key, value string) bool { return stored.Sink[key] == value })
	return changed
}

// Overrides returns the keys that a user has added to the stored configurations. The values of the copy's own keys vary between releases,
// so of those it returns only another list of excluded columns.
func (d Databases) Overrides(stored Connectors) Connectors {
	const excluded = "column.exclude.list"
	added, listing := stored.Overlay(), d.Listing(d.Name, nil)
	if listing.Source[excluded] != stored.Source[excluded] {
		delete(listing.Source, excluded)
	}
	for _, own := range []Connectors{Preset(d.Name, d.Source.Kind, d.Target.Kind), Logins(sqldb.Endpoint{Kind: d.Source.Kind}, sqldb.Endpoint{}), listing} {
		for key := range own.Source {
			delete(added.Source, key)
		}
		for key := range own.Sink {
			delete(added.Sink, key)
		}
	}
	return added
}

// ReadBy returns a test for the tables whose topics a sink reads.
func (n Name) ReadBy(sink Config) func(table string) bool {
	topics := map[string]bool{}
	for topic := range strings.SplitSeq(sink["topics"], ",") {
		topics[topic] = true
	}
	return func(table string) bool { return topics[n.Topic(table)] }
}

// Unread returns those of some tables whose topics a sink does not read.
func (n Name) Unread(sink Config, tables []string) []string {
	return slices.DeleteFunc(slices.Clone(tables), n.ReadBy(sink))
}

// Reading returns the configurations with a sink that reads the topics of some tables.
func (c Connectors) Reading(name Name, tables []string) Connectors {
	var topics []string
	for _, table := range OrNone(tables) {
		topics = append(topics, name.Topic(table))
	}
	return c.Overlay(Connectors{Sink: Config{"topics": strings.Join(topics, ",")}})
}
