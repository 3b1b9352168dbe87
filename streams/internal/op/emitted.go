package op

import (
	"bytes"
	"cmp"
)

// Emitted says which rows of a store that emits its windows when they close have been emitted. They leave ordered by store time, start
// and encoded key. The store time of a window is its start, and that of a session its end.
type Emitted struct {
	Before int64 // all rows before this store time
	Partly bool  // and those at that time up to the following start and key
	Start  int64
	Key    []byte
}

// Emitted returns what the emitter of a store shares with its readers, or nil if the store emits every update.
func (e *Env) Emitted(store string) *Emitted {
	type key string
	if raw, err := e.Store(store); err != nil || !raw.Spec().Held {
		return nil
	}
	return variable[Emitted](e, key(store))
}

// lacks reports whether a row has yet to be emitted. x may be nil.
func (x *Emitted) lacks(storeTime, start int64, key []byte) bool {
	if !x.splits(storeTime) {
		return x != nil && storeTime >= x.Before
	}
	return cmp.Or(cmp.Compare(start, x.Start), bytes.Compare(key, x.Key)) > 0
}

// splits reports whether only some rows with a store time may have been emitted.
func (x *Emitted) splits(storeTime int64) bool { return x != nil && x.Partly && storeTime == x.Before }

// UnemittedRows returns a function that reports whether a row is hidden from a lookup. A table that emits its windows when they close
// has only the emitted ones for other tables, or a join would emit each result twice.
func (e *Env) UnemittedRows(s State) func(key Value, storeTime, start, asOf int64) (bool, error) {
	emitted, keys := e.Emitted(s.Store), e.StoreCodec(s.Key, s.Store)
	var encoded []byte
	return func(key Value, storeTime, start, asOf int64) (_ bool, err error) {
		if asOf != Now && asOf != LastForwarded {
			return false, nil
		}
		if emitted.splits(storeTime) {
			encoded, err = keys.Append(encoded[:0], key)
		}
		return emitted.lacks(storeTime, start, encoded), err
	}
}

// PartlyEmittedPrefix starts the name of the mark that a store has while only some results of a closed window are emitted.
func PartlyEmittedPrefix(store string) string { return ShortMark('p', store) + ":" }
