package statestore

import (
	"fmt"
	"slices"
)

// A store with a TTL has an index of its rows by time, in the same DB but not in the changelog:
//
//	ff 'e' | id be32 | time be64 | key
//
// Invariant: each row has an entry whose time is at or before the row's timestamp. An update that moves the timestamp
// forward therefore leaves the index alone. When the entry becomes due, it is moved to the row's timestamp, or dropped if
// the row is gone. An exact index would cost two more writes for each update; this one costs two for each TTL.
const (
	indexPrefix = "\xffe"
	indexKeyAt  = len(indexPrefix) + idLen + timestampLen // where the row's key starts in an entry

	// indexedSuffix ends the registry row of a store whose index is complete. Releases that do not maintain the index see
	// another layout, so they restore the store instead of writing past the index.
	indexedSuffix = " indexed"

	readAhead       = 256     // entries that one scan of the index reads
	indexBatchBytes = 4 << 20 // memory for building an index
)

// timeIndex finds the rows of a store that have expired.
type timeIndex struct {
	rows    *store
	entries *store // only its pending changes and scans are used
	stamp   int64  // the timestamp of rows that are put without one
	hideAt  int64  // reads skip the rows that have expired at this time; see HideExpired

	prefix, end []byte // the range of the entries

	// head holds all entries before unread, in order, so that most calls need no scan.
	head   []string
	unread string

	entry, row []byte
}

// openIndex builds or deletes the index if the store has gained or lost its TTL.
func (s *store) openIndex(indexed bool) error {
	x := &timeIndex{rows: s, entries: &store{spec: Spec{Name: s.spec.Name}, db: s.db}, prefix: s.layout.storePrefix([]byte(indexPrefix))}
	x.end = prefixEnd(x.prefix)
	x.discard()
	wanted := s.spec.TTLMs > 0
	if wanted {
		s.ttl = x
	}
	if wanted == indexed {
		return nil
	}
	var b Batch
	b.DeleteRange(x.prefix, x.end)
	registered := append(s.layout.storePrefix(nil), s.spec.describeLayout()...)
	if wanted {
		if err := x.build(&b); err != nil {
			return err
		}
		registered = append(registered, indexedSuffix...)
	}
	b.Put([]byte(registryPrefix+s.spec.Name), registered)
	return s.db.Apply(&b, nil)
}

// build adds an entry for each row to b, and applies b whenever it is full.
func (x *timeIndex) build(b *Batch) error {
	from := x.rows.layout.storePrefix(nil)
	for to := prefixEnd(from); ; b.Reset() {
		var next []byte
		err := x.rows.scan(from, to, Ascending, func(row []byte, v version) (bool, error) {
			if b.Size() >= indexBatchBytes {
				next = slices.Clone(row)
				return false, nil
			}
			b.Put(x.entryOf(row, v.time), nil)
			return true, nil
		})
		if err != nil || next == nil {
			return err
		}
		if err := x.rows.db.Apply(b, nil); err != nil {
			return err
		}
		from = next
	}
}

// entryOf returns the entry of a row at a time. It is valid until the next call.
func (x *timeIndex) entryOf(row []byte, at int64) []byte {
	x.entry = append(appendTime(append(x.entry[:0], x.prefix...), at), row[idLen:]...)
	return x.entry
}

// flush marks the changes of the index, which may be nil, as flushed. They must reach the DB together with those of the rows.
func (x *timeIndex) flush() error {
	if x == nil {
		return nil
	}
	return x.entries.Flush()
}

// discard drops the pending changes and the entries that were read ahead.
func (x *timeIndex) discard() {
	x.entries.Discard()
	x.head, x.unread = nil, string(x.prefix)
}

// track maintains the invariant. It is called before a row changes.
func (x *timeIndex) track(row []byte, live bool, at int64) error {
	old, err := x.rows.get(row)
	switch {
	case err != nil:
		return err
	case live && (!old.live || at < old.time):
		return x.set(x.entryOf(row, at), true)
	case !live && old.live:
		return x.set(x.entryOf(row, old.time), false)
	default:
		return nil
	}
}

