package bsondelta

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

func parse(t testing.TB, text string) []byte {
	t.Helper()
	raw, err := bsonjson.ParseString(nil, text)
	if err != nil {
		t.Fatal(text, err)
	}
	return raw
}

func TestDelta(t *testing.T) {
	const stored = `{a: {"0": 1, b: 2}, l: [1, {x: 2}, 3]}`
	for _, c := range []struct {
		description, want string
		misfit            *Misfit
	}{
		{`{updatedFields: {z: 1, "a.0": 5, "l.1.x": 6, "n.m": 7}}`, `{a: {"0": 5, b: 2}, l: [1, {x: 6}, 3], z: 1, n: {m: 7}}`, &Misfit{Path: "n.m"}},
		{`{updatedFields: {"l.3": 4}, truncatedArrays: [{field: "l", newSize: 1}]}`, `{a: {"0": 1, b: 2}, l: [1, null, null, 4]}`, nil},
		{`{removedFields: ["a.b", "x"], truncatedArrays: null}`, `{a: {"0": 1}, l: [1, {x: 2}, 3]}`, nil},
		{
			`{updatedFields: '{"l.1.p.q": 1, "": 2}', disambiguatedPaths: '{"l.1.p.q": ["l", 1, "p.q"]}'}`,
			`{a: {"0": 1, b: 2}, l: [1, {x: 2, "p.q": 1}, 3], "": 2}`, nil,
		},
		{`{updatedFields: {"a.b.c": 1, "l.$[]": 1, "l.999999999": 1, z: 1}}`, `{a: {"0": 1, b: 2}, l: [1, {x: 2}, 3], z: 1}`, &Misfit{"a.b.c", true}},
		{`{truncatedArrays: [{field: "a", newSize: 0}]}`, stored, &Misfit{"a", true}},
		{`{removedFields: ["l.0", "x.y"]}`, stored, &Misfit{"l.0", true}},
	} {
		d, err := Parse(parse(t, c.description))
		if err != nil {
			t.Fatal(err)
		}
		if got, misfit := d.Apply(parse(t, stored)); !bytes.Equal(got, parse(t, c.want)) || !reflect.DeepEqual(misfit, c.misfit) {
			t.Errorf("%s: got %s, %v", c.description, bsonjson.Legacy.AppendDocument(nil, got), misfit)
		}
	}
}

func TestInvalidDeltas(t *testing.T) {
	for description, want := range map[string]string{
		`{updatedFields: {"a.b": 3, "a.b": 2}, disambiguatedPaths: {"a.b": ["a.b"]}}`: "two fields",
		`{movedFields: []}`:                 "unknown",
		`{updatedFields: []}`:               "not a valid",
		`{removedFields: [1]}`:              "not a string",
		`{removedFields: ["a\u0000"]}`:      "null character",
		`{truncatedArrays: [{field: "a"}]}`: "newSize",
	} {
		if _, err := Parse(parse(t, description)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", description, err, want)
		}
	}
}
