package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/cascade"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

var _ sourcestate.TableSource = (*source)(nil)

// repairState is what a task knows of its tables for the [debezium.Repairer], and of the running repair.
type repairState struct {
	repairer    *debezium.Repairer
	keyedTopics map[string]bool              // by the latest records
	tableOf     map[string]string            // by topic
	columnTypes map[string]map[string]string // by topic and field
	keyedTables map[string]bool              // by the catalog, since the last DDL

	condition string           // selects the rows in the scope of the running repair, or is ""
	repaired  *change.Shape    // its table
	reading   bool             // that repair has asked for a chunk
	failedAt  *binlog.Position // the end of the binlog when it first failed, or nil
}

// UseRepairs implements [sourcestate.TableSource].
func (s *source) UseRepairs(worker sourcestate.Repairs) { s.repairer.UseRepairs(worker) }

// KeepsRows implements [sourcestate.TableSource].
func (s *source) KeepsRows(topic string) bool {
	return s.repairer.KeepsRows(debezium.Captured{Topic: topic, Keyed: s.keyedTopics[topic]})
}

// Resends implements [sourcestate.TableSource].
func (s *source) Resends(topic string) bool {
	return s.repairer.Resends(s.tableOf[topic], debezium.Captured{Topic: topic, Keyed: s.keyedTopics[topic]})
}

// ColumnTypes implements [sourcestate.ColumnTyper].
func (s *source) ColumnTypes(topic string) map[string]string { return s.columnTypes[topic] }

func (s *source) shapeOf(t *table.Table) (*change.Shape, error) {
	shape, err := s.builder.Shape(t)
	if err == nil {
		s.keyedTopics[shape.Topic], s.tableOf[shape.Topic] = shape.Key() != nil, t.String()
		s.columnTypes[shape.Topic] = shape.ColumnTypes()
	}
	return shape, err
}

func (s *source) topicOf(name string) string {
	parts := s.history.Split(name)
	return s.builder.TableTopic(parts.Database, parts.Table)
}

// findCaptured describes a table as a repair would find it today. One that cannot be described counts as keyed, and its repair fails.
func (s *source) findCaptured(name string) (debezium.Captured, bool) {
	if s.history.Tables[name] == nil {
		return debezium.Captured{}, false
	}
	keyed, known := s.keyedTables[name]
	if !known {
		ctx, cancel := context.WithTimeout(s.lifetime, queryTimeout)
		defer cancel()
		parts := s.history.Split(name)
		t, _ := s.server.Catalog.Columns(ctx, parts.Database, parts.Table)
		if keyed = t == nil || t.Unique != nil; !keyed {
			chosen, _ := s.KeyColumns.ForTable(name, t.Names())
			keyed = chosen != nil
		}
		if t != nil {
			s.keyedTables[name] = keyed
		}
	}
	return debezium.Captured{Topic: s.topicOf(name), Keyed: keyed}, true
}

// scheduleRepairs makes a gap the running request if there is none, but only between transactions.
func (s *source) scheduleRepairs() error {
	if s.inTxn {
		return nil
	}
	s.settleCascades()
	changed, err := s.repairer.Schedule(time.Now())
	if s.unsaved = s.unsaved || changed; changed {
		s.guardScope(s.cascaded) // they are not among the gaps yet
	}
	return err
}

// nextChunk takes a step of the running request. It returns the request if a chunk is to be read.
func (s *source) nextChunk(ctx context.Context) (*debezium.Request, error) {
	name := s.queue.Requests[0].Table
	var undescribed error
	step, err := s.repairer.Next(time.Now(), func(r debezium.Request) (t sourcestate.Table, _ error) {
		t, undescribed = s.describeRepair(ctx, r)
		return t, undescribed
	})
	if undescribed != nil {
		return nil, s.failRequest(ctx, undescribed)
	}
	if s.out = append(s.out, step.Records...); step.Finished {
		s.unsaved, s.failedAt = true, nil
		if !step.Compared {
			s.abandonDeferred(name)
		}
	}
	if r := step.Read; r != nil && r.Repair != nil && !r.Blocking {
		if s.reading = true; r.Repair.Scope != nil {
			r.Condition = s.conditionWith(step.Keys)
		}
	}
	return step.Read, err
}

// conditionWith selects the rows of the running repair's scope, and at least those with some keys. "" selects all.
func (s *source) conditionWith(keys []plugin.Value) string {
	terms := []string{s.condition}
	for _, key := range keys {
		part, row := s.repaired.KeyRow(key)
		if len(row) == 0 || s.condition == "" {
			return ""
		}
		one := cascade.Selection{Rows: []table.Row{row}}
		for i := range row {
			one.Columns = append(one.Columns, i)
		}
		terms = append(terms, one.Condition(part))
	}
	return strings.Join(terms, " OR ")
}

// describeRepair returns the table of a repair that begins.
func (s *source) describeRepair(ctx context.Context, r debezium.Request) (about sourcestate.Table, err error) {
	name := s.history.Split(r.Table)
	t, err := s.server.Catalog.Table(ctx, s.db, name.Database, name.Table)
	if err != nil {
		return about, err
	}
	s.history.AddFills(t)
	shape, err := s.shapeOf(t)
	if err != nil {
		return about, err
	}
	if shape.Key() == nil {
		clear(s.keyedTables)
		return about, errors.New("it has lost its key")
	}
	about = sourcestate.Table{Name: r.Table, Topic: shape.Topic, Key: shape.Key(), Delete: func(key plugin.Value) []*plugin.Record {
		if s.reading { // the earlier calls are about no row
			s.followDelete(shape, key)
		}
		return shape.Delete(key, s.sourceOfChunk("false"))
	}}
	for _, other := range s.history.Names() {
		if other != r.Table {
			about.Others = append(about.Others, s.topicOf(other))
		}
	}
	s.condition, s.repaired, s.reading = "", shape, false
	if scope := r.Repair.Scope; scope != nil {
		if rows := cascade.Select(t, scope.Columns, scope.Values); rows != nil {
			if about.Scope = shape.Scope(rows.Columns, rows.Rows); about.Scope != nil {
				s.condition = rows.Condition(t)
				return about, nil
			}
		}
	}
	about.Rows, err = s.server.Catalog.EstimateRows(ctx, name.Database, name.Table)
	return about, err
}

// failRequest ends the running request, whose table cannot be read. A repair first waits until the stream has read what the binlog has now,
// which may show that the table was dropped or renamed.
func (s *source) failRequest(ctx context.Context, failure error) error {
	if s.queue.Requests[0].Repair == nil || s.failedAt != nil {
		s.finishRequest(s.Explain(failure))
		return nil
	}
	end, err := binlog.Current(ctx, s.db)
	if err != nil {
		return fmt.Errorf("repair %s: %w", s.queue.Requests[0].Table, errors.Join(failure, err))
	}
	s.failedAt = &end
	return nil
}

// awaitsSnapshot reports whether a change is to be dropped, because its table has no key and the snapshot that includes it is yet to come.
func (s *source) awaitsSnapshot(shape *change.Shape) bool {
	if shape.Key() != nil || len(s.queue.Gaps)+len(s.queue.Requests) == 0 {
		return false
	}
	name := shape.Table.String()
	return s.queue.IsUnread(name) && s.repairer.Allows(name)
}
