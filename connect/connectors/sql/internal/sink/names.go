package sink

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// namer finds the table of a record.
type namer struct {
	*setup

	choices choices
	routes  map[string]database.Table // keyed by the topic that was read and [sinkkeys.Naming.AppendKey]
	claims  sinkstate.Claims          // of tables, by the names that they were derived from
}

// claimTable returns an error if two names, such as a.b_c and a_b.c or Users and users, lead to one table, and their rows could
// replace each other.
func (nm *namer) claimTable(ctx context.Context, t database.Table, from *plugin.Record, e *changeevent.Event) (err error) {
	name, target, ignoresCase := nm.names.Origin(from.Topic, e), database.QuotedName(t), nm.db.Kind == database.SQLite
	if name == "" {
		return nil
	}
	if nm.db.Kind.IsMySQL() {
		if err := nm.db.QueryRowContext(ctx, "SELECT @@lower_case_table_names > 0").Scan(&ignoresCase); err != nil {
			return err
		}
	}
	if ignoresCase {
		target = strings.ToLower(target)
	}
	other, err := nm.claims.Claim(ctx, target+" by "+nm.names.Format, name, from.Origin.SourceTopic)
	switch {
	case err != nil:
		return err
	case other != "":
		return nm.shareTable(t, from, other, name, true)
	case isCaptured(from, e) && e.Op != changeevent.Tombstone && from.Origin.SourceTopic != "":
		return nm.claimForSource(ctx, t, target, from, e)
	}
	return nil
}

// claimForSource detects that the table's name leaves out what distinguishes two captured tables, such as their schemas. That may be
// meant to merge shards, so the task stops only if the format has left it out, and the [choices] do not allow it.
func (nm *namer) claimForSource(ctx context.Context, t database.Table, target string, from *plugin.Record, e *changeevent.Event) error {
	name := from.Origin.SourceTopic
	if e.Envelope {
		name = string(e.AppendTable(nil))
	}
	other, err := nm.claims.Claim(ctx, target+" from its source", name, from.Origin.SourceTopic)
	if err != nil || other == "" {
		return err
	}
	merges := nm.mayMerge(from.Origin.SourceTopic)
	return nm.shareTable(t, from, other, name, !merges && len(nm.names.SourceFields) > 0 && from.Topic == from.Origin.SourceTopic)
}

// shareTable stops the task if it may and rows could replace each other, and otherwise raises a condition.
func (nm *namer) shareTable(t database.Table, from *plugin.Record, first, second string, mayStop bool) error {
	problem := "is the table of both " + first + " and " + second
	if !mayStop || (nm.keys.mode == sinkkeys.NoKey || nm.keys.mode == sinkkeys.KafkaKey || nm.mode == dbtable.Insert && !nm.deletes) && !nm.truncates {
		nm.report.Raise(codes.TableShared, t, "", problem+", which comes as topic "+from.Topic)
		return nil
	}
	return migrationError{fmt.Errorf("rows would replace each other: table %s %s; name a table for topic %s in topics.to.tables.mapping, "+
		"which may be the same one", t, problem, from.Topic)}
}

// tableOf returns the name of an event's table.
func (nm *namer) tableOf(ctx context.Context, from *plugin.Record, e *changeevent.Event) (database.Table, error) {
	topic := from.Topic
	nm.route = nm.names.AppendKey(append(append(nm.route[:0], from.Origin.SourceTopic...), 0), topic, e)
	t, known := nm.routes[string(nm.route)]
	if known {
		return t, nil
	}
	t, err := nm.names.Table(topic, e)
	if err != nil {
		return t, recordError{err}
	}
	if t, err = nm.resolveTable(ctx, topic, t, e.Envelope); err != nil {
		return t, err
	}
	if err := nm.claimTable(ctx, t, from, e); err != nil {
		return t, err
	}
	if err := nm.recordStart(ctx, t, from.Origin.SourceTopic, false); err != nil {
		return t, err
	}
	if len(nm.routes) >= maxCached {
		clear(nm.routes)
	}
	nm.routes[string(nm.route)] = t
	return t, nil
}
