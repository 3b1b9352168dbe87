package main

import (
	"bytes"
	"errors"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/config/textfile"
)

// view is the request in one log line.
type view struct {
	visitor, page string
	at            time.Time
	mayGoOn       bool // more text on the line could still change the others
}

// parser parses the lines of one access log. It detects the format per line, since a log may mix formats.
type parser struct {
	Columns []string  `json:"columns,omitempty"` // column names from the last #Fields line of a W3C log
	Stdout  splitLine `json:"stdout,omitzero"`
	Stderr  splitLine `json:"stderr,omitzero"`
}

// errDirective marks a line that is not meant to be a request: a directive, a blank line, or a piece of another line.
var errDirective = errors.New("a directive")

// syslogPrefix matches the text that syslog (RFC 3164 and 5424) prepends to a line.
var syslogPrefix = regexp.MustCompile(`^(?:<\d+>)?(?:[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d|\d{4}-\d\d-\d\dT\S+) \S+ \S+: +` +
	`|^<\d+>1 \S+ \S+ \S+ \S+ \S+ (?:-|\[.*?\]) (?:\x{FEFF})?`)

const (
	maxView  = 128 << 10        // limits a page and its visitor, which must fit into a record several times
	maxAhead = 55 * time.Minute // brokers reject records that are an hour ahead of their clocks
)

// parse returns the request in a line, or an error that explains why there is none.
func (p *parser) parse(line []byte) (v view, err error) {
	if o, ok := runtimeEntry(line); ok {
		v, err = p.parseOutput(o)
	} else {
		v, err = p.parseText(trimLogsPrefix(line))
	}
	// A record that the brokers or the topology reject would stop every later run at the same line.
	switch {
	case err != nil:
		return view{}, err
	case v.at.Unix() < 0 || time.Until(v.at) > maxAhead:
		return view{}, errors.New("its time is before 1970, or about an hour or more ahead of this machine's clock")
	case len(v.page)+len(v.visitor) > maxView:
		return view{}, errors.New("its page and visitor have more than 128 KiB")
	}
	return v, nil
}

// parseText is parse for a line as the server wrote it.
func (p *parser) parseText(line []byte) (view, error) {
	if textfile.IsBlank(line) {
		return view{}, errDirective
	}
	// Without this check, archive headers, color codes and CR line endings would be parsed as part of an address.
	if bytes.ContainsFunc(line, func(r rune) bool { return r < ' ' && r != '\t' }) {
		return view{}, errors.New("it contains control characters; want plain text with one request per line")
	}
	line = line[len(syslogPrefix.Find(line)):]
	var v view
	var target []byte
	var err error
	switch {
	case bytes.HasPrefix(line, []byte("{")):
		v, target, err = parseJSON(line)
	case bytes.HasPrefix(line, []byte("#")):
		return v, p.directive(line)
	case p.Columns != nil:
		v, target, err = p.parseW3C(line)
	default:
		if v, target, err = parseCommon(line); err != nil {
			if lbView, path, ok := parseBalancer(line); ok {
				v, target, err = lbView, path, nil
			}
		}
	}
	if err != nil {
		return view{}, err
	}
	// A proxy may also log the port. Drop it, or each connection would count as a new visitor.
	if addrPort, err := netip.ParseAddrPort(v.visitor); err == nil {
		v.visitor = addrPort.Addr().String()
	}
	path, _, _ := bytes.Cut(target, []byte("?"))
	if v.page = string(path); v.page == total {
		v.page = "/*" // OPTIONS *: a bare star is reserved for the site total
	}
	return v, nil
}

