package statestore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

// copiedBytes is a codec with a copier. It counts its encodings, and has none for a value that starts with 0xff.
type copiedBytes struct{ encodings *int }

var errNoEncoding = errors.New("no encoding")

func (c copiedBytes) Append(dst, v []byte) ([]byte, error) {
	if *c.encodings++; v[0] == 0xff {
		return dst, errNoEncoding
	}
	return append(dst, v...), nil
}

func (copiedBytes) Decode(b []byte) ([]byte, error) { return slices.Clone(b), nil }
func (c copiedBytes) Copier() any                   { return c }
func (copiedBytes) Clone(v []byte) []byte           { return slices.Clone(v) }

func (copiedBytes) Normalize(v []byte) ([]byte, int, bool) {
	return slices.Clone(v), len(v), v[0] != 0xff
}

// strictLog rejects large changes, as a broker does.
type strictLog struct{ modelLog }

const strictLimit = 200

var errTooLarge = errors.New("too large")

func (*strictLog) Writing(size int, _ int64) (uint64, bool) { return 0, size > strictLimit }
func (*strictLog) Flushing(uint64)                          {}
func (*strictLog) Replaying() bool                          { return false }

func (*strictLog) Check(_, value []byte, _ int64) error {
	if len(value) > strictLimit {
		return errTooLarge
	}
	return nil
}

// TestDecodedValuesAgreeWithAMap reads and writes through two handles, and modifies every value that it has passed or got.
func TestDecodedValuesAgreeWithAMap(t *testing.T) {
	type row struct {
		value []byte
		at    int64
	}
	random, log, rows := rand.New(rand.NewPCG(1, 2)), &strictLog{}, map[string]row{}
	s := openModelStore(t, Spec{Name: "s", Timestamped: true, Logged: true, Cached: true}, log)
	var handles [2]KeyValue[string, []byte]
	for i := range handles {
		handles[i], _ = AsKeyValue(s, plainText{}, copiedBytes{new(int)})
	}
	check := func(key string, value []byte, at int64) {
		if want := rows[key]; !bytes.Equal(value, want.value) || value != nil && at != want.at {
			t.Fatalf("%s is %x at %d, want %+v", key, value, at, want)
		}
		clear(value)
	}
	noError(t, handles[0].OnFlush(func(c Change[string, []byte]) error { check(c.Key, c.New, c.Timestamp); return nil }))
	for at := range int64(20_000) {
		switch h, key, n := handles[random.IntN(10)/9], string(rune('a'+random.IntN(3))), random.IntN(100); {
		case n < 50:
			value := bytes.Repeat([]byte{byte(at)}, 1+random.IntN(1+random.IntN(1+random.IntN(600))))
			if err := h.PutAt(key, value, at); (err != nil) != (value[0] == 0xff || len(value) > strictLimit) {
				t.Fatalf("put %x: %v", value, err)
			} else if err == nil {
				rows[key] = row{slices.Clone(value), at}
			}
			clear(value)
		case n < 90:
			value, at, _, err := h.GetAt(key)
			noError(t, err)
			check(key, value, at)
		case n < 93:
			delete(rows, key)
			noError(t, h.DeleteAt(key, at))
		case n < 98:
			for r, err := range h.All(Ascending) {
				noError(t, err)
				check(r.Key, r.Value, r.Timestamp)
			}
		default:
			if applyStore(t, s); s.PendingBytes() != 0 {
				t.Fatalf("%d bytes are pending", s.PendingBytes())
			}
		}
	}
	applyStore(t, s)
	checkRestore(t, s, &log.modelLog)
}

func TestHotValueIsEncodedTwiceForEachFlush(t *testing.T) {
	s, codec := openModelStore(t, Spec{Name: "s"}, nil), copiedBytes{new(int)}
	rows, _ := AsKeyValue(s, plainText{}, codec)
	for range 100 {
		noError(t, rows.Put("k", make([]byte, 1000)))
	}
	pending := s.PendingBytes()
	if noError(t, s.Flush()); *codec.encodings != 2 || pending < 2000 {
		t.Errorf("%d encodings, and %d bytes were pending", *codec.encodings, pending)
	}
}

// countedBytes is a [copiedBytes] that counts its decodings.
type countedBytes struct {
	copiedBytes
	decodings *int
}

func (c countedBytes) Decode(b []byte) ([]byte, error) {
	*c.decodings++
	return c.copiedBytes.Decode(b)
}

func TestListenerGetsAHotValueWithoutDecoding(t *testing.T) {
	s, codec := openModelStore(t, Spec{Name: "s", Cached: true}, nil), countedBytes{copiedBytes{new(int)}, new(int)}
	writer, _ := AsKeyValue(s, plainText{}, codec)
	listener, _ := AsKeyValue(s, plainText{}, codec)
	var got []string
	noError(t, listener.OnFlush(func(c Change[string, []byte]) error {
		got = append(got, string(c.New))
		if c.Key == "a" { // the rows that it writes must not take the memory of one that waits
			return errors.Join(writer.Put("c", []byte("first")), writer.Put("c", []byte("third")))
		}
		return nil
	}))
	for _, row := range [][2]string{{"a", "cold"}, {"a", "one"}, {"b", "cold"}, {"b", "two"}} {
		noError(t, writer.Put(row[0], []byte(row[1])))
	}
	if noError(t, s.Flush()); !slices.Equal(got, []string{"one", "two", "third"}) || *codec.decodings != 0 {
		t.Errorf("got %q, with %d decodings", got, *codec.decodings)
	}
}
