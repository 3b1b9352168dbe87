package coerce

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

var (
	errNotUTF8   = errors.New("takes text, and the value is not valid UTF-8; give the column a binary type")
	errNotText   = errors.New("takes its values as text, not as bytes")
	errTrimmed   = errors.New("would drop the trailing spaces of the text; change its type to VARCHAR")
	errNullIsNow = errors.New("would store the current time for null; allow null in the column, or leave the field out")
)

func tooLong(size, limit int64, unit string) error {
	return fmt.Errorf("holds %d %s, and the value has %d; make the column longer", limit, unit, size)
}

func toText(c *Column, v value) (any, bool, error) {
	if c.database == SQLite && (v.Type == String || v.Type == Bytes) {
		return v.data, false, nil
	}
	text, err := c.text(v)
	if err == nil {
		err = c.checkText(text)
	}
	switch {
	case err != nil:
		return nil, false, err
	case v.Type == String:
		return v.data, false, nil
	}
	return text, false, nil
}

// text returns any value as the content of a text column.
func (c *Column) text(v value) (string, error) {
	switch x := v.data.(type) {
	case []byte:
		return string(x), nil
	case time.Time:
		return c.timeText(v, x), nil
	case bool:
		// MariaDB's JSON is an alias of this type. Elsewhere in MySQL and SQLite true is 1.
		if c.database == PostgreSQL || c.base == "longtext" && c.Collation == "utf8mb4_bin" {
			return strconv.FormatBool(x), nil
		}
	}
	if v.Type == Array || v.Type == Object {
		return jsonText(v)
	}
	return v.numberText(), nil
}

// checkText checks the length itself, because servers silently trim trailing spaces even in strict mode.
func (c *Column) checkText(text string) error {
	if !utf8.ValidString(text) {
		return errNotUTF8
	}
	if c.base == `"char"` && len(text) == 4 && text[0] == '\\' && strings.Trim(text[1:], "01234567") == "" {
		return nil // one byte, as PostgreSQL writes it
	}
	if c.bytes > 0 && c.encodedSize(text) > c.bytes {
		return tooLong(c.encodedSize(text), c.bytes, "bytes")
	}
	if c.chars == 0 {
		return nil
	}
	switch chars := int64(utf8.RuneCountInString(text)); {
	case chars > c.chars:
		return tooLong(chars, c.chars, "characters")
	case c.padded && chars < c.chars && strings.HasSuffix(text, " "):
		// Text of the full width passes: those spaces are the padding of a CHAR column elsewhere.
		return errTrimmed
	}
	return nil
}

// encodedSize returns the size of text in the character set of the column.
func (c *Column) encodedSize(text string) int64 {
	switch charset, _, _ := strings.Cut(c.Collation, "_"); charset {
	case "", "utf8", "utf8mb3", "utf8mb4":
		return int64(len(text))
	case "utf16", "utf16le", "ucs2":
		return 2 * int64(len(utf16.Encode([]rune(text))))
	case "utf32":
		return 4 * int64(utf8.RuneCountInString(text))
	case "big5", "cp932", "eucjpms", "euckr", "gb18030", "gb2312", "gbk", "sjis", "ujis":
		// The size is not known here. The server rejects text that is too long unless the excess is white space, so an upper
		// bound is needed only in that case.
		if strings.TrimRight(text, " \t\n\v\f\r") != text {
			return 2 * int64(len(text))
		}
	}
	return int64(utf8.RuneCountInString(text))
}

// isMember reports whether text is spelled as a member of an ENUM or a SET. The server would also
// take another case, trailing spaces, and a number for the member at that position.
func (c *Column) isMember(text string) bool {
	if slices.Contains(c.members, text) {
		return true
	}
	// The catalog has question marks for characters of four bytes.
	for _, mark := range []string{"?", "????"} {
		var shown strings.Builder
		for _, r := range text {
			if utf8.RuneLen(r) == 4 {
				shown.WriteString(mark)
			} else {
				shown.WriteRune(r)
			}
		}
		if slices.Contains(c.members, shown.String()) {
			return true
		}
	}
	return false
}

func notAMember(text string) error { return fmt.Errorf("has no member %.60q", text) }

func toEnum(c *Column, v value) (any, bool, error) {
	text := v.numberText()
	if !c.isMember(text) {
		return nil, false, notAMember(text)
	}
	return text, false, nil
}

func toSet(c *Column, v value) (any, bool, error) {
	var items []string
	if text, ok := v.data.(string); ok && text != "" {
		items = strings.Split(text, ",")
	}
	list, _ := v.data.([]any)
	for _, item := range list {
		text, ok := item.(string)
		if !ok {
			return nil, false, notAMember(fmt.Sprint(item))
		}
		items = append(items, text)
	}
	for i, item := range items {
		if !c.isMember(item) {
			return nil, false, notAMember(item)
		}
		if slices.Contains(items[:i], item) {
			return nil, false, fmt.Errorf("cannot hold %.60q twice", item)
		}
	}
	return strings.Join(items, ","), false, nil
}

func toBinary(c *Column, v value) (any, bool, error) {
	raw, _ := v.data.([]byte)
	if text, ok := v.data.(string); ok {
		raw = []byte(text)
		// This is how PostgreSQL writes bytes as text, for example in JSON.
		if digits, ok := strings.CutPrefix(text, `\x`); ok && c.database == PostgreSQL {
			if decoded, err := hex.DecodeString(digits); err == nil {
				raw = decoded
			}
		}
	}
	switch size := int64(len(raw)); {
	case c.bytes > 0 && size > c.bytes:
		return nil, false, tooLong(size, c.bytes, "bytes")
	case c.padded && size < c.bytes:
		return nil, false, fmt.Errorf("would pad the %d bytes of the value with zeros; change its type to VARBINARY", size)
	case size == 0:
		return []byte{}, false, nil // drivers treat a nil slice as null
	case v.Type == Bytes:
		return v.data, false, nil
	}
	return raw, false, nil
}

// toOther converts for types that only the server can validate. It parses their text, and rejects invalid values.
func toOther(c *Column, v value) (any, bool, error) {
	raw, isBytes := v.data.([]byte)
	switch {
	case !isBytes && c.multirange:
		return c.toRanges(v.numberText())
	case !isBytes && c.parts != nil:
		return c.toParts(v.numberText())
	case !isBytes && c.lastField != "":
		return c.toInterval(v.numberText())
	case !isBytes || c.database.isMySQL():
		return v.data, false, nil
	case c.base == "uuid" || c.base == "geometry" || c.base == "geography":
		return hex.EncodeToString(raw), false, nil
	}
	return nil, false, errNotText
}
