package jsonb

import (
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"testing"
)

// document is {"b": [1, true], "aa": "x"}.
const document = "\x00\x02\x00\x21\x00" + "\x12\x00\x01\x00\x13\x00\x02\x00" + "\x02\x15\x00\x0c\x1f\x00" + "baa" +
	"\x02\x00\x0a\x00\x05\x01\x00\x04\x01\x00" + "\x01x"

func eightBytes(n int64) string { return string(binary.LittleEndian.AppendUint64(nil, uint64(n))) }

func double(f float64) string { return "\x0b" + eightBytes(int64(math.Float64bits(f))) }

func TestAppend(t *testing.T) {
	const day, clock = ((2024*13+2)<<5 | 29) << 41, (3<<12|4<<6|5)<<24 | 60
	for _, c := range [][2]string{
		{"", "null"},
		{document, `{"b": [1, true], "aa": "x"}`},
		{"\x03\x01\x00\x00\x00\x0d\x00\x00\x00\x07\xfe\xff\xff\xff", "[-2]"},
		{"\x06\xff\xff", "65535"},
		{"\x08\xff\xff\xff\xff", "4294967295"},
		{"\x09" + eightBytes(-1), "-1"},
		{"\x0a" + eightBytes(-1), "18446744073709551615"},
		{double(1), "1.0"},
		{double(-0.00001), "-0.00001"},
		{double(1e15), "1e15"},
		{double(1.5e-16), "1.5e-16"},
		{"\x0c\x07\"\\\n\x01<é", `"\"\\\n\u0001<é"`},
		{"\x0f\xf6\x04\x04\x02\x7e\xcd", "-1.50"},
		{"\x0f\x0a\x08" + eightBytes(day), `"2024-02-29"`},
		{"\x0f\x0c\x08" + eightBytes(day|clock), `"2024-02-29 03:04:05.000060"`},
		{"\x0f\x0b\x08" + eightBytes(-clock), `"-03:04:05.000060"`},
		{"\x0f\x0f\x3a" + strings.Repeat("\x00", 58), `"base64:type15:` + strings.Repeat("A", 76) + `\nAA=="`},
	} {
		if got, err := Append(nil, []byte(c[0])); err != nil || strings.Split(string(got), "\x00")[0] != c[1] {
			t.Errorf("got %s, %v, want %s", got, err, c[1])
		}
		for n := 1; n < len(c[0]); n++ {
			if got, err := Append(nil, []byte(c[0][:n])); err == nil {
				t.Errorf("%d bytes of %s gave %s", n, c[1], got)
			}
		}
	}
	for _, doc := range []string{"\x04\x03", "\x0d", "\x02\x01\x00\x07\x00\x02\x00\x00"} { // the last contains itself
		if _, err := Append(nil, []byte(doc)); !errors.Is(err, errMalformed) {
			t.Errorf("%q: got %v", doc, err)
		}
	}
}

// diff returns a diff whose value is 7.
func diff(op byte, path string) string {
	text := string([]byte{op, byte(len(path))}) + path
	if op != opRemove {
		text += "\x03\x05\x07\x00"
	}
	return text
}

func TestAppendPatched(t *testing.T) {
	for _, c := range [][2]string{
		{"", `{"b": [1, true], "aa": "x"}`},
		{diff(opReplace, "$.aa") + diff(opReplace, "$.b[last]"), `{"b": [1, 7], "aa": 7}`},
		{diff(opInsert, `$."\""`) + diff(opInsert, "$.z") + diff(opRemove, "$.b"), `{"\"": 7, "z": 7, "aa": "x"}`},
		{diff(opInsert, "$.b[9]") + diff(opInsert, "$.b[last-9]"), `{"b": [7, 1, true, 7], "aa": "x"}`},
		{diff(opRemove, "$.b[0]") + diff(opRemove, "$.b[0]"), `{"b": [], "aa": "x"}`},
	} {
		if got, err := AppendPatched(nil, []byte(document), []byte(c[0])); err != nil || string(got) != c[1] {
			t.Errorf("got %s, %v, want %s", got, err, c[1])
		}
	}
	for _, diffs := range []string{
		diff(opInsert, "$.b"), diff(opRemove, "$.c"), diff(opReplace, "$.b[2]"), diff(opReplace, "$.aa.x"), diff(opReplace, "$[0]"),
		diff(opReplace, "$.b.x"), diff(opReplace, `$."\q"`), diff(opReplace, ".b"), diff(3, "$.b"), "\x00\x09$",
	} {
		if got, err := AppendPatched(nil, []byte(document), []byte(diffs)); err == nil {
			t.Errorf("%q gave %s", diffs, got)
		}
	}
}
