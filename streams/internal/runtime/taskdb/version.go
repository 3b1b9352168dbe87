package taskdb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/processor"
)

// A migration rewrites the rows of a store in the order of their keys, and each changelog record says at which version it was
// written. So the last record of a changelog tells every reader which rows are converted: all of them, or those up to its key.
// That holds after any crash, with or without transactions, and whatever happens to the offsets. A position in the offsets'
// metadata would not do, because without transactions the changelog can be ahead of it.

// A task's database has the same information as the last [VersionHeader].
const (
	versionKey   = "version/" // a position; + store: twice the version, plus one while it is being reached
	cursorPrefix = "\xffm"    // a row; + store: the order as a varint, and the changelog key of the last converted row
)

// Version is the version of a store's rows.
type Version struct {
	Number    int
	Migrating bool   // only the rows up to Last have that version
	Last      []byte // a changelog key
	Order     int64  // the [RowOrder] that "up to" refers to
	header    []byte // the value of VersionHeader; nil for version 0
}

// RowOrder identifies the order of a store's rows. Windows and sessions are sorted by segment first, whose length follows from the
// retention.
func RowOrder(desc *graph.Store) int64 {
	return cmp.Or(desc.RowOrder, desc.SegmentMs, desc.RetentionMs)
}

// Set records that the rows are at a version, or are being converted to it.
func (v *Version) Set(number int, migrating bool) {
	if v.Number != number || v.Migrating != migrating {
		v.Number, v.Migrating, v.header = number, migrating, strconv.AppendInt(nil, int64(number), 10)
		if migrating && v.Order != 0 {
			v.header = strconv.AppendInt(append(v.header, orderSeparator...), v.Order, 10)
		}
		if migrating {
			v.header = append(v.header, MigratingSuffix...)
		}
	}
}

// load reads the version of a store from its database, which has the positions p.
func (v *Version) load(db statestore.DB, p Positions, store string) error {
	version := p[versionKey+store]
	if version&1 != 0 {
		row, _, err := db.Get(nil, []byte(cursorPrefix+store))
		if err != nil {
			return err
		}
		order, n := binary.Varint(row)
		v.Order, v.Last = order, row[max(n, 0):]
	}
	v.Set(int(version>>1), version&1 != 0)
	return nil
}

// save adds the version of a store to the batch and positions of a commit.
func (v *Version) save(store string, b *statestore.Batch, positions Positions) {
	if v.Number == 0 {
		return
	}
	if positions[versionKey+store] = int64(v.Number) << 1; v.Migrating {
		positions[versionKey+store]++
		b.Put([]byte(cursorPrefix+store), append(binary.AppendVarint(nil, v.Order), v.Last...))
	}
}

// restore takes account of a changelog record.
func (v *Version) restore(r *processor.Message) error {
	var header []byte
	for _, h := range r.Headers {
		if h.Key == VersionHeader {
			header = h.Value
		}
	}
	if !bytes.Equal(header, v.header) {
		text, migrating := bytes.CutSuffix(header, []byte(MigratingSuffix))
		text, order, _ := bytes.Cut(text, []byte(orderSeparator))
		number, _ := strconv.Atoi(string(text))
		switch {
		case number < v.Number:
			return fmt.Errorf("the record has version %d and follows version %d: a program without the store's migrations wrote it; "+
				"rebuild the state with weir streams reset", number, v.Number)
		case number == v.Number && migrating: // from an instance that had lost the task
		default:
			v.Order, _ = strconv.ParseInt(string(order), 10, 64)
			v.Set(number, migrating)
		}
	}
	if v.Migrating {
		v.Last = append(v.Last[:0], r.Key...)
	}
	return nil
}

// AppendHeader appends the header that the store's changelog records have at this version, which must not be 0.
func (v *Version) AppendHeader(dst []processor.Header) []processor.Header {
	return append(dst, processor.Header{Key: VersionHeader, Value: v.header})
}
