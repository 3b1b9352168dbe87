package distinct

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/axiomhq/hyperloglog"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/aggregate"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// Estimate is the aggregate of an estimated count. Computing the count reads the whole sketch, so it is stored too.
type Estimate struct {
	Count int64 `json:"count"`

	sketch []byte
}

//nolint:gochecknoglobals // constants
var (
	estimateType = untyped.TypeOf[Estimate]()
	sketchType   = untyped.TypeOf[*hyperloglog.Sketch]()
	setType      = untyped.TypeOf[Set]()
)

// CountOf returns the count of an estimate.
func CountOf(a *op.Arena, _, estimate op.Value) op.Value {
	return op.Int64(a, untyped.Get[Estimate](estimate).Count)
}

// Estimated returns the aggregation that estimates the number of members, with 2^14 registers. It always combines its records,
// because decoding a sketch takes a thousand times as long as adding a value.
func (m Members) Estimated() aggregate.Aggregation {
	return aggregate.Aggregation{
		Collect: func(e *op.Env, s op.State) aggregate.Step {
			encode, null := m.encoder(e, s.Store), m.null()
			return func(r op.Record, _ int64, partial op.Value, has bool) (op.Value, bool, error) {
				member, err := encode(r.Key, r.Value)
				if err != nil {
					return partial, false, err
				}
				if !has {
					partial = untyped.Set(e.Values.New(sketchType), hyperloglog.New14())
				}
				if !isNull(member, null) {
					untyped.Get[*hyperloglog.Sketch](partial).Insert(member)
				}
				return partial, true, nil
			}
		},
		Merge: func(e *op.Env, _ op.State) (aggregate.Step, error) {
			return func(r op.Record, _ int64, old op.Value, has bool) (op.Value, bool, error) {
				now, err := untyped.Get[Estimate](old).merge(untyped.Get[*hyperloglog.Sketch](r.Value), has)
				return untyped.Set(e.Values.New(estimateType), now), true, err
			}, nil
		},
		Partial: func(*untyped.Serde) *untyped.Serde { return untyped.SerdeOf[*hyperloglog.Sketch](sketchSerde{}) },
	}
}

// merge returns the estimate for the members of both. It leaves other as it is, for the next window.
func (e Estimate) merge(other *hyperloglog.Sketch, has bool) (now Estimate, err error) {
	sketch := hyperloglog.New14()
	if has {
		sketch, err = sketchSerde{}.Decode("", e.sketch)
	}
	if err == nil {
		err = sketch.Merge(other)
	}
	if err != nil {
		return e, err
	}
	now.Count = int64(sketch.Estimate())
	if now.sketch, err = sketch.MarshalBinary(); err != nil || len(now.sketch) <= denseBytes {
		return now, err
	}
	// The library leaves a sketch sparse, however large, if it grows only by small merges.
	if err = sketch.Merge(hyperloglog.NewNoSparse()); err == nil {
		now.sketch, err = sketch.MarshalBinary()
	}
	return now, err
}

// denseBytes is the size of a sketch that has all its registers.
const denseBytes = 1<<14 + 8

// EstimateSerde encodes an estimate as its count, a big-endian int64, followed by the sketch.
type EstimateSerde struct{}

// Append implements serde.Serde.
func (EstimateSerde) Append(dst []byte, _ string, e Estimate) ([]byte, error) {
	return append(binary.BigEndian.AppendUint64(dst, uint64(e.Count)), e.sketch...), nil
}

// Decode implements serde.Serde.
func (EstimateSerde) Decode(_ string, b []byte) (Estimate, error) {
	if len(b) < 8 {
		return Estimate{}, fmt.Errorf("an estimate in %d bytes: %w", len(b), serde.ErrLength)
	}
	return Estimate{int64(binary.BigEndian.Uint64(b)), slices.Clone(b[8:])}, nil
}

type sketchSerde struct{}

// Append implements serde.Serde.
func (sketchSerde) Append(dst []byte, _ string, s *hyperloglog.Sketch) ([]byte, error) {
	return s.AppendBinary(dst)
}

// Decode implements serde.Serde.
func (sketchSerde) Decode(_ string, b []byte) (*hyperloglog.Sketch, error) {
	s := hyperloglog.New14()
	return s, s.UnmarshalBinary(slices.Clone(b)) // it keeps its argument
}
