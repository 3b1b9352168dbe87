package op

import (
	"testing"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// TestFailedOldValueIsNotReportedAsTheNewOne overwrites a row that cannot be decoded. After two writes, the store has kept it decoded.
func TestFailedOldValueIsNotReportedAsTheNewOne(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for writes := 1; writes <= 2; writes++ {
		db, err := statestore.Memory().Open("")
		must(err)
		store, err := statestore.Open(db, statestore.Spec{Name: "s", Cached: true}, nil)
		must(err)
		must(store.Restore([]byte("k"), []byte(`"of another type"`), 0))
		codec := &Codec{serde: untyped.SerdeOf(serde.JSON[int64]()), values: new(Arena)}
		lenient, flushed := &LenientCodec{codec: codec}, false
		writer, _ := statestore.AsKeyValue(store, EncodedKey{}, codec)
		listener, _ := statestore.AsKeyValue(store, EncodedKey{}, lenient)
		must(listener.OnFlush(func(c statestore.Change[string, Value]) error {
			if bad := lenient.Take(); !bad.Failed() || bad.bytes != nil || untyped.Get[int64](c.New) != 7 {
				t.Errorf("%d writes: the new value is %d, and the failure %v has the bytes %s", writes, untyped.Get[int64](c.New), bad.err, bad.bytes)
			}
			flushed = true
			return nil
		}))
		for range writes {
			must(writer.Put("k", Int64(codec.values, 7)))
		}
		if must(store.Flush()); !flushed {
			t.Error("the listener was not called")
		}
	}
}
