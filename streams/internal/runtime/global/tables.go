// Package global stores the rows of global tables, which every instance has in full and all its tasks read.
package global

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/processor"
)

// Tables stores the rows of all of an app's global tables in one database. One goroutine writes and any may read.
// The source topics serve as changelogs, so the database only avoids rereading them.
//
// Rows and positions are keyed by topic, so store names do not matter. A row's key is 0x01, the topic, 0x00 and the
// record key. Its value is an eight-byte timestamp followed by the record value. A position's key is /topic/partition/id.
// If the table has a [graph.KeyEncoding], the record key is normalized, and the id is followed by the encoding's version.
// The same key with [retrySuffix] holds the offset of the partition's first record whose key could not be decoded.
type Tables struct {
	db     statestore.DB
	topics map[string]string              // by store
	ids    map[string]string              // by topic
	keys   map[string]graph.KeyEncoding   // by topic
	retry  map[graph.TopicPartition]int64 // those offsets, for this run
	empty  map[graph.TopicPartition]bool  // the partitions that had no position at the last Reconcile
	stale  []string                       // see [Tables.Invalidate]
	batch  statestore.Batch
	ends   Ends
	reload Reloader // db, or nil if it is not one

	// OnDrop, if set, is called for each record that is skipped because of its key.
	OnDrop func(m *processor.Message, reason, advice string)
	// OnCut, if set, is called before a partition is read whose log starts after records that the table lacks.
	OnCut func(tp graph.TopicPartition, start int64) error
}

// retrySuffix ends the key of the position from which the next run reads, because its serde may be able to decode the keys.
const retrySuffix = "/retry"

// Reloader is a global table database that blocks lookups while a table is being reloaded.
type Reloader interface {
	BeginReload() error
	EndReload() error
	Reloading() bool
}

// Reloading reports whether a table was emptied or held up by an outage, and has not caught up, so that tasks must
// wait. It may be called from any goroutine, on nil too.
func (t *Tables) Reloading() bool { return t != nil && t.reload != nil && t.reload.Reloading() }

// CaughtUp signals that the tables have reached the end offsets given to the last [Tables.Reconcile].
func (t *Tables) CaughtUp() error {
	if !t.Reloading() {
		return nil
	}
	return t.reload.EndReload()
}

// New returns the global tables of a topology. The caller retains ownership of db.
func New(g *graph.Topology, db statestore.DB) *Tables {
	t := &Tables{db: db, topics: map[string]string{}, ids: map[string]string{}, keys: map[string]graph.KeyEncoding{}}
	t.retry = map[graph.TopicPartition]int64{}
	t.reload, _ = db.(Reloader)
	for _, table := range g.Globals() {
		t.topics[table.Store], t.ids[table.Topic], t.keys[table.Topic] = table.Topic, "", table.Keys
	}
	return t
}

// Rows returns a reader of a table's rows, for use by one goroutine. Rows itself may be called from any goroutine, and
// on a nil receiver.
func (t *Tables) Rows(store string) (host.GlobalRows, error) {
	if t == nil || t.topics[store] == "" {
		return nil, fmt.Errorf("no global table has the store %s", store)
	}
	prefix := rowPrefix(t.topics[store])
	versions, _ := t.db.(Versioner)
	return &reader{db: t.db, versions: versions, prefix: len(prefix), key: prefix}, nil
}

func rowPrefix(topic string) []byte { return []byte("\x01" + topic + "\x00") }

func (t *Tables) position(tp graph.TopicPartition) string {
	return "/" + tp.Topic + "/" + strconv.Itoa(int(tp.Partition)) + "/" + t.ids[tp.Topic]
}

