package avro

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	twmb "github.com/twmb/avro"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// q lets the tests write JSON with single quotes.
func q(s string) string { return strings.ReplaceAll(s, "'", `"`) }

func record(fields string) string { return q(`{'type':'record','name':'R','fields':[` + fields + `]}`) }

func mustParse(t *testing.T, text string, refs ...schemaformat.Source) *Schema {
	t.Helper()
	s, err := Parse(q(text), refs, false)
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	return s
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %.300v, want one with %q", err, want)
	}
}

func TestTextIsJavas(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		` {'type' : 'int'} // comment`:                                `'int'`,
		`{'p':[1e7,1.50,-0,'/*\u001f\n'],/* a */'type':'int','p2':1}`: `{'type':'int','p':[1.0E7,1.5,0,'/*\u001F\n'],'p2':1}`,
		`{'aliases':['a.Old','b.Old'],'x':1,'fields':[{'z':1,'order':'IGNORE','default':'NaN','type':'double','name':'f'},` +
			`{'name':'e','type':{'type':'enum','name':'E','namespace':'a','symbols':['S']}},{'name':'g','type':['a.E','a.R']}],` +
			`'name':'a.R','type':'record'}`: `{'type':'record','name':'R','namespace':'a','fields':[` +
			`{'name':'f','type':'double','default':'NaN','order':'ignore','z':1},` +
			`{'name':'e','type':{'type':'enum','name':'E','symbols':['S']}},{'name':'g','type':['E','R']}],'x':1,'aliases':['Old','b.Old']}`,
	} {
		if got := mustParse(t, text).Text(); got != q(want) || mustParse(t, got).Text() != got {
			t.Errorf("got  %s\nwant %s", got, q(want))
		}
	}
}

func TestNormalizedSortsProperties(t *testing.T) {
	t.Parallel()
	a := mustParse(t, record(`{'name':'f','type':{'type':'int','b':1,'a':2},'aliases':['y','x'],'default':1}`))
	want := record(`{'name':'f','type':{'type':'int','a':2,'b':1},'default':1,'aliases':['x','y']}`)
	if a.Text() == want || a.Normalized() != want {
		t.Errorf("got %s, want %s", a.Normalized(), want)
	}
}

func TestReferences(t *testing.T) {
	t.Parallel()
	id := `{'type':'fixed','name':'ID','namespace':'a','size':2}`
	refs := []schemaformat.Source{{Name: "a.ID", Text: q(id)}, {Name: "again", Text: q(`['null',` + id + `]`)}}
	s, spelled := mustParse(t, record(`{'name':'f','type':'a.ID'}`), refs...), mustParse(t, record(`{'name':'f','type':`+id+`}`))
	if s.Text() != record(`{'name':'f','type':'a.ID'}`) || s.Identity() != spelled.Identity() || s.Render("resolved") != spelled.Text() {
		t.Errorf("text %s, identity %s", s.Text(), s.Identity())
	}
	_, err := Parse(`"int"`, []schemaformat.Source{{Name: "x", Text: `"y"`}}, false)
	wantError(t, err, `reference "x": unknown type "y"`)
	_, err = Parse(`"int"`, make([]schemaformat.Source, schemaformat.MaxReferences+1), false)
	wantError(t, err, "1001 references")
}

