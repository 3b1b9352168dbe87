package taskdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/weirstream/weir/statestore"
)

// The keys under which statestore keeps a store. Released versions wrote them, so they do not change.
const (
	registryPrefix = "\xffs"    // + name: the store's ID, then its layout
	timePrefix     = "\xfft"    // + ID: the store's stream time
	indexPrefix    = "\xffe"    // + ID: the index of a store with a TTL
	indexedSuffix  = " indexed" // ends the layout of a store that has that index
	idLen          = 4          // each row's key starts with the store's ID
)

// prefixEnd returns the first key after all keys with the given prefix, which must not be all 0xff.
func prefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

// listStores returns the names of the stores that a DB has, sorted.
func listStores(r statestore.Reader) ([]string, error) {
	var names []string
	from := []byte(registryPrefix)
	for p, err := range r.Range(from, prefixEnd(from), statestore.Ascending) {
		if err != nil {
			return nil, err
		}
		names = append(names, string(p.Key[len(from):]))
	}
	return names, nil
}

// dropStore deletes a store that is not open, and sets positions in the same atomic
// step. The store can then be opened again, empty and with any [statestore.Spec]. A store
// that the DB does not have is not an error.
func dropStore(db statestore.DB, name string, positions map[string]int64) error {
	entry, ok, err := registered(db, name)
	if err != nil {
		return err
	}
	var b statestore.Batch
	if ok {
		clearStore(&b, entry[:idLen])
		b.Delete([]byte(registryPrefix + name))
	}
	return db.Apply(&b, positions)
}

// copyBytes is how much of a store [copyStore] holds in memory.
const copyBytes = 4 << 20

// copyStore copies a closed store to a DB that does not have it, which may use a different engine. The store and the positions
// appear there atomically, with the last row. After a failure, retry it before opening any store in that DB.
func copyStore(to statestore.DB, from statestore.Reader, name string, positions map[string]int64) error {
	entry, ok, err := registered(from, name)
	if err != nil {
		return err
	}
	if !ok {
		return fmt.Errorf("%w: there is no store %q to copy", statestore.ErrSpec, name)
	}
	id, err := unusedID(to, name)
	if err != nil {
		return err
	}
	var b statestore.Batch
	var key []byte
	clearStore(&b, id) // leftovers of an interrupted copy
	old := entry[:idLen]
	for p, err := range from.Range(old, prefixEnd(old), statestore.Ascending) {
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
	streamTime, ok, err := from.Get(nil, append([]byte(timePrefix), old...))
	if err != nil {
		return err
	}
	if ok {
		b.Put(append([]byte(timePrefix), id...), streamTime)
	}
	if last, ok, err := from.Get(nil, []byte(cursorPrefix+name)); err != nil {
		return err
	} else if ok {
		b.Put([]byte(cursorPrefix+name), last)
	}
	b.Put([]byte(registryPrefix+name), slices.Concat(id, bytes.TrimSuffix(entry[idLen:], []byte(indexedSuffix)))) // Open rebuilds the index
	return to.Apply(&b, positions)
}

// registered returns the registry row of a store: its id, then its layout.
func registered(r statestore.Reader, name string) (entry []byte, ok bool, err error) {
	entry, ok, err = r.Get(nil, []byte(registryPrefix+name))
	if ok && len(entry) < idLen {
		return nil, false, fmt.Errorf("registry row of %q: %w", name, statestore.ErrCorrupt)
	}
	return entry, ok, err
}

// unusedID returns the id for a new store.
func unusedID(r statestore.Reader, name string) ([]byte, error) {
	names, err := listStores(r)
	if err != nil {
		return nil, err
	}
	if slices.Contains(names, name) {
		return nil, fmt.Errorf("%w: store %q already exists", statestore.ErrSpec, name)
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

// clearStore deletes the rows, the index and the time of the store with an id.
func clearStore(b *statestore.Batch, id []byte) {
	b.DeleteRange(id, prefixEnd(id))
	index := append([]byte(indexPrefix), id...)
	b.DeleteRange(index, prefixEnd(index))
	b.Delete(append([]byte(timePrefix), id...))
}

// RelogRows sends up to limit rows of a logged store to its changelog, starting at from, which is nil on the first call. It
// returns where to continue, or nil after the last row.
func RelogRows(s Rows, from []byte, limit int) (next []byte, err error) {
	if !s.Spec().Logged {
		return nil, fmt.Errorf("store %s has no changelog: %w", s.Name(), statestore.ErrKind)
	}
	return s.Relog(from, limit)
}

// FormatKey returns the first 128 bytes of a key as printable text, for messages.
func FormatKey(key []byte) string {
	if key == nil {
		return "null"
	}
	quoted := strconv.Quote(string(key[:min(len(key), 128)]))
	return quoted[1 : len(quoted)-1]
}
