package jsonschema

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// q lets a test write JSON with single quotes.
func q(s string) string { return strings.ReplaceAll(s, "'", `"`) }

func parse(t *testing.T, text string, refs ...schemaformat.Source) *Schema {
	t.Helper()
	s, err := Parse(q(text), refs, false)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func TestPrint(t *testing.T) {
	t.Parallel()
	s := parse(t, `{ 'type': 'object', 'title': 'Order', 'description': '<é>\n\u001f', 'properties': {'b': {'maximum': 1.50}, 'a': true} }`)
	if want := q(`{'type':'object','title':'Order','description':'<é>\n\u001F','properties':{'b':{'maximum':1.50},'a':true}}`); s.Text() != want {
		t.Errorf("text %s", s.Text())
	}
	if want := q(`{'description':'<é>\n\u001F','properties':{'a':true,'b':{'maximum':1.50}},'title':'Order','type':'object'}`); s.Normalized() != want {
		t.Errorf("normalized %s", s.Normalized())
	}
	if s.Name() != "Order" {
		t.Errorf("name %s", s.Name())
	}
}

func TestInvalidSchemas(t *testing.T) {
	t.Parallel()
	doubling := `{'$ref':'#/definitions/0','definitions':{`
	for i := range 40 {
		doubling += fmt.Sprintf(`'%d':{'allOf':[{'$ref':'#/definitions/%d'},{'$ref':'#/definitions/%[2]d'}]},`, i, i+1)
	}
	for text, want := range map[string]string{
		``:                           "not JSON",
		`{'type':`:                   "not JSON",
		`{'type'}`:                   "not JSON",
		`{'type':}`:                  "not JSON",
		`{} {}`:                      "text follows",
		`'string'`:                   "an object or a boolean",
		`{'type':'record'}`:          "/type",
		`{'pattern':'('}`:            "missing closing",
		`{'pattern':'^(?=a'}`:        "missing closing",
		`{'pattern':'(?<=a'}`:        "missing closing",
		`{'maximum':1e999999}`:       "digits",
		`{'$ref':'#/definitions/x'}`: "#/definitions/x",
		`{'$ref':'#'}`:               "leads back to itself",
		`{'$ref':'other.json'}`:      `"other.json" is not among the references`,
		doubling + `'40':{}}}`:       "subschemas to one value",

		`{'properties':{'a':{'anyOf':[{'$ref':'#/properties/a'}]}}}`: "leads back to itself",
		strings.Repeat(`{'not':`, 5000):                              "levels deep",
		`{'title':'` + strings.Repeat("x", 10<<20) + `'}`:            "the limit is",
		`{'anyOf':[` + strings.Repeat(`{},`, 30_000) + `{}]}`:        "more than 20000 subschemas",
	} {
		_, err := Format().Parse(q(text), nil, false)
		wantError(t, err, want)
	}
	_, err := Parse(`{}`, []schemaformat.Source{{Name: "a", Text: "{"}}, false)
	wantError(t, err, `reference "a"`)
}

func TestNothingIsFetched(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("fetched %s", r.URL) }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "s.json")
	if err := os.WriteFile(file, []byte(`{}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{server.URL + "/s.json", "file://" + file, file} {
		_, err := Parse(fmt.Sprintf(`{"$ref":%q}`, address), nil, false)
		wantError(t, err, "never fetched")
		parse(t, fmt.Sprintf(`{"$schema":%q}`, address))
	}
}

func TestReferences(t *testing.T) {
	t.Parallel()
	money := schemaformat.Source{Name: "types/money.json", Text: q(`{'$id':'https://example.com/m','definitions':{'cents':{'type':'integer'}}}`)}
	for _, id := range []string{"", "https://example.com/a/order.json", "urn:example:order"} {
		for _, name := range []string{"line.json", "https://example.com/line.json", "com.example.Line", "../a line"} {
			line := schemaformat.Source{Name: name, Text: q(`{'properties':{'price':{'$ref':'types/money.json#/definitions/cents'}}}`)}
			s := parse(t, fmt.Sprintf(`{'$id':'%s','items':{'$ref':'%s'}}`, id, name), money, line)
			wantError(t, s.Validate([]byte(`[{"price":1}]`)), "")
			wantError(t, s.Validate([]byte(`[{"price":"1"}]`)), "/0/price")
		}
	}
	for _, ref := range []string{"https://example.com/m", "./types/money.json"} {
		wantError(t, parse(t, `{'$ref':'`+ref+`#/definitions/cents'}`, money).Validate([]byte(`1.5`)), "want integer")
	}
	_, err := Parse(`{"$ref":"a"}`, []schemaformat.Source{{Name: "a", Text: `{"$ref":"b"}`}, {Name: "b", Text: `{"$ref":"a"}`}}, false)
	wantError(t, err, "leads back to itself")
}

func TestValidate(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{`{'required':['id']}`, `{}`, "missing property 'id'"},
		{`{'properties':{'next':{'$ref':'#'},'n':{'type':'integer'}}}`, `{'next':{'next':{'n':'x'}}}`, "/next/next/n"},
		{`{'prefixItems':[false]}`, `[1]`, ""},
		{`{'$schema':'https://json-schema.org/draft/2020-12/schema','prefixItems':[false]}`, `[1]`, "/0"},
		{`{'$schema':'http://json-schema.org/draft-04/schema#','minimum':1,'exclusiveMinimum':true}`, `1`, "exclusiveMinimum"},
		{`{'pattern':'^(?=.*[0-9)])(?!x)\\u0061'}`, `'a1'`, ""},
		{`{'pattern':'^(?=.*[0-9)])(?!x).'}`, `'x1'`, "pattern"},
		{`{'pattern':'^(?=.*[0-9)])(?!x).'}`, `'ab'`, "pattern"},
		{`{'pattern':'(a)\\1(?<!b)'}`, `'aa'`, ""},
		{`{'pattern':'(a)\\1'}`, `'ab'`, "pattern"},
		{`{'pattern':'(?<=a)b$'}`, `'cb'`, "pattern"},
		{`{'pattern':'(?<=a)b$'}`, `'ab\n'`, "pattern"},
		{`{'pattern':'a(?!b)'}`, `'ab'`, "pattern"},
		{`{'pattern':'^\\s[\\s-a]{2}[^\\S]$'}`, `'\u00a0\u000b-\ufeff'`, ""},
		{`{'pattern':'^\\S+$'}`, `'a\u00a0b'`, "pattern"},
		{`{'pattern':'^[a-z.-\\s]+$'}`, `'a-b. c'`, ""},
		{`{'pattern':'^[a-z.-\\s]+$'}`, `'a/b'`, "pattern"},
		{`{'pattern':'^a-\\s-$'}`, `'a- -'`, ""},
		{`{'pattern':'^.$'}`, `'\r'`, "pattern"},
		{`{'pattern':'^[\\].]$'}`, `'a'`, "pattern"},
		{`{'pattern':'^\\u{e9}\\uD83D\\uDE00\\u0041[^]$'}`, `'é😀A\n'`, ""},
		{`{'pattern':'^a{1001}'}`, `'a'`, "pattern"},
		{`{'pattern':'^(?=a)a|b'}`, `'b'`, ""},
		{`{'patternProperties':{'(?<!x)a':false}}`, `{'xa':1}`, ""},
		{`{'patternProperties':{'(?<!x)a':false}}`, `{'ya':1}`, "/ya"},
		{`{'items':{'$ref':'#'},'format':'date'}`, `['x']`, "not valid date"},
		{`{}`, `{`, "not JSON"},
		{`{}`, `1 2`, "text follows"},
		{`{}`, `{'a':[1e999999]}`, "digits"},
		{`{}`, strings.Repeat("[", 600) + strings.Repeat("]", 600), "levels deep"},
	} {
		_, err := parse(t, c[0]).FromJSON(nil, []byte(q(c[1])))
		wantError(t, err, c[2])
	}
}

func TestValidationIsBounded(t *testing.T) {
	t.Parallel()
	const branch = `{'type':'array','items':{'$ref':'#'}}`
	deep := []byte(strings.Repeat("[", 60) + strings.Repeat("]", 60))
	s := parse(t, `{'allOf':[`+branch+`,`+branch+`]}`)
	wantError(t, s.Validate(deep), "too many steps")
	wantError(t, s.Validate([]byte(`[[[]]]`)), "")

	decode, err := parse(t, `{'anyOf':[{'allOf':[`+branch+`,`+branch+`]},{'type':'string'}]}`).Decoder(ConnectOptions{})
	wantError(t, err, "")
	_, err = decode(deep)
	wantError(t, err, "too many steps")

	// anyOf stops at its first match, so a limit on the worst case would refuse this record.
	wantError(t, parse(t, `{'anyOf':[`+branch+`,`+branch+`]}`).Validate(deep), "")
}

func TestBacktrackingIsBounded(t *testing.T) {
	t.Parallel()
	s := parse(t, `{'not':{'pattern':'^(a+)+\\1$'}}`)
	wantError(t, s.withValidator(nil, func(c *validator) error {
		c.patternTime = time.Millisecond
		return c.validate(s.root, strings.Repeat("a", 60)+"b")
	}), "simplify the pattern")
	wantError(t, s.Validate([]byte(`"ab"`)), "")
}

func TestStoredSchemaThatIsInvalid(t *testing.T) {
	t.Parallel()
	s, err := Parse(`{"required":true}`, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.ToJSON([]byte("x"), []byte("{ }")); string(got) != "x{}" || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	_, err = s.ToJSON(nil, []byte("{"))
	wantError(t, err, "not JSON")
	wantError(t, s.Validate([]byte(`{}`)), "/required")
	if d := parse(t, `{}`).Reads(s, schemaformat.Options{}); len(d) != 1 || d[0].Rule != "SCHEMA_INVALID" {
		t.Errorf("got %v", d)
	}
}

func TestListOfTypesInASchemaWithReferences(t *testing.T) {
	t.Parallel()
	decode, err := parse(t, `{'$ref':'#/definitions/a','definitions':{'a':{'type':['integer','string']}}}`).Decoder(ConnectOptions{})
	wantError(t, err, "")
	for _, payload := range []string{`1`, `"a"`} {
		_, err := decode([]byte(payload))
		wantError(t, err, "")
	}
}
