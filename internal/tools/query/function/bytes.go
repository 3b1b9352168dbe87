package function

import (
	"crypto/md5" //nolint:gosec // it is a function of SQL
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"unicode/utf8"
)

func (c *Catalog) addBytes() {
	t, b, n := c.text, c.bytes, c.int8
	add2(c, "||", b, b, b, func(x, y string) string { return x + y })
	for _, data := range []codec[string]{t, b} {
		add1(c, "octet_length", data, c.int4, func(s string) int64 { return int64(len(s)) })
		add1(c, "md5", data, t, func(s string) string { sum := md5.Sum([]byte(s)); return hex.EncodeToString(sum[:]) }) //nolint:gosec // see above
	}
	add1(c, "length", b, c.int4, func(s string) int64 { return int64(len(s)) })
	part := func(data string, from, count int64) string {
		skipped, kept := c.span(from, count)
		data = data[min(skipped, int64(len(data))):]
		return data[:min(kept, int64(len(data)))]
	}
	for _, name := range []string{"substr", "substring"} {
		add3(c, name, b, n, n, b, part)
		add2(c, name, b, n, b, func(data string, from int64) string { return part(data, max(from, 1), int64(len(data))) })
	}
	add2(c, "encode", b, t, t, func(data, format string) string {
		if !c.isBase64(format) {
			return hex.EncodeToString([]byte(data))
		}
		const bytesPerLine = 57
		var text []byte
		for line := range slices.Chunk([]byte(data), bytesPerLine) {
			if text = base64.StdEncoding.AppendEncode(text, line); len(line) == bytesPerLine {
				text = append(text, '\n')
			}
		}
		return string(text)
	})
	add2(c, "decode", t, t, b, func(text, format string) string {
		decode := hex.DecodeString
		if c.isBase64(format) {
			decode = base64.StdEncoding.DecodeString
		}
		data, err := decode(text)
		if err != nil {
			c.fail("%.40q is not valid %s", text, format)
		}
		return string(data)
	})
	add2(c, "convert_from", b, t, t, c.inUTF8)
	add2(c, "convert_to", t, t, b, c.inUTF8)
}

func (c *Catalog) isBase64(format string) bool {
	if !strings.EqualFold(format, "hex") && !strings.EqualFold(format, "base64") {
		c.fail("the format of bytes is 'hex' or 'base64'")
	}
	return strings.EqualFold(format, "base64")
}

func (c *Catalog) inUTF8(data, encoding string) string {
	if !strings.EqualFold(strings.ReplaceAll(encoding, "-", ""), "UTF8") {
		c.fail("the only encoding is 'UTF8'")
	} else if !utf8.ValidString(data) || strings.Contains(data, "\x00") {
		c.fail("%.40q is not text in UTF-8", data)
	}
	return data
}
