package load

import (
	"bytes"
	"strconv"
)

// MySQL's parser of JSON text misrounds some doubles, and reads a decimal such as 1.50 as the double 1.5. Its parser of SQL does neither. So
// a document is written as its text, in which JSON_REPLACE then sets those numbers.

// appendDocument appends an expression for a document that MySQL has printed.
func appendDocument(out, text []byte) []byte {
	changes := appendExactNumbers(nil, text)
	if changes == nil {
		return appendQuoted(out, text)
	}
	return append(append(appendQuoted(append(out, "JSON_REPLACE("...), text), changes...), ')')
}

// step is a part of a path: the name of a member in its quotes, or else an index.
type step struct {
	name     []byte
	index    int
	isObject bool
}

// appendExactNumbers appends a path and a literal for each number that needs them.
func appendExactNumbers(out, text []byte) []byte {
	path := make([]step, 0, 8)
	for i := 0; i < len(text); i++ {
		switch c, last := text[i], len(path)-1; c {
		case '{', '[':
			path = append(path, step{isObject: c == '{'})
		case '}', ']':
			path = path[:last]
		case ',':
			path[last].index++
		case '"':
			end := endOfString(text, i)
			if end < len(text) && text[end] == ':' {
				path[last].name = text[i:end]
			}
			i = end - 1
		case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
			end := len(text) - len(bytes.TrimLeft(text[i:], "0123456789+-.eE"))
			if literal := exactLiteral(text[i:end]); literal != "" {
				out = append(append(appendQuoted(append(out, ','), formatPath(path)), ','), literal...)
			}
			i = end - 1
		}
	}
	return out
}

func endOfString(text []byte, quote int) int {
	i := quote + 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

func formatPath(path []step) []byte {
	out := []byte{'$'}
	for _, s := range path {
		if s.isObject {
			out = append(append(out, '.'), s.name...)
		} else {
			out = append(strconv.AppendInt(append(out, '['), int64(s.index), 10), ']')
		}
	}
	return out
}

// exactLiteral returns SQL for a number, or "" if the parser of JSON reads it so that it prints the same.
func exactLiteral(number []byte) string {
	const exactDigits = 15 // a quotient of two exact doubles is rounded correctly
	text, isInteger := string(number), !bytes.ContainsAny(number, ".eE")
	if bytes.ContainsAny(number, "eE") {
		return text
	}
	if isInteger {
		_, notSigned := strconv.ParseInt(text, 10, 64)
		if _, notUnsigned := strconv.ParseUint(text, 10, 64); notSigned == nil || notUnsigned == nil {
			return ""
		}
		return text
	}
	double, _ := strconv.ParseFloat(text, 64) // the server has printed it
	switch shortest := strconv.FormatFloat(double, 'f', -1, 64); {
	case text != shortest && text != shortest+".0":
		return text // only a decimal prints so
	case len(text) > exactDigits:
		return text + "e0"
	}
	return ""
}
