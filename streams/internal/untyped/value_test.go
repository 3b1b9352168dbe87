package untyped

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/weirstream/weir/streams/serde"
)

// TestArenaKeepsValuesUntilTheyAreReleased compares an arena with a stack of plain values.
func TestArenaKeepsValuesUntilTheyAreReleased(t *testing.T) {
	types, rng := []*Type{TypeOf[int](), TypeOf[[2]int]()}, rand.New(rand.NewPCG(1, 2))
	var a Arena
	var values []Value
	var want []any
	for step := range 20_000 {
		switch action := rng.IntN(100); {
		case action < 45:
			values, want = append(values, Set(a.New(types[0]), step)), append(want, step)
		case action < 90:
			values, want = append(values, Set(a.New(types[1]), [2]int{step, -step})), append(want, [2]int{step, -step})
		case action < 94 && len(values) > 0:
			i := rng.IntN(len(values))
			values, want = append(values, a.Copy(values[i])), append(want, want[i])
		case action < 98:
			n := rng.IntN(a.Len() + 1)
			a.Release(n)
			values, want = values[:n], want[:n]
		default:
			a.Clear()
		}
		for i, v := range values {
			if got := v.v.typ.Interface(v); got != want[i] {
				t.Fatalf("step %d: value %d is %v, want %v", step, i, got, want[i])
			}
		}
	}
}

func TestArenaForgetsABurst(t *testing.T) {
	var a Arena
	texts := TypeOf[string]()
	first := Set(a.New(texts), "first")
	for range maxVariables {
		Set(a.New(texts), "more")
	}
	if last := Set(a.New(texts), "last"); Get[string](first) != "first" || Get[string](last) != "last" || a.Len() != maxVariables {
		t.Errorf("beyond the limit: %q, %q and %d in use", Get[string](first), Get[string](last), a.Len())
	}
	a.Release(0)
	a.Clear()
	a.Clear()
	if kept := len(a.pools[texts.index].variables); !first.IsZero() || kept > 1000 {
		t.Errorf("after two commits, a variable has %q, and %d are kept", Get[string](first), kept)
	}
}

// pair is a Composite.
type pair struct{ a, b Value }

func (p *pair) Assign(src Value) {
	other := Get[pair](src)
	p.a, p.b = Assign(p.a, other.a), Assign(p.b, other.b)
}

func TestACopyOutlivesItsArena(t *testing.T) {
	var a Arena
	var own Value
	ints, pairs := TypeOf[int](), TypeOf[pair]()
	keep := func() {
		own = Assign(own, Set(a.New(pairs), pair{a: Set(a.New(ints), 1000)}))
		a.Release(0)
		a.Clear()
	}
	if n := testing.AllocsPerRun(10, keep); n > 0 || Get[int](Get[pair](own).a) != 1000 || Get[int](Get[pair](own).b) != 0 {
		t.Errorf("%v allocations, and the copy has %v", n, Get[int](Get[pair](own).a))
	}
	if own.Clear(); Get[int](Get[pair](own).a) != 0 {
		t.Error("the part of a cleared value is left")
	}
}

func TestNilInterfacesAreValues(t *testing.T) {
	errs := TypeOf[error]()
	for _, v := range []Value{{}, Set[error](errs.New(), nil)} {
		if Get[error](v) != nil || errs.Interface(v) != nil || !v.IsZero() {
			t.Errorf("%v is not a nil error", v)
		}
	}
	if v := Set(errs.New(), errors.ErrUnsupported); v.IsZero() || !errors.Is(Get[error](Assign(Value{}, v)), errors.ErrUnsupported) {
		t.Error("an error is lost")
	}
}

func TestDefaultSerdes(t *testing.T) {
	type name string
	for s, want := range map[*Serde]any{
		Unknown[string](): serde.String(), Unknown[[]byte](): serde.Bytes(), Unknown[int64](): serde.Int64(),
		Unknown[name](): serde.JSON[name](), Unknown[any](): serde.JSON[any](), SerdeOrUnknown(serde.JSON[int64]()): serde.JSON[int64](),
	} {
		if got := s.Default(true).Unchecked(); got.Typed != want || got.Type != s.Type {
			t.Errorf("the default for %v is %T, want %T", s.Type, got.Typed, want)
		}
	}
}