// Apply writes records from one partition to their table, skipping records without a valid key. next is the offset at which
// to resume. If the key serde reports an outage, Apply returns that error and writes nothing.
func (t *Tables) Apply(tp graph.TopicPartition, records []processor.Message, next int64) error {
	t.batch.Reset()
	key := rowPrefix(tp.Topic)
	prefix := len(key)
	var value []byte
	for i := range records {
		m := &records[i]
		if m.Key == nil {
			t.drop(m, "null_key", "a table needs keys: produce the records with one")
			continue
		}
		full, err := appendKey(key[:prefix], m, t.keys[tp.Topic])
		if errors.Is(err, unavailable.Err) {
			if holdErr := t.holdTasks(); holdErr != nil {
				return holdErr
			}
			return fmt.Errorf("key of %s-%d at offset %d: %w", tp.Topic, tp.Partition, m.Offset, err)
		} else if err != nil {
			t.drop(m, "invalid_key", "check the table's key serde: "+err.Error())
			if _, ok := t.retry[tp]; !ok {
				t.retry[tp] = m.Offset
			}
			continue
		}
		key = full
		if m.Value == nil {
			t.batch.Delete(key)
			key[prefix-1] = 1 // as in headerKey, without a copy
			t.batch.Delete(key)
			key[prefix-1] = 0
			continue
		}
		value = append(binary.BigEndian.AppendUint64(value[:0], uint64(m.Timestamp)), m.Value...)
		t.batch.Put(key, value)
		t.putHeader(m, key, prefix, value)
	}
	positions := taskdb.Positions{t.position(tp): next}
	if at, ok := t.retry[tp]; ok {
		positions[t.position(tp)+retrySuffix] = at
	}
	return t.db.Apply(&t.batch, positions)
}

func (t *Tables) drop(m *processor.Message, reason, advice string) {
	if t.OnDrop != nil {
		t.OnDrop(m, reason, advice)
	}
}

// appendKey appends the key under which the row of m is stored.
func appendKey(dst []byte, m *processor.Message, encoding graph.KeyEncoding) ([]byte, error) {
	if encoding == nil {
		return append(dst, m.Key...), nil
	}
	return encoding.Normalize(dst, m.Key, func(name string) (value []byte) {
		for _, h := range m.Headers {
			if h.Key == name {
				value = h.Value
			}
		}
		return value
	})
}

// Reconcile returns the offset at which to resume each partition, given the topic IDs and the offset ranges of all
// partitions. If a stored position falls outside these ranges, its topic was recreated, was truncated, is no longer
// read or has another key encoding. That topic's rows and positions are deleted atomically, and it is returned in dropped.
// So are the topics that were invalidated.
func (t *Tables) Reconcile(
	ids map[string]string, starts, ends map[graph.TopicPartition]int64,
) (next map[graph.TopicPartition]int64, dropped []string, err error) {
	p, err := taskdb.ReadPositions(t.db)
	if err != nil {
		return nil, nil, err
	}
	t.setIDs(ids)
	valid := map[string]bool{}
	for tp, start := range starts {
		valid[t.position(tp)+retrySuffix] = true
		for _, key := range []string{t.position(tp), t.position(tp)[1:]} {
			valid[key] = p[key] >= start && p[key] <= ends[tp]
		}
	}
	if err := t.upgrade(p, valid, starts); err != nil {
		return nil, nil, err
	}
	dropped, t.stale = t.stale, nil
	for key := range p {
		if !valid[key] && !slices.Contains(dropped, topicOf(key)) {
			dropped = append(dropped, topicOf(key))
		}
	}
	if err := t.prepareDrop(dropped); err != nil {
		return nil, nil, err
	}
	for key := range p {
		if slices.Contains(dropped, topicOf(key)) {
			p[key] = taskdb.None
		}
	}
	if err := t.reportCuts(p, starts); err != nil {
		return nil, nil, err
	}
	next, t.empty = map[graph.TopicPartition]int64{}, map[graph.TopicPartition]bool{}
	for tp, start := range starts {
		at, known := p[t.position(tp)]
		t.empty[tp] = !known || at == taskdb.None
		next[tp] = t.resume(p, tp, start)
	}
	return next, dropped, t.db.Apply(&t.batch, p)
}

// setIDs notes the IDs of the topics, with the versions of their key encodings.
func (t *Tables) setIDs(ids map[string]string) {
	for topic := range t.ids {
		t.ids[topic] = ids[topic]
		if encoding := t.keys[topic]; encoding != nil {
			t.ids[topic] += "/" + encoding.Version()
		}
	}
}

