package coerce

import "github.com/weirstream/weir/internal/jsontext"

// AppendCopyRow appends one or more parameters as a line in the text format of PostgreSQL's COPY.
func AppendCopyRow(out []byte, params []any) []byte {
	for _, v := range params {
		if v == nil {
			out = append(out, `\N`...)
		} else {
			out = appendEscaped(out, v, true)
		}
		out = append(out, '\t')
	}
	out[len(out)-1] = '\n'
	return out
}

// AppendItem appends a parameter as an item of an array literal.
func AppendItem(out []byte, param any) []byte {
	switch x := param.(type) {
	case nil:
		return append(out, "NULL"...)
	case string:
		if jsontext.PlainPrefix(x) == len(x) {
			return append(append(append(out, '"'), x...), '"')
		}
	}
	return append(appendEscaped(append(out, '"'), param, false), '"')
}

// escape returns what follows a backslash in place of b, in COPY or else in a quoted item of an array, or 0 if b stays.
func escape(b byte, inCopy bool) byte {
	switch {
	case b == '\\' || b == '"' && !inCopy:
		return b
	case b > '\r' || !inCopy:
		return 0
	case b == '\t':
		return 't'
	case b == '\n':
		return 'n'
	case b == '\r':
		return 'r'
	}
	return 0
}

// appendEscaped appends the text of a parameter, escaped as [escape] says.
func appendEscaped(out []byte, param any, inCopy bool) []byte {
	start, n := len(out), 0
	out = AppendText(out, param)
	switch x := param.(type) {
	case int64, float64, bool:
		return out
	case string:
		start += jsontext.PlainPrefix(x) // JSON escapes all that PostgreSQL does
	}
	for _, b := range out[start:] {
		if escape(b, inCopy) != 0 {
			n++
		}
	}
	from := len(out) - 1
	for out = append(out, make([]byte, n)...); n > 0; from-- {
		out[from+n] = out[from]
		if letter := escape(out[from], inCopy); letter != 0 {
			out[from+n-1], out[from+n] = '\\', letter
			n--
		}
	}
	return out
}
