package mysqljson

import (
	"encoding/hex"
	"regexp"
	"testing"
)

func TestReplacements(t *testing.T) {
	path := regexp.MustCompile(`_utf8mb4 x'(\w*)'`)
	for _, c := range []struct{ text, listing, want string }{
		{`{"a": 1, "b": [1.5, 2.0, "1.50", -7, null]}`, "", ""},
		{`14.233515732207815`, "", ",$,14.233515732207815e0"},
		{`{"a\"": [0, {"b" : 1.50}], "c": 1e300}`, "", `,$."a\""[1]."b",1.50,$."c",1e300`},
		{`[18446744073709551616, 0.00000000000000012345678901234567]`, "", ",$[0],18446744073709551616,$[1],0.00000000000000012345678901234567e0"},
		{`{"a": 1.50, "a": 2}`, "", ""},
		{
			`[1.25, "2026-01-02", "-10:00:00.000000"]`, `["2:DECIMAL", "3:DATE", "4:TIME"]`,
			",$[0],CAST(1.25 AS DECIMAL(3,2)),$[1],CAST('2026-01-02' AS DATE),$[2],CAST('-10:00:00.000000' AS TIME(6))",
		},
		{`["2026-01-02", "2026-01-02"]`, `["3:DATE", "4:DATE", "0:DATE"]`, ",$[1],CAST('2026-01-02' AS DATE)"},
		{`{"a": [1.5, {"b": 1.5}], "c": null, "d": 1.5}`, `["4:DECIMAL", "6:DECIMAL"]`, `,$."a"[0],CAST(1.5 AS DECIMAL(2,1)),$."a"[1]."b",CAST(1.5 AS DECIMAL(2,1))`},
		{`[7, 5000000000, 7]`, `["2:UNSIGNED INTEGER", "3:INTEGER"]`, ",$[0],CAST(7 AS UNSIGNED),$[1],CAST(5000000000 AS SIGNED)"},
		{`"base64:type15:YQ=="`, `["1:BLOB"]`, ""},
		{`["1') or ('1"]`, `["2:DATE"]`, ""},
	} {
		text := []byte(c.text)
		got := path.ReplaceAllStringFunc(Replacements(text, Locate(text, []byte(c.listing))), func(literal string) string {
			plain, _ := hex.DecodeString(path.FindStringSubmatch(literal)[1])
			return string(plain)
		})
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.text, got, c.want)
		}
	}
}
