package postgres

import (
	"context"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

var _ sourcestate.TableSource = (*source)(nil)

// UseRepairs implements [sourcestate.TableSource].
func (s *source) UseRepairs(r sourcestate.Repairs) { s.repairer.UseRepairs(r) }

// KeepsRows implements [sourcestate.TableSource]. Compaction could leave only a record with a placeholder, unless long values are read.
func (s *source) KeepsRows(topic string) bool {
	return s.reselects && s.repairer.KeepsRows(debezium.Captured{Topic: topic, Keyed: s.keyed[topic]})
}

// Resends implements [sourcestate.TableSource].
func (s *source) Resends(topic string) bool {
	return !s.layouts.Partial && s.repairer.Resends(s.tableOf[topic], debezium.Captured{Topic: topic, Keyed: s.keyed[topic]})
}

// ColumnTypes implements [sourcestate.ColumnTyper].
func (s *source) ColumnTypes(topic string) map[string]string { return s.columnTypes[topic] }

// findCaptured describes a table for the repairer.
func (s *source) findCaptured(table string) (debezium.Captured, bool) {
	t := s.layouts.ByName(table)
	if t == nil {
		return debezium.Captured{}, false
	}
	c := debezium.Captured{Topic: s.topicOf(table), Keyed: t.HasOwnKey() || t.HasChosenKey()}
	if s.layouts.Partial { // a copy may be meant to keep the rows that the table has lost
		c.Obstacle = "publication " + s.Publication + " omits some operations"
	}
	return c, true
}

// scheduleRepairs starts the repair of a gap if no request is running. It runs between transactions.
func (s *source) scheduleRepairs() error {
	changed, err := s.repairer.Schedule(time.Now())
	if changed {
		s.unsaved = true
		s.report()
	}
	return err
}

// describeRepair describes the table of a repair for the worker.
func (s *source) describeRepair(ctx context.Context, name string) (sourcestate.Table, error) {
	d := sourcestate.Table{Name: name}
	_, err := client.Detached(ctx, func(ctx context.Context) (any, error) {
		return nil, s.withTable(ctx, name, func(p *catalog.PublishedTable) error {
			x, err := s.newRequestScan(ctx, p, "")
			if err != nil {
				return err
			}
			if !x.shape.Keyed() {
				return requestError("it has lost its key")
			}
			d.Topic, d.Key, d.Rows = x.shape.Topic, x.shape.Key(), p.Rows
			d.Delete = func(key plugin.Value) []*plugin.Record { return x.shape.Delete(s.momentOfChunk(), key) }
			return nil
		})
	})
	for _, t := range s.layouts.Tables {
		if t.Name != name {
			d.Others = append(d.Others, s.topicOf(t.Name))
		}
	}
	return d, err
}

// momentOfChunk returns the source metadata of a record that is not in the WAL, and takes the place that the stream has reached.
func (s *source) momentOfChunk() *change.Moment {
	now := time.Now()
	return &change.Moment{Time: now, Now: now, Snapshot: "incremental", Last: s.at.commit, LSN: s.at.commit}
}

// awaitsRows reports whether a table without a key is about to be read for the first time. Its changes are dropped until then, because
// the snapshot includes them, and no record could take back a row that has arrived twice.
func (s *source) awaitsRows(r *relation) bool {
	if r.Keyed() || s.due == 0 && len(s.at.queue.Gaps) == 0 && len(s.at.queue.Requests) == 0 {
		return false
	}
	name := r.Table.String()
	t := s.layouts.ByName(name)
	if t == nil || t.HasOwnKey() {
		return false
	}
	cause, minor := t.Gap()
	return (cause != "" && !minor && t.Copied == 0 || s.at.queue.IsUnread(name)) && s.repairer.Allows(name)
}
