package task

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/processor"
)

// GlobalTables keeps the rows of all global tables of an app in one database. One
// goroutine changes them, any reads. The topics are their changelogs, so a database
// only spares reading them again.
//
// Rows and positions are both kept by topic, so the name of a store does not matter. A
// row is under 01, the topic, 00, and the key as in the topic; its value is the time in
// eight bytes, then that of the topic. A position is under /topic/partition/id.
type GlobalTables struct {
	db     statestore.DB
	topics map[string]string // by store
	ids    map[string]string // by topic
	batch  statestore.Batch
	reload Reloader // db, or nil if it is not one

	// OnNullKey is told of each record that is left out for lack of a key; nil for nobody.
	OnNullKey func(m *processor.Message)
}

// Reloader is a database of global tables that keeps lookups from seeing a table while it is read again.
type Reloader interface {
	BeginReload() error
	EndReload() error
	Reloading() bool
}

// Reloading reports whether a table was emptied and has not caught up, so that tasks must
// wait. It may be called from any goroutine, on nil too.
func (t *GlobalTables) Reloading() bool { return t != nil && t.reload != nil && t.reload.Reloading() }

// CaughtUp says that the tables have all that their topics had at the last [GlobalTables.Fit].
func (t *GlobalTables) CaughtUp() error {
	if !t.Reloading() {
		return nil
	}
	return t.reload.EndReload()
}

// NewGlobalTables returns the global tables of a topology. The database stays
// the caller's.
func NewGlobalTables(g *graph.Topology, db statestore.DB) *GlobalTables {
	t := &GlobalTables{db: db, topics: map[string]string{}, ids: map[string]string{}}
	t.reload, _ = db.(Reloader)
	for _, table := range g.Globals() {
		t.topics[table.Store], t.ids[table.Topic] = table.Topic, ""
	}
	return t
}

// Rows returns the rows of a table, for one goroutine. It may be called from
// any, on nil too.
func (t *GlobalTables) Rows(store string) (processor.GlobalRows, error) {
	if t == nil || t.topics[store] == "" {
		return nil, fmt.Errorf("no global table has the store %s", store)
	}
	prefix := rowPrefix(t.topics[store])
	return &globalRows{db: t.db, prefix: len(prefix), key: prefix}, nil
}

func rowPrefix(topic string) []byte { return []byte("\x01" + topic + "\x00") }

func (t *GlobalTables) position(tp TP) string {
	return "/" + tp.Topic + "/" + strconv.Itoa(int(tp.Partition)) + "/" + t.ids[tp.Topic]
}

// Apply puts records of one partition into their table. A record without a key
// is left out. next is the offset after them, to go on from.
func (t *GlobalTables) Apply(tp TP, records []processor.Message, next int64) error {
	t.batch.Reset()
	key := rowPrefix(tp.Topic)
	prefix := len(key)
	var value []byte
	for i := range records {
		m := &records[i]
		if m.Key == nil {
			if t.OnNullKey != nil {
				t.OnNullKey(m)
			}
			continue
		}
		key = append(key[:prefix], m.Key...)
		if m.Value == nil {
			t.batch.Delete(key)
			continue
		}
		value = append(binary.BigEndian.AppendUint64(value[:0], uint64(m.Timestamp)), m.Value...)
		t.batch.Put(key, value)
	}
	return t.db.Apply(&t.batch, map[string]int64{t.position(tp): next})
}

// globalRows implements processor.GlobalRows.
type globalRows struct {
	db     statestore.DB
	prefix int
	key    []byte
	row    []byte
}

// Get implements processor.GlobalRows.
func (r *globalRows) Get(dst, key []byte) (value []byte, at int64, ok bool, err error) {
	r.key = append(r.key[:r.prefix], key...)
	r.row, ok, err = r.db.Get(r.row[:0], r.key)
	if err != nil || !ok {
		return dst, 0, false, err
	}
	if len(r.row) < 8 {
		return dst, 0, false, fmt.Errorf("row of a global table: %w", statestore.ErrCorrupt)
	}
	return append(dst, r.row[8:]...), int64(binary.BigEndian.Uint64(r.row)), true, nil
}