// parseCommon reads a line of Apache's or nginx's common or combined format:
//
//	address ident user [17/May/2015:10:05:03 +0000] "GET /path?q HTTP/1.1" 200 123 ...
//
// A virtual host may come first, and a user name may contain spaces. Inside quotes, a backslash escapes
// the next byte. The protocol may be missing, as in HTTP/0.9. Anything after the size is ignored.
func parseCommon(line []byte) (v view, target []byte, err error) {
	head, at, rest, ok := splitAtTime(line)
	if !ok {
		return v, nil, errors.New("it has no time like [17/May/2015:10:05:03 +0000]")
	}
	address, ok := clientAddress(head)
	if !ok {
		return v, nil, errors.New("it has no address, identity and user before the time")
	}
	request, rest, ok := quoted(rest)
	if !ok {
		return v, nil, errors.New("it has no quoted request after the time")
	}
	if !hasStatusAndSize(rest) {
		return v, nil, errors.New("it has no status and size after the request")
	}
	if target, ok = requestTarget(request); !ok {
		return v, nil, errors.New("its request has no path")
	}
	return view{visitor: string(address), at: at}, target, nil
}

// splitAtTime splits a line at " [time] ".
func splitAtTime(line []byte) (before []byte, at time.Time, after []byte, ok bool) {
	for from := 0; ; {
		i := bytes.Index(line[from:], []byte(" ["))
		if i < 0 {
			return nil, at, nil, false
		}
		from += i + 2
		text, rest, ok := bytes.Cut(line[from:], []byte("] "))
		if !ok {
			return nil, at, nil, false
		}
		if at, err := time.Parse("02/Jan/2006:15:04:05 -0700", string(text)); err == nil {
			return line[:from-2], at, rest, true
		}
	}
}

// clientAddress returns the address from "address ident user" or "host address ident user". The address may
// be a full X-Forwarded-For list, in which the client comes first: "client, proxy".
func clientAddress(head []byte) ([]byte, bool) {
	address, rest := field(head)
	ident, user := field(rest)
	if len(address) == 0 || len(ident) == 0 || len(user) == 0 {
		return nil, false
	}
	if bytes.ContainsRune(user, ' ') && !isAddress(address) &&
		(isAddress(ident) || string(ident) != "-" && (hasPort(address) || bytes.HasPrefix(user, []byte("- ")))) {
		address = ident
	}
	address, _, _ = bytes.Cut(address, []byte(","))
	return address, true
}

// isAddress reports whether b is an IP address or the start of a list of them.
func isAddress(b []byte) bool {
	first, _, _ := strings.Cut(string(b), ",")
	_, err := netip.ParseAddr(first)
	return err == nil
}

func hasPort(b []byte) bool {
	i := bytes.LastIndexByte(b, ':')
	return i > 0 && digits(b[i+1:])
}

// field splits b at the first space.
func field(b []byte) (word, rest []byte) {
	word, rest, _ = bytes.Cut(b, []byte(" "))
	return word, rest
}

// quoted reads a quoted string and the space after it. It does not decode escapes.
func quoted(b []byte) (text, rest []byte, ok bool) {
	if len(b) == 0 || b[0] != '"' {
		return nil, nil, false
	}
	for i := 1; i < len(b); i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			if i+1 >= len(b) || b[i+1] != ' ' {
				return nil, nil, false
			}
			return b[1:i], b[i+2:], true
		}
	}
	return nil, nil, false
}

// requestTarget returns the target of "METHOD target" or "METHOD target PROTOCOL". The target may
// contain spaces if a protocol follows it.
func requestTarget(request []byte) ([]byte, bool) {
	method, target := field(request)
	if i := bytes.LastIndexByte(target, ' '); i >= 0 {
		protocol := target[i+1:]
		target = target[:i]
		if len(protocol) == 0 || bytes.ContainsRune(target, ' ') && !bytes.HasPrefix(protocol, []byte("HTTP/")) {
			return nil, false
		}
	}
	return target, len(method) > 0 && len(target) > 0 && target[0] != ' '
}

// hasStatusAndSize reports whether b starts with a three-digit status and a size, which is digits or "-".
func hasStatusAndSize(b []byte) bool {
	status, rest := field(b)
	size, _ := field(rest)
	return len(status) == 3 && digits(status) && (digits(size) || string(size) == "-")
}

func digits(b []byte) bool {
	for _, c := range b {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(b) > 0
}
