package datafile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"testing"
	"testing/iotest"
)

// collect returns the rows with a space between them, up to the error.
func collect(rows iter.Seq2[Row, error]) (string, error) {
	var out []string
	for row, err := range rows {
		if err != nil {
			return strings.Join(out, " "), fmt.Errorf("%s: %w", row.Place, err)
		}
		out = append(out, string(row.JSON))
	}
	return strings.Join(out, " "), nil
}

func readCSV(t *testing.T, text string, o Options) (string, error) {
	t.Helper()
	table, err := ScanCSV(t.Context(), strings.NewReader(text), o)
	if err != nil {
		return "", err
	}
	return collect(table.Rows(iotest.OneByteReader(strings.NewReader(text))))
}

func utf16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

func TestASavedFileGivesTheCleanFilesRows(t *testing.T) {
	const want = `{"id":1,"name":"Ann","total":1234.50} {"id":2,"name":null,"total":-0.5}`
	const clean = "id,name,total\n1,Ann,1234.50\n2,,-0.5\n"
	for text, o := range map[string]Options{
		clean:                                   {},
		"\uFEFF" + clean:                        {},
		utf16(clean):                            {},
		strings.TrimSpace(clean):                {},
		strings.ReplaceAll(clean, "\n", "\r\n"): {},
		strings.ReplaceAll(clean, "\n", ",,\n"): {},
		strings.ReplaceAll(clean, ",", "\t"):    {},
		strings.ReplaceAll(clean, ",", " , "):   {},
		strings.ReplaceAll(clean, ",", ":"):     {Separator: ':'},
		"Sales; \"May\n\n" + clean:              {HeaderLine: 3},

		"sep=;\n" + strings.ReplaceAll(clean, ",", ";"):                             {},
		"\n,,\nid,name,total\n\n1,Ann,1234.50\n, ,\n2,,-.5\n,,\n":                   {},
		"id,name,total\n1,Ann,1234.50\n\uFEFFid,name,total\n2,,-0.5\n":              {},
		"id;name;total\n1;Ann;1.234,50\n2;;-0,5\n":                                  {},
		"id,name,total\n1,Ann,1234.50\n2,,\u22120.5\n":                              {},
		"id,name,total\n1,Ann,1234.50\n2,,(0.5)\n":                                  {DecimalMark: '.'},
		"id;name;total\n1;Ann;1234,50\n2;;0,5-\n":                                   {},
		"id;name;total\n1;Ann;1 234,50\n2;;-0,5\n":                                  {},
		"id,name,total\n1,Ann,\"1,234.50\"\n2,,-0.5\n":                              {DecimalMark: '.'},
		"id,name,total\n1,Ann,\"1234,50\"\n2,,\"-0,5\"\n":                           {DecimalMark: ','},
		"\"id\",\"name\",\"total\"\n\"1\",\"Ann\",\"1234.50\"\n\"2\",\"\",\"-0.5\"": {},
	} {
		if got, err := readCSV(t, text, o); strings.Replace(got, "Ann ", "Ann", 1) != want || err != nil {
			t.Errorf("%q: got %s, %v", text, got, err)
		}
	}
}

