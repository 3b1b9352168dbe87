package table

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/scratch"
)

// moment is the place of a record in its topic.
//
// A key is in several partitions after partitions were added, and a migration concerns all. Offsets say nothing about the order then, and it
// is that of sending, as in Weir's sinks: a source's epoch rises with each start, whatever its clock does.
type moment struct {
	partition int32
	epoch     int16
	producer  int64 // negative outside of a transaction, where a retry may get a later epoch than its successors
	offset    int64
	time      int64 // the record's timestamp
	eventTime int64 // of a change event, in nanoseconds, or 0
}

func momentOf(r *kgo.Record) moment {
	return moment{partition: r.Partition, epoch: r.ProducerEpoch, producer: r.ProducerID, offset: r.Offset, time: r.Timestamp.UnixMilli()}
}

// compare returns 0 if the order is unknown.
func (a *moment) compare(b *moment) int {
	switch {
	case a.partition == b.partition:
		return cmp.Compare(a.offset, b.offset)
	case a.producer >= 0 && a.producer == b.producer && a.epoch != b.epoch:
		return cmp.Compare(a.epoch, b.epoch)
	case a.eventTime != 0 && b.eventTime != 0:
		return cmp.Or(cmp.Compare(a.eventTime, b.eventTime), cmp.Compare(a.time, b.time))
	}
	return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.eventTime, b.eventTime))
}

// version is the last record of a key in one partition, and with one name of its schema.
type version struct {
	moment
	source    int32 // see [source.id]
	keySchema int32 // see [outcome.keySchemas]
	isDeleted bool
	isSwept   bool // a mark shows that the row is gone, unless it has a later record, which may need its long values
	row       []byte
}

// latest finds the last record of each key. If the keys outgrow their memory, it spreads them over files by their hash, and then
// takes one file at a time.
type latest struct {
	table   *Table
	byKey   map[string][]version
	bytes   int64
	seed    maphash.Seed
	buckets []*scratch.Spool
	*outcome
}

// outcome is what all levels of a [latest] share.
type outcome struct {
	rows        *scratch.Spool
	truncations map[truncation]moment // the last ones
	keySchemas  map[string]int32      // numbers the names that [decoder.appendIdentity] leaves out
	keyless     int64
	spread      int64 // the keys that are in several partitions
}

// truncation is that of a source table, in a partition.
type truncation struct{ source, partition int32 }

// The memory of a key beside its bytes, and the number of files.
const (
	keyBytes    = 184
	bucketCount = 32
)

func (t *Table) newLatest(o *outcome) *latest {
	return &latest{table: t, byKey: map[string][]version{}, seed: maphash.MakeSeed(), outcome: o}
}

// readLatest returns the rows of the keys that are not deleted.
func (t *Table) readLatest(ctx context.Context, used []bool) (*scratch.Spool, error) {
	sweeps, err := t.sweeps()
	if err != nil {
		return nil, err
	}
	o := &outcome{rows: t.catalog.Disk.NewSpool(), keySchemas: map[string]int32{}}
	l := t.newLatest(o)
	defer func() { l.close() }()
	err = t.settle(used, func(d *decoder) error {
		l.close()
		l, o.truncations, o.keyless = t.newLatest(o), map[truncation]moment{}, 0
		return l.read(ctx, d, sweeps)
	})
	if err == nil {
		err = l.finish(ctx)
	}
	if err != nil {
		l.rows.Close()
		return nil, err
	}
	if l.keyless > 0 {
		t.catalog.warn("keyless "+t.String(), "records without a key, which %s leaves out: %d", t, l.keyless)
	}
	if l.spread > 0 {
		t.catalog.warn("spread "+t.String(), "keys that are in several partitions, so that %s has chosen their row by its time: %d", t, l.spread)
	}
	return l.rows, nil
}

func (l *latest) read(ctx context.Context, d *decoder, sweeps sweeps) error {
	var key []byte
	var last moment
	isFirst, endsKeyless := true, false // a table that gets a key is sent again
	err := l.table.read(ctx, Everything(), true, func(r *kgo.Record) error {
		if err := d.decode(ctx, r); err != nil {
			return err
		}
		v := version{moment: d.at, isDeleted: d.isDeleted}
		if d.source != nil {
			v.source = d.source.id
		}
		if d.operation != "truncate" && (isFirst || d.at.compare(&last) > 0) {
			last, isFirst, endsKeyless = d.at, false, r.Key == nil
		}
		switch {
		case d.operation == "truncate":
			l.truncations[truncation{v.source, r.Partition}] = d.at
		case r.Key == nil:
			l.keyless++
		default:
			v.isSwept = sweeps.sweep(d, r)
			var name string
			key, name = d.appendIdentity(key[:0], r)
			v.keySchema, v.row = l.numberOf(name), d.row
			return l.add(key, v)
		}
		return nil
	})
	if err == nil && endsKeyless && l.table.capture.isCaptured {
		return fmt.Errorf("%s needs a key, and the captured table has none; give it one, or query its changes in %q", l.table, l.table.topic.Name)
	}
	return cmp.Or(err, l.table.checkAccess(d))
}

