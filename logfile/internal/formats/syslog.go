package formats

import "bytes"

// cutSyslog removes the text that syslog prepends to a line, in any of these forms. Only the last one needs the priority.
//
//	<190>May 17 10:05:03 host tag:                       RFC 3164
//	<190>2015-05-17T10:05:03+00:00 host tag:             the same with rsyslog's default time
//	<190>1 time host app process message-id [data]       RFC 5424
func cutSyslog(line []byte) (message []byte, found bool) {
	rest, hasPriority := cutPriority(line)
	switch {
	case hasShape(rest, "Aaa _0 00:00:00 "):
		message, found = cutHostAndTag(rest[len("May 17 10:05:03 "):])
	case hasShape(rest, "0000-00-00T"):
		if _, rest, found = cutWord(rest[len("2015-05-17T"):]); found {
			message, found = cutHostAndTag(rest)
		}
	case hasPriority && bytes.HasPrefix(rest, []byte("1 ")):
		message, found = cutHeader(rest[len("1 "):])
	}
	if !found {
		return line, false
	}
	return message, true
}

func cutPriority(line []byte) (rest []byte, found bool) {
	if rest, ok := bytes.CutPrefix(line, []byte("<")); ok {
		if number, rest, ok := bytes.Cut(rest, []byte(">")); ok && digits(number) {
			return rest, true
		}
	}
	return line, false
}

// hasShape reports whether b starts with a text of that shape, in which A is an uppercase letter, a is a lowercase one, 0 is a digit,
// and _ is a digit or a space.
func hasShape(b []byte, shape string) bool {
	if len(b) < len(shape) {
		return false
	}
	for i, c := range b[:len(shape)] {
		if !fits(c, shape[i]) {
			return false
		}
	}
	return true
}

func fits(c, shape byte) bool {
	switch shape {
	case 'A':
		return 'A' <= c && c <= 'Z'
	case 'a':
		return 'a' <= c && c <= 'z'
	case '0', '_':
		return '0' <= c && c <= '9' || shape == '_' && c == ' '
	}
	return c == shape
}

// cutWord removes a word and the space after it. A word is not empty, and has no white space.
func cutWord(b []byte) (word, rest []byte, found bool) {
	word, rest, found = bytes.Cut(b, []byte(" "))
	return word, rest, found && len(word) > 0 && !bytes.ContainsAny(word, "\t\f\r")
}

// cutHostAndTag removes "host tag:" and the spaces after it.
func cutHostAndTag(b []byte) (message []byte, found bool) {
	_, rest, hasHost := cutWord(b)
	tag, rest, hasTag := cutWord(rest)
	return bytes.TrimLeft(rest, " "), hasHost && hasTag && len(tag) > 1 && tag[len(tag)-1] == ':'
}

// cutHeader removes the five words of an RFC 5424 header after its version, the structured data or "-", and any byte order mark.
func cutHeader(b []byte) (message []byte, found bool) {
	for range 5 {
		if _, b, found = cutWord(b); !found {
			return nil, false
		}
	}
	if message, found = bytes.CutPrefix(b, []byte("- ")); !found && bytes.HasPrefix(b, []byte("[")) {
		_, message, found = bytes.Cut(b, []byte("] "))
	}
	return bytes.TrimPrefix(message, []byte("\uFEFF")), found
}