func TestAColumnHasOneType(t *testing.T) {
	for cells, want := range map[string]string{
		`1|1.50|-3e-07|1.0E10|12345678901234567890123`: `1|1.50|-3e-07|1.0E10|12345678901234567890123`,

		`1|2|007`:              `"1"|"2"|"007"`,
		`+4930123|4930124`:     `"+4930123"|"4930124"`,
		`612 345 678|1`:        `"612 345 678"|"1"`,
		`12E3|1`:               `"12E3"|"1"`,
		`1.|1`:                 `"1."|"1"`,
		`1.5|1.2.3`:            `"1.5"|"1.2.3"`,
		`1|many|2`:             `"1"|"many"|"2"`,
		`1.5|"1,5"`:            `"1.5"|"1,5"`,
		`1|true`:               `"1"|"true"`,
		`TRUE|false|NULL`:      `true|false|null`,
		`1||""|NA| 2 `:         `1|null|null|null|2`,
		`DE||""|NA| a `:        `"DE"|null|""|"NA"|" a "`,
		`2026-05-17|""|\N`:     `"2026-05-17"|null|null`,
		"\"a\n\"\"b\"|\"\"|\\": `"a\n\"b"|""|"\\"`,
	} {
		text := "k,v\n\"x\ny\"," + strings.ReplaceAll(cells, "|", "\n\n\"x\ny\",")
		want = `{"k":"x\ny","v":` + strings.ReplaceAll(want, "|", `} {"k":"x\ny","v":`) + "}"
		if got, err := readCSV(t, text, Options{}); got != want || err != nil {
			t.Errorf("%s: got %s, %v", cells, got, err)
		}
	}
}

func TestHeadersAndOptions(t *testing.T) {
	for _, c := range []struct {
		text string
		o    Options
		want string
	}{
		{"", Options{}, ""},
		{"a,b\n", Options{}, ""},
		{"a\na\n\n\"\"\n", Options{}, `{"a":"a"} {"a":""}`},
		{"a,a,a_2\n1,2,3", Options{}, `{"a":1,"a_3":2,"a_2":3}`},
		{",a,b\n0,1,2", Options{}, `{"column1":0,"a":1,"b":2}`},
		{"a,b,\n1,2\n3,4,,", Options{}, `{"a":1,"b":2} {"a":3,"b":4}`},
		{"\"a;b\",c\n1,2", Options{}, `{"a;b":1,"c":2}`},
		{"land,2020\nDE,1", Options{HeaderLine: 1}, `{"land":"DE","2020":1}`},
		{"zip,n\n80331,1.234", Options{TextFields: []string{"zip"}}, `{"zip":"80331","n":1.234}`},
		{"a;n\n1;1.234", Options{DecimalMark: ','}, `{"a":1,"n":1234}`},
	} {
		if got, err := readCSV(t, c.text, c.o); got != c.want || err != nil {
			t.Errorf("%q: got %s, %v", c.text, got, err)
		}
	}
}

func TestAFaultOfCSVNamesItsLineAndRemedy(t *testing.T) {
	for _, c := range []struct {
		text         string
		o            Options
		line, remedy string
	}{
		{"Sales\nid,n\n1,2", Options{}, "line 2", "--header-line"},
		{"Sales,,\nid,n,m\n1,2,3", Options{}, "line 1", "--header-line"},
		{"Sales, May\nid,n\n1,2\n3,4", Options{}, "line 2", "--header-line"},
		{"1,Ann\n2,Bo", Options{}, "line 1", "add a header"},
		{"id,n\n1,2", Options{HeaderLine: 5}, "line 3", "--header-line 5"},
		{"id,n\n1,2\n3,4\nTotal,6", Options{}, "line 4", "--text-field 'id'"},
		{"\n\nid,n\n\"a\nb\",2\n3\n", Options{}, "line 6", "has 1 cells"},
		{"id;n, EUR\n1;2", Options{}, "line 1", "--separator"},
		{"id,n\n1,2\n2,\"1,5\"", Options{}, "line 3", "use --decimal-mark , if"},
		{"id,n\n1,\"1,234.5\"", Options{}, "line 2", "use --decimal-mark . if"},
		{"id,n\n1,1.5\n2,(2.5)", Options{}, "line 3", "use --decimal-mark . if"},
		{"id,n\n1,1\n2,2-", Options{}, "line 3", "--text-field 'n'"},
		{"id;n\n1;1.234", Options{}, "line 2", "--decimal-mark . or"},
		{"id;n\n1;1,234", Options{}, "line 2", "--decimal-mark . or"},
		{"id;n\n1;1.5", Options{DecimalMark: ','}, "line 2", "--text-field 'n'"},
		{"id,n\n1,2", Options{TextFields: []string{"m"}}, "line 1", "the header has id, n"},
		{"id,n\n1,5\" disk", Options{}, "line 2", "must be in quotes"},
		{"id,n\n1,\"open\n2,b\n", Options{}, "line 2", "must be in quotes"},
		{"id,n\n1,a\n2,K\xf6ln", Options{}, "line 3", "UTF-8"},
		{"PK\x03\x04\x00", Options{}, "line 1", "save the file as CSV"},
		{"id,n\r1,2\r", Options{}, "line 1", "LF or CRLF"},
		{`[{"id":1}]`, Options{}, "line 1", "--input objects"},
	} {
		_, err := readCSV(t, c.text, c.o)
		if err == nil || !strings.HasPrefix(err.Error(), c.line+": ") || !strings.Contains(err.Error(), c.remedy) {
			t.Errorf("%q: %v", c.text, err)
		}
	}
}

