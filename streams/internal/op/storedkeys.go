package op

import (
	"bytes"
	"errors"
	"fmt"
	"iter"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// checkStoredKeys returns an error if the key serde no longer writes the bytes that a store has, which would then find none of
// its rows. One key is enough, since the check keeps a second encoding out of the store. Only a serde with many encodings is
// checked: its bytes hold a schema, which changes with the key's type or with the registry.
func checkStoredKeys[K any](s processor.Stores, raw statestore.Store, key serde.Serde[K]) error {
	task, inTask := s.(interface{ environment() *Env })
	if !inTask || !serde.HasManyEncodings(key) {
		return nil
	}
	if h, ok := task.environment().Host.(interface{ OwnState() bool }); ok && h.OwnState() {
		return nil
	}
	stored, ok, err := firstKey(raw)
	if !ok {
		return err
	}
	keys := newCodec(s, key, Changelog(s.ApplicationID(), raw.Name()))
	k, err := keys.Decode(stored)
	if err == nil {
		var now []byte
		if now, err = keys.Append(nil, k); err == nil && !bytes.Equal(now, stored) {
			err = fmt.Errorf("%v is stored as %.200q, and is now written as %.200q", k, stored, now)
		}
	}
	if err == nil || errors.Is(err, serde.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("its rows would not be found, because the key's type, its serde or the registry's schema ids have changed; "+
		"undo the change, or rebuild the state with weir streams reset: %w", err)
}

// firstKey returns an encoded key of a store, and reports whether it has one.
func firstKey(raw statestore.Store) ([]byte, bool, error) {
	var store interface {
		All(statestore.Order) iter.Seq2[statestore.Row[string, string], error]
	}
	var err error
	switch asIs := (encodedKey{}); raw.Spec().Kind {
	case statestore.KindKeyValue:
		store, err = statestore.AsKeyValue(raw, asIs, asIs)
	case statestore.KindWindow:
		store, err = statestore.AsWindow(raw, asIs, asIs)
	case statestore.KindSession:
		store, err = statestore.AsSession(raw, asIs, asIs)
	case statestore.KindVersioned:
		store, err = statestore.AsVersioned(raw, asIs, asIs)
	}
	if err != nil {
		return nil, false, err
	}
	for r, err := range store.All(statestore.Ascending) {
		return []byte(r.Key), err == nil, err
	}
	return nil, false, nil
}

// openStore returns a typed store of a task. as is the function of package statestore for its kind.
func openStore[K, V, S any](
	s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V],
	as func(statestore.Store, statestore.Codec[K], statestore.Codec[V]) (S, error),
) (none S, _ error) {
	raw, err := s.Store(name)
	if err != nil {
		return none, err
	}
	topic := Changelog(s.ApplicationID(), name)
	typed, err := as(raw, newCodec(s, key, topic), newCodec(s, value, topic))
	if err == nil {
		err = checkStoredKeys(s, raw, key)
	}
	if err != nil {
		return none, fmt.Errorf("open store %s: %w", name, err)
	}
	return typed, nil
}