func TestInvalidSchemas(t *testing.T) {
	t.Parallel()
	long := `{'type':'fixed','size':1,'name':'F','namespace':'` + strings.Repeat("n", 100_000) + `','aliases':[` + strings.Repeat(`'a',`, 200)
	for _, c := range []struct {
		text, want string
		lenient    bool // accepts it
	}{
		{``, "ends too early", false},
		{`{]`, "invalid JSON", false},
		{`'int' 1`, "more text", false},
		{`7`, "7 is not a type", false},
		{`{}`, `needs a "type"`, false},
		{`{'type':'map'}`, `no "values"`, false},
		{`{'type':'enum'}`, `no "name"`, false},
		{`{'type':'enum','name':'int'}`, "primitive", false},
		{`{'type':'enum','name':'E'}`, `"symbols"`, false},
		{`{'type':'enum','name':'E','symbols':['A','A']}`, "distinct", false},
		{`{'type':'enum','name':'E','symbols':['A'],'default':'B'}`, "not one of its symbols", false},
		{`{'type':'enum','name':'E','symbols':['1']}`, "invalid enum symbol", true},
		{`{'type':'fixed','name':'F','size':-1}`, `"size"`, false},
		{`{'type':'fixed','name':'my-db.F','size':1}`, `"my-db.F"`, true},
		{`{'type':'fixed','name':'F','size':1,'aliases':[1]}`, "array of strings", false},
		{`{'type':'record','name':'R'}`, `"fields"`, false},
		{`['int','int']`, "int twice", false},
		{`[['int']]`, "contain a union", false},
		{`[{'type':'fixed','name':'F','size':1},{'type':'fixed','name':'F','size':2}]`, "defined twice", false},
		{record(`1`), `field 1 of record R has no "name"`, false},
		{record(`{'name':'f'}`), `field "f": it has no "type"`, false},
		{record(`{'name':'f','type':'X'}`), `field "f": unknown type "X"`, false},
		{record(`{'name':'f','type':'int'},{'name':'f','type':'int'}`), "two fields", false},
		{record(`{'name':'f','type':'int','order':'up'}`), `"order"`, false},
		{record(`{'name':'f','type':['null',{'type':'R'}]}`), "in place of the object", true},
		{record(`{'name':'a-b','type':'int'}`), `invalid field name "a-b"`, true},
		{record(`{'name':'f','type':'int','default':null}`), `field "f": invalid default`, true},
		{record(`{'name':'f','type':'R','default':{}}`), "contains itself", true},
		{strings.Repeat(" ", 10<<20), "more than the limit", false},
		{strings.Repeat("[", 100_000), "deeper than the limit", false},
		{strings.Repeat(`{'type':'array','items':`, 101) + `'int'` + strings.Repeat("}", 101), "deeper than the limit", false},
		{long + `'a']}`, "shorter namespaces", false},
	} {
		_, err := Format().Parse(q(c.text), nil, false)
		wantError(t, err, c.want)
		if _, err := Parse(q(c.text), nil, true); (err == nil) != c.lenient {
			t.Errorf("%.100s, lenient: %v", c.text, err)
		}
	}
}

func TestReads(t *testing.T) {
	t.Parallel()
	f := func(typ string) string { return record(`{'name':'f','type':` + typ + `}`) }
	value := func(fields string) string {
		return f(`['null',{'type':'record','name':'V','fields':[` + fields + `]}]`)
	}
	for _, c := range []struct {
		reader, writer string
		want           []string
	}{
		{f(`'double'`), f(`['int','long']`), nil},
		{f(`['null','R']`), f(`['null','R']`), nil},
		{record(`{'name':'g','type':'bytes','aliases':['f']},{'name':'h','type':'int','default':1}`), f(`'string'`), nil},
		{f(`'int'`), f(`'long'`), []string{"TYPE_MISMATCH /fields/0/type field 'f'"}},
		{f(`['null','int']`), record(``), []string{"READER_FIELD_MISSING_DEFAULT_VALUE /fields/0 field 'f'"}},
		{value(`{'name':'c','type':'int'}`), value(``), []string{
			"MISSING_UNION_BRANCH /fields/0/type/1 field 'f'", "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0/type/1/fields/0 field 'f.c'",
		}},
		{`{'type':'fixed','name':'A','size':1}`, `{'type':'fixed','name':'B','size':2}`, []string{
			"NAME_MISMATCH /name", "FIXED_SIZE_MISMATCH",
		}},
		{`{'type':'enum','name':'E','symbols':['A']}`, `{'type':'enum','name':'E','symbols':['B']}`, []string{"MISSING_ENUM_SYMBOLS"}},
		{record(`{'name':'f','type':'int','aliases':['f']}`), f(`'int'`), []string{"AMBIGUOUS_FIELD_ALIAS"}},
		{`{'type':'bytes','logicalType':'decimal','scale':1}`, `{'type':'bytes','logicalType':'decimal'}`, []string{"LOGICAL_TYPE_CHANGED"}},
	} {
		got := mustParse(t, c.reader).Reads(mustParse(t, c.writer), schemaformat.Options{})
		if !slices.EqualFunc(got, c.want, func(d schemaformat.Difference, want string) bool {
			return strings.HasPrefix(d.Rule+" "+d.Path+" "+d.Message, want) && d.Warning == (d.Rule == "LOGICAL_TYPE_CHANGED")
		}) {
			t.Errorf("%s reads %s: got %v, want %v", c.reader, c.writer, got, c.want)
		}
	}
}