// appendIdentity appends what makes two keys the same. Of their schema, which may have a new id or version, that is only the name.
//
// The keys of a captured table have the schema TABLE.Key, and it may be renamed. So that name is not part of the identity. It is returned
// instead, unless the topic is known to have one table: see [latest.checkTables].
func (d *decoder) appendIdentity(dst []byte, r *kgo.Record) (_ []byte, schemaName string) {
	switch {
	case d.table.store != nil: // each task has a store of its own
		return append(binary.BigEndian.AppendUint32(dst, uint32(r.Partition)), r.Key...), ""
	case d.key.Window == nil && (d.key.Origin == "schema" || d.key.Origin == "envelope"):
		dst = append(dst, 1)
		switch s := d.key.Schema(); {
		case s == nil, d.table.capture.isOfOneTable:
		case d.table.capture.isCaptured, strings.HasSuffix(s.Name, ".Key"):
			schemaName = s.Name
		default:
			dst = append(dst, s.Name...)
		}
		return append(append(dst, 0), d.key.Text...), schemaName
	}
	return append(append(dst, 0), r.Key...), ""
}

func (o *outcome) numberOf(keySchema string) int32 {
	n, found := o.keySchemas[keySchema]
	if !found {
		n = int32(len(o.keySchemas))
		o.keySchemas[keySchema] = n
	}
	return n
}

// checkTables takes the versions of a key in their order. If they have two names of a schema, they are of two tables, or of one that was
// renamed. Nothing tells which, and both give the same rows only if the row under the earlier name is gone.
func (l *latest) checkTables(versions []version) error {
	last := &versions[len(versions)-1]
	for i := range versions {
		v := &versions[i]
		if v == last || !l.isLive(v) || slices.ContainsFunc(versions[i+1:], func(later version) bool { return later.keySchema == v.keySchema }) {
			continue
		}
		names := make([]string, len(l.keySchemas))
		for name, n := range l.keySchemas {
			names[n] = name
		}
		return fmt.Errorf("%s-%d, offset %d: the key has the schema %q, and later %q, so %s cannot tell two tables from one that was renamed; "+
			"give each table its own topic, or choose the rows with SELECT DISTINCT ON (_key, _value -> 'source' ->> 'table') * FROM %[1]q "+
			"ORDER BY _key, _value -> 'source' ->> 'table', _offset DESC",
			l.table.topic.Name, v.partition, v.offset, names[v.keySchema], names[last.keySchema], l.table)
	}
	return nil
}

func (l *latest) isLive(v *version) bool { return !v.isDeleted && !v.isSwept && !l.isTruncated(v) }

// add takes the versions of a partition in their order.
func (l *latest) add(key []byte, v version) error {
	versions := l.byKey[string(key)]
	i := slices.IndexFunc(versions, func(old version) bool { return old.partition == v.partition && old.keySchema == v.keySchema })
	if i < 0 {
		i, versions = len(versions), append(versions, version{isDeleted: true, moment: moment{offset: -1}})
		l.byKey[string(key)], l.bytes = versions, l.bytes+keyBytes+int64(len(key))
	}
	old := &versions[i]
	switch {
	case old.offset >= 0 && l.table.store != nil && l.table.store.isVersioned && v.time < old.time:
		return nil
	case v.isDeleted:
		v.row = nil
	default:
		v.row = fillUnknown(v.row, old.row)
	}
	l.bytes -= int64(cap(old.row))
	v.row = append(old.row[:0], v.row...)
	if *old, l.bytes = v, l.bytes+int64(cap(v.row)); l.bytes > l.table.catalog.Memory && len(l.byKey) > 1 {
		return l.spill()
	}
	return nil
}

