// Package fastjson encodes and decodes Go values exactly as encoding/json does, in less time.
//
// Its fast path handles the plain cases and gives up on all others. encoding/json then starts again, and its result counts, so
// every error is that of encoding/json. The fast path takes a type that consists only of:
//
//   - booleans, numbers, strings, byte slices, json.Number and time.Time
//   - pointers, arrays, slices, and maps with string keys
//   - structs, with the tag options omitempty and omitzero, and with embedded structs if no field name occurs twice
//
// Any other type in it, or one with its own JSON or text methods, leaves the whole type to encoding/json. The fast path gives up
// on a single value for invalid UTF-8, an unpaired surrogate, deep nesting, an array of another length, or a repeated key whose value
// is a slice.
//
// A JSON library is not used because encoded keys decide partitions and find stored state, so no byte may change, and the go.mod
// of an application can select a version that Weir has never tested. The libraries also differ without reporting an error:
// segmentio/encoding v0.5.4 ignores omitzero and accepts some integers that overflow. goccy/go-json v0.12.0 comes close, and is
// somewhat faster than this package, but it relies on unsafe, and keeps a byte slice that a repeated key sets to null.
package fastjson

import (
	"encoding/json"
	"reflect"
	"sync"

	"github.com/weirstream/weir/internal/jsontext"
)

// maxDepth is the nesting at which the fast path gives up. encoding/json then applies its own limit, and detects cycles.
const maxDepth = jsontext.MaxDepth

// Codec encodes and decodes values of one type. It is safe for concurrent use.
type Codec[T any] struct {
	plan      *plan     // nil if T has no fast path
	frames    sync.Pool // of *frame[T]
	copies    bool      // see [Codec.Copies]
	fixedSize int       // what [Codec.Normalize] returns if each value stays as it is; else 0
}

// frame holds the variables of one call that reflection would move to the heap. It is zero in the pool, but for a buffer.
type frame[T any] struct {
	value   T
	decoder decoder
	copier  copier
}

// codecsByType makes all serdes of a type equal, and cheap to create.
var codecsByType sync.Map //nolint:gochecknoglobals // a cache like that of encoding/json

// For returns the codec for T.
func For[T any]() *Codec[T] {
	t := reflect.TypeFor[T]()
	cached, ok := codecsByType.Load(t)
	if !ok {
		plans := planner{}
		c := &Codec[T]{plan: plans.plan(t), frames: sync.Pool{New: func() any { return new(frame[T]) }}}
		if c.copies = c.plan != nil && !plans.anyHasHidden(); c.copies && plans.onlyIntegers() {
			_, c.fixedSize, _ = c.Normalize(*new(T))
		}
		cached, _ = codecsByType.LoadOrStore(t, c)
	}
	c, _ := cached.(*Codec[T])
	return c
}

// Append appends the result of json.Marshal(v) to dst. After an error, it returns dst.
func (c *Codec[T]) Append(dst []byte, v T) ([]byte, error) {
	if out, ok := c.appendFast(dst, v); ok {
		return out, nil
	}
	b, err := json.Marshal(v)
	return append(dst, b...), err
}

// Decode returns the result of json.Unmarshal into a zero T. It shares no memory with b.
func (c *Codec[T]) Decode(b []byte) (T, error) {
	if v, ok := c.decodeFast(b); ok {
		return v, nil
	}
	var v T
	err := json.Unmarshal(b, &v)
	return v, err
}

func (c *Codec[T]) appendFast(dst []byte, v T) ([]byte, bool) {
	p := c.plan
	if p == nil {
		return nil, false
	}
	f, _ := c.frames.Get().(*frame[T])
	f.value = v
	dst, ok := p.encode(p, dst, reflect.ValueOf(&f.value).Elem(), 0)
	var zero T
	f.value = zero
	c.frames.Put(f)
	return dst, ok
}

func (c *Codec[T]) decodeFast(b []byte) (v T, ok bool) {
	p := c.plan
	if p == nil {
		return v, false
	}
	f, _ := c.frames.Get().(*frame[T])
	d := &f.decoder
	d.Reset(b)
	ok = d.value(p, reflect.ValueOf(&f.value).Elem()) && d.AtEnd()
	v, f.value = f.value, v
	d.Reset(nil)
	c.frames.Put(f)
	return v, ok
}