// doubling returns a schema of n records whose values have 2^n leaves.
func doubling(n int, leaf string) string {
	text := `{'type':'record','name':'T0','fields':[{'name':'a','type':'` + leaf + `'}]}`
	for i := 1; i < n; i++ {
		text = fmt.Sprintf(`{'type':'record','name':'T%d','fields':[{'name':'a','type':%s},{'name':'b','type':'T%d'}]}`, i, text, i-1)
	}
	return text
}

func TestReadsReportsASharedTypeOnce(t *testing.T) {
	t.Parallel()
	if got := mustParse(t, doubling(60, "int")).Reads(mustParse(t, doubling(60, "long")), schemaformat.Options{}); len(got) != 1 {
		t.Errorf("got %d differences, want 1", len(got))
	}
}

func TestReadsGivesUpOnCyclesThatNeverMeet(t *testing.T) {
	t.Parallel()
	ring := func(n int) *Schema {
		text := `'T0'`
		for i := n - 1; i >= 0; i-- {
			text = fmt.Sprintf(`{'type':'record','name':'T%d','fields':[{'name':'a','type':%s}]}`, i, text)
		}
		return mustParse(t, text)
	}
	if got := ring(97).Reads(ring(89), schemaformat.Options{}); len(got) != 1 || got[0].Rule != "SCHEMA_TOO_COMPLEX" {
		t.Errorf("got %.300v", got)
	}
}

func TestJSONBothWays(t *testing.T) {
	t.Parallel()
	const decimal = `{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}`
	for _, c := range []struct{ typ, in, out string }{
		{`'boolean'`, `true`, ``},
		{`'long'`, `-9223372036854775808`, ``},
		{`{'type':'array','items':'float'}`, `[0.1,'NaN','-Infinity',1e+30]`, ``},
		{`{'type':'map','values':'double'}`, `{'b':1.5,'a':0}`, ``},
		{`'bytes'`, `'a\u0000\u0080ÿ'`, ``},
		{`{'type':'enum','name':'E','symbols':['A','B']}`, `'B'`, ``},
		{decimal, `-1.28`, ``},
		{decimal, `'1.5'`, `1.50`},
		{`{'type':'fixed','name':'F','size':4,'logicalType':'decimal','precision':5,'scale':1}`, `-0.1`, ``},
		{`{'type':'int','logicalType':'date'}`, `'1969-12-31'`, `-1`},
		{`{'type':'long','logicalType':'timestamp-micros'}`, `'1970-01-01T00:00:01Z'`, `1000000`},
		{`['null','string']`, `{'string':'é'}`, `'é'`},
		{`['string','null']`, `null`, ``},
		{`['null','R']`, `{'f':{'R':{}}}`, `{'f':{'f':null}}`},
		{`['int','long','null']`, `{'long':1}`, ``},
		{`['int','string']`, `'x'`, `{'string':'x'}`},
		{`{'type':'record','name':'D','fields':[{'name':'d','type':` + decimal + `,'default':'1'}]}`, `{}`, `{'d':0.49}`},
	} {
		s := mustParse(t, record(`{'name':'f','type':`+c.typ+`}`))
		payload, err := s.FromJSON(nil, []byte(q(`{'f':`+c.in+`}`)))
		if err != nil {
			t.Fatalf("%s: %v", c.in, err)
		}
		if c.out == "" {
			c.out = c.in
		}
		if got, err := s.ToJSON([]byte("x"), payload); err != nil || string(got) != q(`x{'f':`+c.out+`}`) {
			t.Errorf("%s: got %s, %v; want %s", c.in, got, err, c.out)
		}
		var v any
		if rest, err := twmb.MustParse(s.Text()).Decode(payload, &v); err != nil || len(rest) > 0 {
			t.Errorf("%s: twmb/avro leaves %d bytes: %v", c.in, len(rest), err)
		}
		d := NewDecoder(payload)
		if d.Skip(s.Root()); d.End() != nil {
			t.Errorf("%s: Skip: %v", c.in, d.End())
		}
		for n := range payload {
			if _, err := s.ToJSON(nil, payload[:n]); err == nil {
				t.Errorf("%s: %d bytes of it were accepted", c.in, n)
			}
		}
	}
}

