package document

import (
	"bytes"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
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
		fits              bool
	}{
		{`{updatedFields: {z: 1, "a.0": 5, "l.1.x": 6, "n.m": 7}}`, `{a: {"0": 5, b: 2}, l: [1, {x: 6}, 3], z: 1, n: {m: 7}}`, true},
		{`{updatedFields: {"l.3": 4}, truncatedArrays: [{field: "l", newSize: 1}]}`, `{a: {"0": 1, b: 2}, l: [1, null, null, 4]}`, true},
		{`{removedFields: ["a.b", "l.0", "x.y"], truncatedArrays: null}`, `{a: {"0": 1}, l: [null, {x: 2}, 3]}`, true},
		{
			`{updatedFields: '{"l.1.p.q": 1, "": 2}', disambiguatedPaths: '{"l.1.p.q": ["l", 1, "p.q"]}'}`,
			`{a: {"0": 1, b: 2}, l: [1, {x: 2, "p.q": 1}, 3], "": 2}`, true,
		},
		{`{updatedFields: {"a.b.c": 1, "l.$[]": 1, "l.999999999": 1, z: 1}}`, `{a: {"0": 1, b: 2}, l: [1, {x: 2}, 3], z: 1}`, false},
		{`{truncatedArrays: [{field: "a", newSize: 0}]}`, stored, false},
	} {
		d, err := ParseDelta(Of(parse(t, c.description)))
		if err != nil {
			t.Fatal(err)
		}
		if got, fits := d.Apply(parse(t, stored)); !bytes.Equal(got, parse(t, c.want)) || fits != c.fits {
			t.Errorf("%s: got %s, %v", c.description, bsonjson.Legacy.AppendDocument(nil, got), fits)
		}
	}
}

func TestInvalidDeltas(t *testing.T) {
	for description, want := range map[string]string{
		`{movedFields: []}`:                 "unknown",
		`{updatedFields: []}`:               "not a valid",
		`{removedFields: [1]}`:              "not a string",
		`{removedFields: ["a\u0000"]}`:      "null character",
		`{truncatedArrays: [{field: "a"}]}`: "newSize",
	} {
		if _, err := ParseDelta(Of(parse(t, description))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", description, err, want)
		}
	}
}

func TestIdentity(t *testing.T) {
	identity := func(text string) string { return string(AppendIdentity(nil, Of(parse(t, text)).Value)) }
	one := identity(`{a: [1]}`)
	for text, same := range map[string]bool{
		`{a: [1.0]}`: true, `{a: [NumberLong(1)]}`: true, `{a: [1.5]}`: false, `{a: {"0": 1}}`: false, `{b: [1]}`: false, `{a: ["1"]}`: false,
	} {
		if (identity(text) == one) != same {
			t.Errorf("%s: want %v", text, same)
		}
	}
}

// FuzzDelta checks that no bytes make the sink panic, or send a document with a broken structure.
func FuzzDelta(f *testing.F) {
	f.Add(parse(f, `{updatedFields: {"a.1.b": "x"}, removedFields: ["c"], truncatedArrays: [{field: "a", newSize: 1}]}`))
	f.Add([]byte{12, 0, 0, 0, 2, 'a', 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		raw, err := new(Encoder).Append(nil, plugin.Value{Data: data})
		if err != nil {
			return
		}
		AppendIdentity(nil, Of(raw).Value)
		if d, err := ParseDelta(Of(raw)); err == nil {
			if changed, _ := d.Apply(raw); Validate(changed) == errMalformed { //nolint:errorlint // it is not wrapped
				t.Errorf("got %x", changed)
			}
		}
	})
}