// Fit returns where the reading of each partition continues, given the ids of the
// topics and the bounds of all their partitions. A topic with a position that does not
// lie in one of these loses its rows and all its positions in one step, and is returned
// in dropped: it was created again, was truncated, or is no longer read.
func (t *GlobalTables) Fit(ids map[string]string, starts, ends map[TP]int64) (next map[TP]int64, dropped []string, err error) {
	p, err := ReadPositions(t.db)
	if err != nil {
		return nil, nil, err
	}
	for topic := range t.ids {
		t.ids[topic] = ids[topic]
	}
	fits := map[string]bool{}
	for tp, start := range starts {
		for _, key := range []string{t.position(tp), t.position(tp)[1:]} {
			fits[key] = p[key] >= start && p[key] <= ends[tp]
		}
	}
	if err := t.upgrade(p, fits, starts); err != nil {
		return nil, nil, err
	}
	for key := range p {
		if !fits[key] && !slices.Contains(dropped, topicOf(key)) {
			dropped = append(dropped, topicOf(key))
		}
	}
	if err := t.prepareDrop(dropped); err != nil {
		return nil, nil, err
	}
	for key := range p {
		if slices.Contains(dropped, topicOf(key)) {
			p[key] = none
		}
	}
	next = map[TP]int64{}
	for tp, start := range starts {
		next[tp] = max(start, p[t.position(tp)])
		p[t.position(tp)] = next[tp]
	}
	return next, dropped, t.db.Apply(&t.batch, p)
}

// prepareDrop starts the batch that deletes the rows of topics.
func (t *GlobalTables) prepareDrop(topics []string) error {
	t.batch.Reset()
	for _, topic := range topics {
		t.batch.DeleteRange(rowPrefix(topic), []byte("\x01"+topic+"\x01"))
	}
	if len(topics) == 0 || t.reload == nil || t.Reloading() {
		return nil
	}
	return t.reload.BeginReload()
}

func topicOf(position string) string {
	topic, _, _ := strings.Cut(position[1:], "/")
	return topic
}

// Earlier releases keep a row under the name of its store, 00 and the key, and a position
// under topic/partition/id. Names of stores lie in this range.
const formerFrom, formerTo = "\x02", "\xff"

// upgrade removes what an earlier release wrote. Nothing ties its rows to its positions,
// so the topics are read again, as that release does after a rollback. Its rows are kept
// to begin with only where the topic has lost records, and nothing puts them in doubt.
func (t *GlobalTables) upgrade(p Positions, fits map[string]bool, starts map[TP]int64) error {
	former, trusted := Positions{}, true
	for key := range p {
		trusted = trusted && fits[key] && key[0] != '/'
		if key[0] != '/' {
			former[key] = none
			delete(p, key)
		}
	}
	if len(former) == 0 {
		return nil
	}
	if trusted {
		if err := t.adopt(starts); err != nil {
			return err
		}
	}
	t.batch.Reset()
	t.batch.DeleteRange([]byte(formerFrom), []byte(formerTo))
	for tp, start := range starts {
		if trusted { // rows are never without a position
			former[t.position(tp)] = start
		}
	}
	return t.db.Apply(&t.batch, former)
}

// adoptBytes is how much adopt holds in memory.
const adoptBytes = 4 << 20

// adopt copies the rows of an earlier release for the topics that do not begin at 0.
func (t *GlobalTables) adopt(starts map[TP]int64) error {
	cut := map[string]bool{}
	for tp, start := range starts {
		cut[tp.Topic] = cut[tp.Topic] || start > 0
	}
	t.batch.Reset()
	for row, err := range t.db.Range([]byte(formerFrom), []byte(formerTo), statestore.Ascending) {
		if err == nil && t.batch.Size() >= adoptBytes {
			err = t.db.Apply(&t.batch, nil)
			t.batch.Reset()
		}
		if err != nil {
			return err
		}
		store, key, _ := bytes.Cut(row.Key, []byte{0})
		// A generated name may have been that of another table.
		certain := len(t.topics) == 1 || !bytes.Contains(store, []byte("STATE-STORE-"))
		if topic := t.topics[string(store)]; cut[topic] && certain {
			t.batch.Put(append(rowPrefix(topic), key...), row.Value)
		}
	}
	return t.db.Apply(&t.batch, nil)
}