func TestBareBytesHaveNoLength(t *testing.T) {
	t.Parallel()
	s := mustParse(t, `'bytes'`)
	payload, _ := s.FromJSON([]byte("x"), []byte(`"ab"`))
	if text, _ := s.ToJSON(nil, []byte("ab")); string(payload) != "xab" || string(text) != `"ab"` {
		t.Errorf("got %q and %s", payload, text)
	}
}

func TestBadJSONValues(t *testing.T) {
	t.Parallel()
	const decimal = `{'type':'bytes','logicalType':'decimal','precision':3,'scale':1}`
	for _, c := range [][3]string{
		{record(`{'name':'f','type':['null','int']}`), `{'f':3000000000}`, `field "f": 3000000000 does not fit the type int`},
		{record(`{'name':'f','type':'int'}`), `{}`, `field "f": it is missing`},
		{record(``), `{'g':1}`, `field "g": record R has no such field`},
		{record(``), `[]`, "an array does not fit"},
		{record(`{'name':'f','type':['null','R']}`), strings.Repeat(`{'f':`, 101) + "null" + strings.Repeat("}", 101), "deeper"},
		{`['int','long']`, `'x'`, "does not fit the type [int, long]"},
		{`'bytes'`, `'€'`, "not a byte"},
		{`{'type':'fixed','name':'F','size':2}`, `'a'`, "has 1 bytes"},
		{decimal, `1.25`, "after the decimal point"},
		{decimal, `100`, "3 digits"},
	} {
		_, err := mustParse(t, c[0]).FromJSON(nil, []byte(q(c[1])))
		wantError(t, err, c[2])
	}
}

func TestBadPayloads(t *testing.T) {
	t.Parallel()
	huge := binary.AppendVarint(nil, 1<<40)
	for _, c := range []struct {
		schema  string
		payload []byte
		want    string
	}{
		{record(`{'name':'f','type':'string'}`), huge, `field "f": a value has the length 1099511627776, but only 0 bytes`},
		{`{'type':'array','items':'null'}`, huge, "more than the record can hold"},
		{doubling(60, "null"), nil, "more than the record can hold"},
		{record(`{'name':'f','type':'R'}`), nil, "deeper"},
		{`'int'`, huge, "out of range"},
		{`'long'`, bytes.Repeat([]byte{0xff}, 11), "64 bits"},
		{`'boolean'`, []byte{2}, "not a boolean"},
		{`['null','int']`, []byte{4}, "index 2"},
		{`'int'`, []byte{0, 0}, "1 bytes follow"},
	} {
		_, err := mustParse(t, c.schema).ToJSON(nil, c.payload)
		wantError(t, err, c.want)
	}
}
