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
// A plan of offsets is built once for each type, and values are read and written through unsafe pointers. Only [Plan.address] makes one
// from a value, after checking its type, and memory is allocated only by reflection.
//
// A JSON library is not used because encoded keys decide partitions and find stored state, so no byte may change, and the go.mod
// of an application can select a version that Weir has never tested. The libraries also differ without reporting an error:
// segmentio/encoding v0.5.4 ignores omitzero and accepts some integers that overflow, and goccy/go-json v0.12.0 keeps a byte slice
// that a repeated key sets to null.
package fastjson

import (
	"encoding/json"
	"reflect"
	"sync"
	"unsafe"

	"github.com/weirstream/weir/internal/jsontext"
)

// maxDepth is the nesting at which the fast path gives up. encoding/json then applies its own limit, and detects cycles.
const maxDepth = jsontext.MaxDepth

// Plan is the fast path of one type T. Its methods take a *T, and return false to give up. It is safe for concurrent use.
type Plan struct {
	root      *plan
	pointer   reflect.Type // *T
	copies    bool         // see [Plan.Copies]
	fixedSize int          // what [Plan.Normalize] returns if each value stays as it is; else 0
	copiers   sync.Pool    // of *copier
}

// newPlan returns nil if t has no fast path.
func newPlan(t reflect.Type) *Plan {
	plans := planner{}
	p := &Plan{root: plans.plan(t), pointer: reflect.PointerTo(t), copiers: sync.Pool{New: func() any { return new(copier) }}}
	if p.root == nil {
		return nil
	}
	if p.copies = !plans.anyHasHidden(); p.copies && plans.onlyIntegers() {
		p.fixedSize, _ = p.Normalize(reflect.New(t).Interface())
	}
	return p
}

func (p *Plan) address(pointer any) unsafe.Pointer {
	if reflect.TypeOf(pointer) != p.pointer {
		panic("bug: a JSON plan was given a value of another type")
	}
	return reflect.ValueOf(pointer).UnsafePointer()
}

// Append appends the result of json.Marshal to dst.
func (p *Plan) Append(dst []byte, pointer any) ([]byte, bool) {
	return p.root.encode(p.root, dst, p.address(pointer), 0)
}

// Decode is like json.Unmarshal into a zero value. The result shares no memory with b, and is undefined if Decode gives up.
func (p *Plan) Decode(b []byte, pointer any) bool {
	d := decoder{jsontext.Scanner{In: b}}
	return d.value(p.root, p.address(pointer)) && d.AtEnd()
}

// Codec encodes and decodes values of one type. It is safe for concurrent use.
type Codec[T any] struct {
	Plan *Plan // nil if T has no fast path

	variables sync.Pool // of *T that are zero; the address of an argument would move it to the heap
}

// codecsByType makes all serdes of a type equal, and cheap to create.
var codecsByType sync.Map //nolint:gochecknoglobals // a cache like that of encoding/json

// For returns the codec for T.
func For[T any]() *Codec[T] {
	t := reflect.TypeFor[T]()
	cached, ok := codecsByType.Load(t)
	if !ok {
		cached, _ = codecsByType.LoadOrStore(t, &Codec[T]{Plan: newPlan(t), variables: sync.Pool{New: func() any { return new(T) }}})
	}
	c, _ := cached.(*Codec[T])
	return c
}

// Append appends the result of json.Marshal(v) to dst. After an error, it returns dst.
func (c *Codec[T]) Append(dst []byte, v T) ([]byte, error) {
	if c.Plan != nil {
		own := c.variable(v)
		out, ok := c.Plan.Append(dst, own)
		if c.release(own); ok {
			return out, nil
		}
	}
	b, err := json.Marshal(v)
	return append(dst, b...), err
}

// Decode returns the result of json.Unmarshal into a zero T. It shares no memory with b.
func (c *Codec[T]) Decode(b []byte) (T, error) {
	if c.Plan != nil {
		own, _ := c.variables.Get().(*T)
		ok := c.Plan.Decode(b, own)
		if v := c.release(own); ok {
			return v, nil
		}
	}
	var v T
	err := json.Unmarshal(b, &v)
	return v, err
}

// Normalize is [Plan.Normalize] for a value.
func (c *Codec[T]) Normalize(v T) (_ T, size int, ok bool) {
	own := c.variable(v)
	size, ok = c.Plan.Normalize(own)
	return c.release(own), size, ok
}

// Clone is [Plan.Clone] for a value.
func (c *Codec[T]) Clone(v T) T {
	own := c.variable(v)
	c.Plan.Clone(own)
	return c.release(own)
}

func (c *Codec[T]) variable(v T) *T {
	own, _ := c.variables.Get().(*T)
	*own = v
	return own
}

// release returns a variable to the pool, and its value to the caller.
func (c *Codec[T]) release(own *T) (v T) {
	v, *own = *own, v
	c.variables.Put(own)
	return v
}
