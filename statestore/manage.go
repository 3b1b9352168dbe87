package statestore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// Stores returns the names of the stores that a DB has, sorted.
func Stores(r Reader) ([]string, error) {
	var names []string
	from := []byte(registryPrefix)
	for p, err := range r.Range(from, after(from), Ascending) {
		if err != nil {
			return nil, err
		}
		names = append(names, string(p.Key[len(from):]))
	}
	return names, nil
}

// Drop deletes a store that is not open, and sets positions in the same atomic
// step. The store can then be opened again, empty and with any [Spec]. A store
// that the DB does not have is not an error.
func Drop(db DB, name string, positions map[string]int64) error {
	entry, ok, err := registered(db, name)
	if err != nil {
		return err
	}
	var b Batch
	if ok {
		clearStore(&b, entry[:idLen])
		b.Delete([]byte(registryPrefix + name))
	}
	return db.Apply(&b, positions)
}

// copyBytes is how much of a store [Copy] holds in memory.
const copyBytes = 4 << 20

// Copy copies a store that is not open to a DB that does not have it, of the same
// engine or another. The store and the positions appear there together, with the
// last row. After a failure, repeat it before any store is opened in that DB.
func Copy(to DB, from Reader, name string, positions map[string]int64) error {
	entry, ok, err := registered(from, name)
	if err != nil {
		return err
	}
	if !ok {
		return fmt.Errorf("%w: there is no store %q to copy", ErrSpec, name)
	}
	id, err := unusedID(to, name)
	if err != nil {
		return err
	}
	var b Batch
	var key []byte
	clearStore(&b, id) // what an interrupted copy has left
	old := entry[:idLen]
	for p, err := range from.Range(old, after(old), Ascending) {
		if err == nil && b.Size() >= copyBytes {
			err = to.Load(&b, nil)
			b.Reset()
		}
		if err != nil {
			return err
		}
		key = append(append(key[:0], id...), p.Key[idLen:]...)
		b.Put(key, p.Value)
	}
	mark, ok, err := from.Get(nil, append([]byte(markPrefix), old...))
	if err != nil {
		return err
	}
	if ok {
		b.Put(append([]byte(markPrefix), id...), mark)
	}
	b.Put([]byte(registryPrefix+name), slices.Concat(id, entry[idLen:]))
	return to.Apply(&b, positions)
}

// registered returns the registry row of a store: its id, then its layout.
func registered(r Reader, name string) (entry []byte, ok bool, err error) {
	entry, ok, err = r.Get(nil, []byte(registryPrefix+name))
	if ok && len(entry) < idLen {
		return nil, false, fmt.Errorf("registry row of %q: %w", name, ErrCorrupt)
	}
	return entry, ok, err
}

// unusedID returns the id for a new store.
func unusedID(r Reader, name string) ([]byte, error) {
	names, err := Stores(r)
	if err != nil {
		return nil, err
	}
	if slices.Contains(names, name) {
		return nil, fmt.Errorf("%w: store %q exists already", ErrSpec, name)
	}
	last := uint32(0)
	for _, other := range names {
		entry, _, err := registered(r, other)
		if err != nil {
			return nil, err
		}
		last = max(last, binary.BigEndian.Uint32(entry))
	}
	return binary.BigEndian.AppendUint32(nil, last+1), nil
}

// clearStore deletes the rows and the time of the store with an id.
func clearStore(b *Batch, id []byte) {
	b.DeleteRange(id, after(id))
	b.Delete(append([]byte(markPrefix), id...))
}

// Relog hands rows of a logged store to its changelog, for a store that was written
// while it had none. It begins at from, nil at first, and stops after limit rows; next
// is where to continue, or nil after the last row. A versioned store is logged in one
// call, because a restore needs the versions in the order of their times.
func Relog(s Store, from []byte, limit int) (next []byte, err error) {
	inner, ok := s.(*store)
	if !ok || !inner.spec.Logged {
		return nil, fmt.Errorf("store %s has no changelog: %w", s.Name(), ErrKind)
	}
	if inner.spec.Kind == KindVersioned {
		return nil, inner.relogVersions()
	}
	first := inner.layout.begin(nil)
	if from == nil {
		from = first
	}
	err = inner.scan(from, after(first), Ascending, func(row []byte, v version) (bool, error) {
		if limit--; limit < 0 {
			next = slices.Clone(row)
			return false, nil
		}
		return true, inner.logChange(row, v)
	})
	return next, err
}

func (s *store) relogVersions() error {
	var all []Row[[]byte, []byte]
	first := s.layout.begin(nil)
	err := s.scan(first, after(first), Ascending, func(row []byte, v version) (bool, error) {
		key, at, err := s.layout.parse([]byte{}, row)
		r := Row[[]byte, []byte]{Key: key, Timestamp: v.time}
		if at.start != at.end || at.end == Forever { // a deletion is valid for no time
			r.Value = append([]byte{}, s.plain(v.row)...)
		}
		all = append(all, r)
		return true, err
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b Row[[]byte, []byte]) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	for _, r := range all {
		if err := s.log.Log(s.spec.Name, r.Key, r.Value, r.Timestamp); err != nil {
			return err
		}
	}
	return nil
}
