package untyped

import (
	"encoding/json"
	"math"
	"testing"
	"time"
)

type embeddedForms struct{ Inner float32 }

type manyForms struct {
	embeddedForms

	At      time.Time
	Pointer *float64
	Slice   []time.Time
	Array   [1]float64
	Map     map[string]float64
	Any     any
	Next    *manyForms
	Bytes   []byte
	hidden  float64
}

func newManyForms(zero float64, zone *time.Location) manyForms {
	at := time.Unix(0, 0).In(zone)
	return manyForms{
		embeddedForms: embeddedForms{float32(zero)}, At: at, Pointer: &zero, Slice: []time.Time{at}, Array: [1]float64{zero},
		Map: map[string]float64{"a": zero, "b": 1}, Any: struct{ X []any }{[]any{zero, at}}, Next: &manyForms{At: at}, Bytes: []byte{1}, hidden: zero,
	}
}

func TestCanonicalChangesACopy(t *testing.T) {
	text := func(v manyForms) string {
		b, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	negative, berlin := math.Copysign(0, -1), time.FixedZone("", 3600)
	for forms, want := range map[Forms]manyForms{
		0: newManyForms(negative, berlin), Zeros: newManyForms(0, berlin), Zones: newManyForms(negative, time.UTC), Zeros | Zones: newManyForms(0, time.UTC),
	} {
		given := Set(TypeOf[manyForms]().New(), newManyForms(negative, berlin))
		got := forms.Canonical(new(Arena), given)
		if text(Get[manyForms](got)) != text(want) || text(Get[manyForms](given)) != text(newManyForms(negative, berlin)) {
			t.Errorf("forms %d: got %s from what is now %s", forms, text(Get[manyForms](got)), text(Get[manyForms](given)))
		}
		if forms.Canonical(new(Arena), got) != got {
			t.Errorf("forms %d: a canonical value was copied", forms)
		}
	}
}

func TestNaNHasOneForm(t *testing.T) {
	bits := func(x float64) uint64 {
		return math.Float64bits(Get[float64](Zeros.Canonical(new(Arena), Set(TypeOf[float64]().New(), x))))
	}
	if a, b := bits(math.NaN()), bits(math.Copysign(math.NaN(), -1)); a != b || !math.IsNaN(math.Float64frombits(a)) {
		t.Errorf("got %x and %x", a, b)
	}
}

func TestFormsOfTypes(t *testing.T) {
	for typ, want := range map[*Type]Forms{
		TypeOf[string](): 0, TypeOf[struct{ hidden float64 }](): 0, TypeOf[embeddedForms](): Zeros, TypeOf[[]*time.Time](): Zones,
		TypeOf[any](): Zeros | Zones, TypeOf[manyForms](): Zeros | Zones,
	} {
		if got := typ.Forms(); got != want {
			t.Errorf("%v has the forms %d, want %d", typ, got, want)
		}
	}
}

func BenchmarkCanonical(b *testing.B) {
	type key struct {
		City    string
		Degrees float64
	}
	a, v := new(Arena), Set(TypeOf[key]().New(), key{"Berlin", 3})
	for b.Loop() {
		Zeros.Canonical(a, v)
	}
}
