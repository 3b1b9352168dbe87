// Package repair makes the topic of a table equal to the table, with ordinary records. See [sourcestate.Repair] for the source's side,
// and docs/adr/0060-repair.md for the design.
//
// Two rules decide every doubt. A row is sent unless the last record of its key is known to be equal. A key is deleted only if it is known
// to belong to the table, and neither a chunk nor the stream has shown it since the repair began. The deletes precede the rows.
package repair

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// Pipeline is an instance of a task's transforms and converters, for one goroutine.
type Pipeline interface {
	Transforms() []catalog.Stage
	EncodeKey(ctx context.Context, topic string, key plugin.Value) ([]byte, error)
	DecodeKey(ctx context.Context, r *kgo.Record) (plugin.Value, error)
	DecodeValue(ctx context.Context, r *kgo.Record) (plugin.Value, error)
}

// Topic is a topic that a source writes to.
type Topic struct {
	Name      string
	From      string // its name before the transforms
	KeepsRows bool   // see [sourcestate.TableSource]
	Resends   bool   // likewise
	// ColumnTypes is what a [sourcestate.ColumnTyper] says. A repair leaves it nil, since the stream may know of a later migration.
	ColumnTypes map[string]string
}

// TopicState is a topic at some moment.
type TopicState struct {
	Log    string  // its kafka.LogID
	Ends   []int64 // by partition; none if the table has never had a topic
	Whole  bool    // it has the last record of each key that the table's copies can have
	Shared bool    // other tables or connectors write to it
}

// Cluster is what a repair needs of Kafka. It is called from a goroutine of the repair.
type Cluster interface {
	Inspect(ctx context.Context, t Topic) (TopicState, error)
	// Scan visits the committed records of a partition in [from, to). It waits for transactions that are open there.
	Scan(ctx context.Context, topic string, partition int32, from, to int64, visit func(r *kgo.Record, transactional bool) error) error
	// WriteMarks writes records of package marks.
	WriteMarks(ctx context.Context, records ...*kgo.Record) error
}

// Config configures an [Engine].
type Config struct {
	Task        plugin.Task
	Values      map[string]string // the connector's configuration, for the settings of its transforms
	Rate        int64             // rows that are read or deleted in a second
	Cluster     Cluster
	NewPipeline func() (Pipeline, error)
	Space       keyindex.Space
}

// Engine runs the repairs of one source, from its opening to its closing. An aborted transaction closes the source, so every record
// that an engine has seen is in the topic or on its way.
//
// The task passes every record of the source through Skips and Passes, in order, and never during a Read.
type Engine struct {
	config Config
	ctx    context.Context //nolint:containedctx // the methods of a sourcestate.Repair have none
	source sourcestate.TableSource

	streamPipeline, jobPipeline func() (Pipeline, error) // their converters keep their schemas from one repair to the next

	current *run                     // nil if there is no repair
	roles   map[*plugin.Record]*role // of the records that a repair knows and the task has yet to pass
	indexes map[string]*topicIndex   // by topic; kept after a repair with a scope, for the next one

	committed  atomic.Int64
	rejections atomic.Int64
}

// role is what a record means to a repair.
type role struct {
	run  *run
	kind roleKind
	span int // of a row

	// Of a delete:
	ordinal   int64 // it is obsolete once this is no longer doomed
	key       []byte
	note      keyNote
	partition int32
}

type roleKind int8

const (
	asRow roleKind = iota
	asMarker
	asDelete
)

// New returns the engine of a source, and hands it to the source.
func New(ctx context.Context, c Config, source sourcestate.TableSource) *Engine {
	e := &Engine{config: c, ctx: ctx, source: source, roles: map[*plugin.Record]*role{}, indexes: map[string]*topicIndex{}}
	e.streamPipeline, e.jobPipeline = sync.OnceValues(c.NewPipeline), sync.OnceValues(c.NewPipeline)
	source.UseRepairs(e)
	return e
}

// Close abandons the repair, and frees its resources.
func (e *Engine) Close() {
	if e.current != nil {
		e.current.Close()
	}
	e.dropIndexes(0)
}

// keepIndexFor must be well below delete.retention.ms, since an index must not miss a tombstone.
const keepIndexFor = time.Hour

func (e *Engine) dropIndexes(age time.Duration) {
	for topic, x := range e.indexes {
		if time.Since(x.readAt) >= age {
			x.Close()
			delete(e.indexes, topic)
		}
	}
}

// Begin implements [sourcestate.Repairs].
func (e *Engine) Begin(t sourcestate.Table) sourcestate.Repair {
	if e.current != nil {
		e.current.Close()
	}
	e.dropIndexes(keepIndexFor)
	r := &run{
		engine: e, table: t, log: e.config.Task.Log.With(slog.String("table", t.Name)),
		rejectionsBefore: e.rejections.Load(), began: time.Now(),
	}
	r.phase = r.start
	r.ctx, r.cancel = context.WithCancel(e.ctx)
	e.current = r
	return r
}

// Skips reports whether a record must be left out, before it is transformed. encoded counts the Kafka records that the task has made since
// it opened the source.
func (e *Engine) Skips(r *plugin.Record, encoded int64) bool {
	role := e.roles[r]
	switch {
	case role == nil:
		return false
	case role.kind == asMarker:
		role.run.reachMarker(encoded)
	case role.run != e.current: // as after a kill, the next repair decides on the rows and deletes of an abandoned one
	case role.kind == asRow, role.run.plan.doomed.Has(role.ordinal):
		return false
	}
	delete(e.roles, r)
	return true
}

// Passes reports whether the result of a record is to be sent, and may change it. original is the record before the transforms. result is
// nil if they have dropped the record, or if it has failed.
func (e *Engine) Passes(r, original *plugin.Record, result *kgo.Record, failed bool) (bool, error) {
	role := e.roles[r]
	if role != nil {
		delete(e.roles, r)
	}
	switch current := e.current; {
	case role != nil && role.kind == asDelete:
		return current.placeDelete(role, result, failed), nil
	case role != nil, current != nil && current.watching && original.Topic == current.table.Topic:
		return current.observe(original, result, role, failed)
	}
	return true, nil
}

// Committed says that the first n Kafka records are committed. It may be called at any time.
func (e *Engine) Committed(n int64) { e.committed.Store(n) }

// Rejected says that the broker or the producer has refused a record which had passed. It may be called at any time.
func (e *Engine) Rejected() { e.rejections.Add(1) }