func TestNotices(t *testing.T) {
	table, err := ScanCSV(t.Context(), strings.NewReader("a,b\n1,x\n,\n,\n?,y\n2,z"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(table.Notices(), "|"); got != `column "a" is text, because line 5 has "?"|2 empty rows are not sent` {
		t.Error(got)
	}
}

func TestAFileThatChangesGivesNoBrokenJSON(t *testing.T) {
	table, err := ScanCSV(t.Context(), strings.NewReader("a\n1\n2"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := collect(table.Rows(strings.NewReader("a\n1\nx"))); got != `{"a":1}` || err == nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestAScanEndsWithItsContextOrItsInput(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := ScanCSV(ctx, strings.NewReader("a\n1"), Options{}); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	for _, start := range []string{"", "abc", "abc\n1\n"} {
		in := io.MultiReader(strings.NewReader(start), iotest.ErrReader(io.ErrClosedPipe))
		if _, err := ScanCSV(t.Context(), in, Options{}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("%q: %v", start, err)
		}
	}
}

func TestAnOpenQuoteTakesBoundedMemory(t *testing.T) {
	in := strings.NewReader("a\n\"" + strings.Repeat("x", maxRow+1<<20))
	if _, err := ScanCSV(t.Context(), in, Options{}); err == nil || !strings.HasPrefix(err.Error(), "line 2: the row is longer") {
		t.Error(err)
	}
}

func TestObjects(t *testing.T) {
	const a, b = `{"n":1.50,"s":"<\u00e9>"}`, `{"n":12345678901234567890,"l":[{}]}`
	for _, text := range []string{
		a + "\n\n" + b, a + b, "[" + a + ",\n " + b + "]\n", "[][" + a + "]\r\n[" + b + "]", "\uFEFF" + a + b, utf16(a + b),
		strings.NewReplacer("{", "{\n  ", ",", ",\n  ", ":", ": ").Replace("[" + a + "," + b + "]"),
	} {
		if got, err := collect(Objects(iotest.OneByteReader(strings.NewReader(text)))); got != a+" "+b || err != nil {
			t.Errorf("%q: got %s, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"[{},\n\n 7]":             "line 3, object 2: 7 is not an object",
		"[[{}]]":                  "line 1, object 1: [{}] is not an object",
		"{}\n{\"a\":1,\"a\":2}":   `line 2: an object has the field "a" twice`,
		"[{},\n{\n\"a\":NaN}]":    "line 3, object 2: want JSON",
		"[{},\n]":                 "want JSON",
		"{}]":                     "want JSON",
		"{\"a\":\"K\xf6ln\"}":     "UTF-8",
		"[{},\n{}\n":              "ends too early",
		"[{},\n{\"a\":\n\"cut of": "line 3, object 2: the JSON ends too early",
	} {
		if _, err := collect(Objects(strings.NewReader(text))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
