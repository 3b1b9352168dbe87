package connect

import (
	"fmt"
	"strings"
	"testing"
)

func TestConnectorFiles(t *testing.T) {
	t.Parallel()
	const keys = `"connector.class": "C", "url": "a://b/*c*/#d\",}"`
	const flat = `{"name": "n", ` + keys + `}`
	for _, c := range []struct{ text, warning, err string }{
		{text: flat},
		{text: "\uFEFF\r\n" + flat + "\r\n"},
		{text: `{"name": "n", "config": {` + keys + `}, "tasks": [], "type": "source"}`},
		{text: "// it's \"new\n# too\n/* and\nmore */" + flat + " // the end"},
		{text: "```json\n" + flat + "\n```\n"},
		{text: "{\"name\": \"n\", // why\n" + keys + ", # last\n}"},
		{text: "# {\n[section]\nname=n\nconnector.class=C\nurl=a://b/*c*/#d\",}\n"},
		{text: flat + "\n\n" + flat, warning: "from line 3 on is ignored"},
		{text: `{"name": "n", "topics": "t", "config": {` + keys + `}}`, warning: "topics is ignored"},
		{text: "{\"name\": \"n\", \"x\": \"\xe9\", " + keys + "}", warning: "not UTF-8"},
		{text: "/*\n*/{\n\"name\": \"n\"\n" + keys + "}", err: "f:4: invalid JSON"},
		{text: flat[:len(flat)-1], err: "ends before its last }"},
		{text: "[" + flat + "]", err: "its own file"},
		{text: "\ncurl -d '\n" + flat + "'", err: "f:2: the file contains JSON"},
		{text: "{\x00\"\x00", err: "UTF-16"},
		{text: `{"name": "n", "topics": ["a"]}`, err: "topics: want text"},
		{text: `{` + keys + `}`, err: "names no connector"},
		{text: "", err: "names no connector"},
		{text: `{"name": "n"}`, err: "has no connector.class"},
	} {
		f, err := parseConnector("f", []byte(c.text))
		if c.err != "" || err != nil {
			if c.err == "" || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Errorf("%q: %v, want %q", c.text, err, c.err)
			}
			continue
		}
		warnings := strings.Join(f.warnings, "\n")
		warned := strings.Contains(warnings, c.warning) && (warnings == "") == (c.warning == "")
		if f.name != "n" || f.values["url"] != `a://b/*c*/#d",}` || !warned {
			t.Errorf("%q: %+v", c.text, f)
		}
	}
}
