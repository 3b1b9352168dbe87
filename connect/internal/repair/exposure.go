package repair

import (
	"bytes"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/plugin"
)

// A copy may take two keys for one: 'a' and 'A', 1.0 and 1.00, or a number before and after its type has changed. There, the delete of one
// removes the row of the other. Which keys those are is up to the copy, so the rule is one of order: the deletes of a repair precede its rows.
//
// That leaves the rows that the stream has sent before the deletes. One from before the gap was in the table together with the deleted key,
// so it is another row. One that was sent since the gap is exposed: it proves nothing once a delete has followed it, and is sent again.
// With keys that have one spelling, no row is exposed. All rows are if the deleted key is stale, or was itself sent since the gap: it may
// then have replaced any row, as when a table was swapped, written to, and swapped back.
//
// The topic has the times of the rows and of the deletes, so it remembers across a kill which rows are owed.

// undoesAllHeader is on the delete of a key that was sent since the gap.
const undoesAllHeader = "weir.repair.all"

// maxExposedKeys limits the exposed keys that are added to a scope. With more, the whole table is read.
const maxExposedKeys = 1000

// hasOneSpelling reports whether two keys of a schema are equal only if their bytes are.
func hasOneSpelling(s *plugin.Schema) bool {
	switch s.Kind {
	case plugin.Object:
		return !slices.ContainsFunc(s.Fields, func(f plugin.Field) bool { return !hasOneSpelling(f.Schema) })
	case plugin.Int8, plugin.Int16, plugin.Int32, plugin.Int64, plugin.Bool:
		return true
	default:
		return s.Name == plugin.DecimalName || s.Name == "io.debezium.data.Uuid" // a decimal's scale is part of its schema
	}
}

// exposure says which records a delete may have undone. Its times are timestamps in milliseconds.
type exposure struct {
	from        int64 // the first time of an exposed record
	deletedAt   int64 // of the last delete
	allUndoneAt int64 // of the last one that exposes all records
}

func newExposure(key *plugin.Schema, since int64) exposure {
	if hasOneSpelling(key) {
		since = math.MaxInt64
	}
	return exposure{from: since, deletedAt: math.MinInt64, allUndoneAt: math.MinInt64}
}

func (x *exposure) noteDelete(at int64, undoesAll bool) {
	if x.deletedAt = max(x.deletedAt, at); undoesAll {
		x.allUndoneAt = max(x.allUndoneAt, at)
	}
}

func (x *exposure) mayHaveUndone(at int64) bool {
	return at <= x.allUndoneAt || x.from <= at && at <= x.deletedAt
}

// exposedKeys collects the keys of exposed records, which may be outside the scope of a repair.
type exposedKeys struct {
	count   int64
	records []*kgo.Record // of the first ones; each has only a key and its schema
}

func (k *exposedKeys) add(topic string, key []byte, note keyNote) {
	if k.count++; k.count <= maxExposedKeys {
		record := &kgo.Record{Topic: topic, Key: bytes.Clone(key)}
		note.schema = bytes.Clone(note.schema)
		note.nameSchema(record)
		k.records = append(k.records, record)
	}
}

// findExposed fills the plan's exposed keys from a set of its index.
func (r *run) findExposed(set *keyindex.Set) error {
	p := &r.plan
	if p.sinceGap = set; r.table.Scope == nil || p.widened || set.Len() > maxExposedKeys {
		p.exposed.count = set.Len()
		return nil
	}
	for keys := p.index.Keys(); p.exposed.count < set.Len(); {
		if ok, err := keys.Next(); !ok {
			return err
		}
		if set.Has(keys.Ordinal) {
			p.exposed.add(r.route.topic, keys.Key, parseNote(keys.Note))
		}
	}
	return nil
}

// noteDelete notes a delete that is being sent, and flags it if it exposes all rows. A cascade only removes rows, so a key that it deletes
// has replaced none that is back.
func (r *run) noteDelete(ordinal int64, record *kgo.Record) {
	p := &r.plan
	if r.table.Scope == nil && p.sinceGap.Has(ordinal) {
		p.undoesAll, record.Headers = true, append(record.Headers, kgo.RecordHeader{Key: undoesAllHeader})
	}
	if p.undoesAll || p.exposure.from < math.MaxInt64 {
		p.exposure.noteDelete(math.MaxInt64, p.undoesAll)
		r.compared.forgetRecent()
		r.rereadsAll = p.undoesAll || p.exposed.count+r.compared.exposed.count > 0
	}
}

func undoesAll(record *kgo.Record) bool {
	return slices.ContainsFunc(record.Headers, func(h kgo.RecordHeader) bool { return h.Key == undoesAllHeader })
}

// rewind prepares the second pass, after the deletes.
func (r *run) rewind() error {
	p, c := &r.plan, r.compared
	isScoped := r.table.Scope != nil && !p.widened
	// An earlier attempt may have sent the deletes. Without a scope, the first pass has met the rows that those have exposed.
	all := r.rereadsAll || isScoped && p.exposed.count > 0 && p.exposure.deletedAt >= p.exposure.from
	if r.spans.rewind(all); !all || !isScoped {
		return nil
	}
	if p.widened = p.exposed.count+c.exposed.count > maxExposedKeys; p.widened {
		return nil
	}
	for _, record := range slices.Concat(p.exposed.records, c.exposed.records) {
		key, err := r.reader.key(r.ctx, record)
		if err != nil {
			return err
		}
		r.moreKeys = append(r.moreKeys, key)
	}
	return nil
}