// fillUnknown gives a row the values that its change event has left out because they did not change.
func fillUnknown(row, earlier []byte) []byte {
	if len(row) == 0 || len(earlier) == 0 || firstUnknown(row) < 0 {
		return row
	}
	_, cells := splitRow(row)
	_, earlierCells := splitRow(earlier)
	filled := slices.Clone(row[:len(row)-len(cells)])
	for column, c := range cell.All(cells) {
		for other, old := range cell.All(earlierCells) {
			if other == column && c.Kind == cell.Unknown {
				c = old
			}
		}
		filled = cell.Append(filled, column, c)
	}
	return filled
}

func firstUnknown(row []byte) int {
	_, cells := splitRow(row)
	for column, c := range cell.All(cells) {
		if c.Kind == cell.Unknown {
			return column
		}
	}
	return -1
}

func (l *latest) spill() error {
	for len(l.buckets) < bucketCount {
		l.buckets = append(l.buckets, l.table.catalog.Disk.NewSpool())
	}
	var encoded []byte
	for key, versions := range l.byKey {
		for _, v := range versions {
			encoded = kbin.AppendInt32(kbin.AppendBool(cell.AppendRow(encoded[:0], []byte(key)), v.isDeleted), v.partition)
			encoded = kbin.AppendInt64(kbin.AppendInt64(kbin.AppendInt64(encoded, v.offset), v.time), v.eventTime)
			encoded = kbin.AppendVarint(kbin.AppendInt16(kbin.AppendVarlong(encoded, v.producer), v.epoch), v.source)
			encoded = append(kbin.AppendBool(kbin.AppendVarint(encoded, v.keySchema), v.isSwept), v.row...)
			if err := l.buckets[maphash.String(l.seed, key)%bucketCount].Add(encoded); err != nil {
				return err
			}
		}
	}
	clear(l.byKey)
	l.bytes = 0
	return nil
}

func (l *latest) addSpilled(encoded []byte) error {
	key, rest := cell.NextRow(encoded)
	in := kbin.Reader{Src: rest}
	v := version{isDeleted: in.Bool()}
	v.moment = moment{partition: in.Int32(), offset: in.Int64(), time: in.Int64(), eventTime: in.Int64(), producer: in.Varlong(), epoch: in.Int16()}
	v.source, v.keySchema, v.isSwept = in.Varint(), in.Varint(), in.Bool()
	v.row = in.Src
	return l.add(key, v)
}

// finish writes the rows.
func (l *latest) finish(ctx context.Context) error {
	if l.buckets == nil {
		return l.writeRows()
	}
	err := l.spill()
	l.byKey = nil
	for _, bucket := range l.buckets {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			break
		}
		part := l.table.newLatest(l.outcome)
		if err = bucket.Each(part.addSpilled); err == nil {
			bucket.Close()
			err = part.finish(ctx)
		}
		part.close()
	}
	return err
}

func (l *latest) close() {
	for _, bucket := range l.buckets {
		bucket.Close()
	}
}

// merge sorts the versions of a key, and completes the last.
func (l *latest) merge(versions []version) error {
	if len(versions) == 1 {
		return nil
	}
	if slices.ContainsFunc(versions, func(v version) bool { return v.partition != versions[0].partition }) {
		l.spread++
	}
	slices.SortFunc(versions, func(a, b version) int { return cmp.Or(a.compare(&b.moment), cmp.Compare(a.partition, b.partition)) })
	for i := 1; i < len(versions); i++ {
		versions[i].row = fillUnknown(versions[i].row, versions[i-1].row)
	}
	return l.checkTables(versions)
}

func (l *latest) writeRows() error {
	current := make([]*version, 0, len(l.byKey))
	for _, versions := range l.byKey {
		if err := l.merge(versions); err != nil {
			return err
		}
		if v := &versions[len(versions)-1]; l.isLive(v) {
			current = append(current, v)
		}
	}
	slices.SortFunc(current, func(a, b *version) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	})
	for _, v := range current {
		if column := firstUnknown(v.row); column >= 0 {
			v.row = cell.Append(v.row, failure, cell.Cell{Kind: cell.Failure, Text: fmt.Appendf(nil, "%s-%d, offset %d: the change event lacks the long value of %s, "+
				"and the topic has no earlier one", l.table.topic.Name, v.partition, v.offset, l.table.shape.columns[column].Name)})
		}
		if err := l.rows.Add(v.row); err != nil {
			return err
		}
	}
	return nil
}

func (l *latest) isTruncated(v *version) bool {
	for t, at := range l.truncations {
		if (t.source == v.source || t.source == 0 || v.source == 0) && at.compare(&v.moment) > 0 {
			return true
		}
	}
	return false
}