// set adds or removes an entry.
func (x *timeIndex) set(entry []byte, live bool) error {
	if string(entry) < x.unread {
		i, found := slices.BinarySearch(x.head, string(entry))
		switch {
		case live && !found:
			x.head = slices.Insert(x.head, i, string(entry))
		case !live && found:
			x.head = slices.Delete(x.head, i, i+1)
		}
		if len(x.head) > 2*readAhead {
			x.head, x.unread = x.head[:readAhead], x.head[readAhead]
		}
	}
	return x.entries.set(entry, nil, live, NoTimestamp)
}

// refill reads the next entries into the empty head.
func (x *timeIndex) refill() error {
	var head []string
	unread := string(x.end)
	err := x.entries.scan([]byte(x.unread), x.end, Ascending, func(entry []byte, _ version) (bool, error) {
		switch {
		case len(entry) < indexKeyAt:
			return false, x.rows.fail(fmt.Errorf("index entry %x: %w", entry, ErrCorrupt))
		case len(head) == readAhead:
			unread = string(entry)
			return false, nil
		}
		head = append(head, string(entry))
		return true, nil
	})
	if err == nil {
		x.head, x.unread = head, unread
	}
	return err
}

// step looks at the first entry, and reports whether it is due at the given time. If its row has expired, step returns the
// row's DB key, which is valid until the next call. Otherwise it moves or drops the entry. Rows are thus returned in the
// order of their timestamps and keys, whatever the history of the index.
func (x *timeIndex) step(now int64) (expired []byte, due bool, err error) {
	if len(x.head) == 0 && x.unread != string(x.end) {
		err = x.refill()
	}
	if err != nil || len(x.head) == 0 {
		return nil, false, err
	}
	first := x.head[0]
	at := readTime([]byte(first[len(x.prefix):indexKeyAt]))
	if now < 0 || at > now-x.rows.spec.TTLMs {
		return nil, false, nil
	}
	x.row = append(x.rows.layout.storePrefix(x.row[:0]), first[indexKeyAt:]...)
	v, err := x.rows.get(x.row)
	if err != nil {
		return nil, false, err
	}
	if v.live && v.time == at {
		return x.row, true, nil
	}
	if v.live {
		if err := x.set(x.entryOf(x.row, v.time), true); err != nil {
			return nil, false, err
		}
	}
	return nil, true, x.set(x.entryOf(x.row, at), false)
}

// restoring is track for a changelog record. A standby never expires rows, so this also moves and drops outdated entries. A
// record causes at most two such steps.
func (x *timeIndex) restoring(row []byte, live bool, at int64) error {
	for range 2 {
		if _, _, err := x.step(at); err != nil {
			return err
		}
	}
	if err := x.track(row, live, at); err != nil {
		return err
	}
	return x.flush()
}

// SetTime sets the timestamp of rows that are put without one into a store with a TTL. Like ExpireNext, it is meant for
// the streams runtime and is not part of [Store].
func (s *store) SetTime(now int64) { s.ttl.stamp = now }

// HideExpired makes reads skip the rows that have expired at a time, although they are not deleted yet. 0 ends that.
func (s *store) HideExpired(now int64) { s.ttl.hideAt = now }

// hides reports whether reads skip a row. The index may be nil.
func (x *timeIndex) hides(v version) bool {
	return x != nil && x.hideAt > 0 && v.time <= x.hideAt-x.rows.spec.TTLMs
}

// ExpireNext does one step of expiry in a store with a TTL, and reports whether there was one to do. A step deletes at most
// one row whose timestamp plus the TTL is at or before now. It first calls f, unless that is nil, with the row's key and
// now; f may delete the row itself.
func (s *store) ExpireNext(now int64, f func(key []byte, now int64) error) (bool, error) {
	row, due, err := s.ttl.step(now)
	if row == nil {
		return due, err
	}
	if f != nil {
		if err := f(row[idLen:], now); err != nil {
			return false, err
		}
	}
	if v, err := s.get(row); err != nil || !v.live {
		return true, err
	}
	return true, s.set(row, nil, false, now)
}
