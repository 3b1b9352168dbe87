package document

import (
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsondelta"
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
		if d, err := bsondelta.Parse(raw); err == nil {
			if changed, _ := d.Apply(raw); Validate(changed) == errMalformed { //nolint:errorlint // it is not wrapped
				t.Errorf("got %x", changed)
			}
		}
	})
}
