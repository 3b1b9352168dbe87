package op

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// GroupStore is a key-value or window store with many rows for each group of an aggregation, such as the members of a set. The key of
// a row is the length of the group's key as a big-endian uint32, that key, and the name of the row within the group.
//
// Its methods concern the group that was last selected. The slices that they return or pass on are valid until the next call.
type GroupStore struct {
	key     *Codec
	e       *Env
	scanner scanner
	plain   statestore.KeyValue[[]byte, []byte] // nil for a window store
	windows statestore.Window[[]byte, []byte]   // nil for a key-value store

	row      []byte // the key of a row, which starts with that of the group
	groupLen int
	start    int64
	verified map[string]struct{} // see [GroupStore.MustVerify]
}

// scanner is the part of a store that is not in statestore.Store.
type scanner interface {
	Scan(first, last []byte, since, until int64, start []byte, order statestore.Order, f func([]byte, *rawRow) bool) error
}

type rawRow = statestore.Row[[]byte, []byte]

const groupLengthSize = 4

// NameSuffix gives the names of rows a subject of their own in a schema registry, which allows one key schema for each store.
const NameSuffix = "-name"

// AppendGroupKey appends the start of the keys of a group's rows.
func AppendGroupKey(dst []byte, c *Codec, key Value) ([]byte, error) {
	from := len(dst) + groupLengthSize
	out, err := c.Append(binary.BigEndian.AppendUint32(dst, 0), key)
	if err != nil {
		return dst, err
	}
	binary.BigEndian.PutUint32(out[from-groupLengthSize:], uint32(len(out)-from))
	return out, nil
}

// SplitGroupKey returns the group's key and the name in the key of a row. Both are nil if it is too short.
func SplitGroupKey(row []byte) (group, name []byte) {
	if len(row) < groupLengthSize || int64(binary.BigEndian.Uint32(row)) > int64(len(row)-groupLengthSize) {
		return nil, nil
	}
	end := groupLengthSize + int(binary.BigEndian.Uint32(row))
	return row[groupLengthSize:end], row[end:]
}

// CutGroup returns the first result of [SplitGroupKey].
func CutGroup(row []byte) []byte {
	group, _ := SplitGroupKey(row)
	return group
}

// CutName returns the second result of [SplitGroupKey].
func CutName(row []byte) []byte {
	_, name := SplitGroupKey(row)
	return name
}

// OpenGroupStore opens a store. name is the serde of the names of its rows, which must still write the bytes that the store has.
func OpenGroupStore(e *Env, store string, key, name *untyped.Serde) (*GroupStore, error) {
	raw, err := e.Store(store)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(
		CheckStoredKeys(e, raw, key, KeyPart{Name: "group", Cut: CutGroup}),
		CheckStoredKeys(e, raw, name, KeyPart{Name: "name", Cut: CutName, Suffix: NameSuffix}),
	); err != nil {
		return nil, err
	}
	g := &GroupStore{e: e, key: e.StoreCodec(key, store)}
	return g, g.open(raw)
}

func (g *GroupStore) open(raw statestore.Store) (err error) {
	g.scanner, _ = raw.(scanner)
	if raw.Spec().Kind == statestore.KindWindow {
		g.windows, err = statestore.AsWindow(raw, SharedBytes{}, SharedBytes{})
	} else {
		g.plain, err = statestore.AsKeyValue(raw, SharedBytes{}, SharedBytes{})
	}
	return err
}

// Select selects the group of a key and a window start.
func (g *GroupStore) Select(key Value, start int64) (err error) {
	g.row, err = AppendGroupKey(g.row[:0], g.key, key)
	g.groupLen, g.start = len(g.row), start
	return err
}

// ID returns bytes that identify the group.
func (g *GroupStore) ID() []byte {
	g.row = binary.BigEndian.AppendUint64(g.row[:g.groupLen], uint64(g.start))
	return g.row
}

func (g *GroupStore) rowKey(name []byte) []byte {
	g.row = append(g.row[:g.groupLen], name...)
	return g.row
}

// Get returns the value of a row.
func (g *GroupStore) Get(name []byte) (value []byte, ok bool, err error) {
	if g.windows == nil {
		return g.plain.Get(g.rowKey(name))
	}
	value, _, ok, err = g.windows.Get(g.rowKey(name), g.start)
	return value, ok, err
}

// Put sets the value of a row, unless its window has expired.
func (g *GroupStore) Put(name, value []byte, at int64) (stored bool, err error) {
	if g.windows == nil {
		return true, g.plain.PutAt(g.rowKey(name), value, at)
	}
	return g.windows.Put(g.rowKey(name), g.start, value, at)
}

// Delete deletes a row.
func (g *GroupStore) Delete(name []byte, at int64) error {
	if g.windows == nil {
		return g.plain.DeleteAt(g.rowKey(name), at)
	}
	return g.windows.Delete(g.rowKey(name), g.start, at)
}

// Each calls f for the rows of the group.
func (g *GroupStore) Each(f func(name, value []byte) error) (err error) {
	group := slices.Clone(g.row[:g.groupLen])
	last := slices.Clone(group)
	for last[len(last)-1] == 0xff { // the length starts with a lower byte
		last = last[:len(last)-1]
	}
	last[len(last)-1]++
	scanErr := g.scanner.Scan(group, last, g.start, g.start, nil, statestore.Ascending, func(_ []byte, r *rawRow) bool {
		if r != nil && bytes.HasPrefix(r.Key, group) {
			err = f(r.Key[len(group):], r.Value)
		}
		return err == nil
	})
	return cmp.Or(err, scanErr)
}

// Len returns the number of rows in the group. It reads them all.
func (g *GroupStore) Len() (n int64, err error) {
	err = g.Each(func(_, _ []byte) error {
		n++
		return nil
	})
	return n, err
}

// MustVerify reports whether the aggregate of the group has to be computed again from its rows. Without transactions, a failure can leave
// either store ahead of the other. The replay touches each such group, so this is true once for each group in a replay.
func (g *GroupStore) MustVerify() bool {
	const maxVerified = 1 << 17 // more are verified again
	if !g.e.Replaying() {
		g.verified = nil
		return false
	}
	if _, done := g.verified[string(g.ID())]; done {
		return false
	}
	if g.verified == nil || len(g.verified) >= maxVerified {
		g.verified = map[string]struct{}{}
	}
	g.verified[string(g.ID())] = struct{}{}
	return true
}