// reportCuts calls OnCut for the partitions whose logs start after their positions.
func (t *Tables) reportCuts(p taskdb.Positions, starts map[graph.TopicPartition]int64) error {
	for tp, start := range starts {
		if t.OnCut != nil && start > max(0, p[t.position(tp)]) {
			if err := t.OnCut(tp, start); err != nil {
				return err
			}
		}
	}
	return nil
}

// resume returns the offset from which to read a partition, and sets it in p.
func (t *Tables) resume(p taskdb.Positions, tp graph.TopicPartition, start int64) int64 {
	key := t.position(tp)
	retry, stored := p[key+retrySuffix]
	if _, thisRun := t.retry[tp]; !stored || retry == taskdb.None {
		delete(t.retry, tp)
	} else if !thisRun {
		p[key], p[key+retrySuffix] = min(p[key], retry), taskdb.None
	}
	p[key] = max(start, p[key])
	return p[key]
}

// prepareDrop starts the batch that deletes the rows of topics.
func (t *Tables) prepareDrop(topics []string) error {
	t.batch.Reset()
	for _, topic := range topics {
		t.batch.DeleteRange(rowPrefix(topic), []byte("\x01"+topic+"\x02")) // with their headers
		t.batch.DeleteRange(agePrefix(topic), []byte("\x00"+topic+"\x01"))
	}
	if len(topics) == 0 {
		return nil
	}
	return t.holdTasks()
}

// holdTasks makes the tasks wait for [Tables.CaughtUp], because their joins would miss rows until then.
func (t *Tables) holdTasks() error {
	if t.reload == nil || t.Reloading() {
		return nil
	}
	return t.reload.BeginReload()
}

func topicOf(position string) string {
	topic, _, _ := strings.Cut(position[1:], "/")
	return topic
}

// Earlier releases key a row by store name, 0x00 and record key, and a position by topic/partition/id. Store names sort
// within this range.
const legacyFrom, legacyTo = "\x02", "\xff"

// upgrade removes data in the legacy layout. Nothing ties legacy rows to their positions, so the topics are reread, as
// the earlier release also does after a rollback. Legacy rows are carried over only if the topic has since lost records
// and all legacy positions are valid.
func (t *Tables) upgrade(p taskdb.Positions, valid map[string]bool, starts map[graph.TopicPartition]int64) error {
	legacy, trusted := taskdb.Positions{}, true
	for key := range p {
		trusted = trusted && valid[key] && key[0] != '/'
		if key[0] != '/' {
			legacy[key] = taskdb.None
			delete(p, key)
		}
	}
	if len(legacy) == 0 {
		return nil
	}
	if trusted {
		if err := t.migrateRows(starts); err != nil {
			return err
		}
	}
	t.batch.Reset()
	t.batch.DeleteRange([]byte(legacyFrom), []byte(legacyTo))
	for tp, start := range starts {
		if trusted { // rows are never without a position
			legacy[t.position(tp)] = start
		}
	}
	return t.db.Apply(&t.batch, legacy)
}

// migrateBatchBytes limits how much migrateRows holds in memory.
const migrateBatchBytes = 4 << 20

// migrateRows copies the legacy rows of topics whose log start offset is above 0.
func (t *Tables) migrateRows(starts map[graph.TopicPartition]int64) error {
	truncated := map[string]bool{}
	for tp, start := range starts {
		truncated[tp.Topic] = truncated[tp.Topic] || start > 0
	}
	t.batch.Reset()
	for row, err := range t.db.Range([]byte(legacyFrom), []byte(legacyTo), statestore.Ascending) {
		if err == nil && t.batch.Size() >= migrateBatchBytes {
			err = t.db.Apply(&t.batch, nil)
			t.batch.Reset()
		}
		if err != nil {
			return err
		}
		store, key, _ := bytes.Cut(row.Key, []byte{0})
		// A generated store name may have belonged to another table.
		certain := len(t.topics) == 1 || !bytes.Contains(store, []byte("STATE-STORE-"))
		if topic := t.topics[string(store)]; truncated[topic] && certain {
			t.batch.Put(append(rowPrefix(topic), key...), row.Value)
		}
	}
	return t.db.Apply(&t.batch, nil)
}
