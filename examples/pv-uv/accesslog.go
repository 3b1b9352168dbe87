package main

import (
	"bytes"
	"errors"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/textfile"
)

// view is one request of a log line.
type view struct {
	visitor, page string
	at            time.Time
}

// parser reads the lines of one access log, each for itself: a log may mix formats.
type parser struct {
	columns []string // of a W3C log, as its last #Fields line has named them
}

// errDirective is a line that is not meant to be a request: it describes the log, or is blank.
var errDirective = errors.New("a directive")

// prefix is what a log daemon (RFC 3164 and 5424) or Kubernetes writes in front of a line.
var prefix = regexp.MustCompile(`^(?:<\d+>)?(?:[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d|\d{4}-\d\d-\d\dT\S+) \S+ \S+: +|^<\d+>1 \S+ \S+ \S+ \S+ \S+ (?:-|\[.*?\]) (?:\x{FEFF})?|^\S+ std(?:out|err) F `)

// parse returns the request of a line, or why it has none.
func (p *parser) parse(line []byte) (view, error) {
	if textfile.IsBlank(line) {
		return view{}, errDirective
	}
	// Archives, coloured text and the line ends of old Macs would pass for parts of an address.
	if bytes.ContainsFunc(line, func(r rune) bool { return r < ' ' && r != '\t' }) {
		return view{}, errors.New("it has control characters in it; want plain text, with each request on a line of its own")
	}
	line = line[len(prefix.Find(line)):]
	var v view
	var target []byte
	var err error
	switch {
	case bytes.HasPrefix(line, []byte("{")):
		v, target, err = parseJSON(line)
	case bytes.HasPrefix(line, []byte("#")):
		return v, p.directive(line)
	case p.columns != nil:
		v, target, err = p.parseW3C(line)
	default:
		if v, target, err = parseCommon(line); err != nil {
			if balanced, path, ok := parseBalancer(line); ok {
				v, target, err = balanced, path, nil
			}
		}
	}
	if err != nil {
		return view{}, err
	}
	// A proxy may log the port too. It is another one for each connection, and would make each a visitor.
	if of, err := netip.ParseAddrPort(v.visitor); err == nil {
		v.visitor = of.Addr().String()
	}
	path, _, _ := bytes.Cut(target, []byte("?"))
	if v.page = string(path); v.page == total {
		v.page = "/*" // OPTIONS *: the star alone stands for the whole site
	}
	return v, nil
}

// parseCommon reads a line of Apache's or nginx's common or combined format:
//
//	address ident user [17/May/2015:10:05:03 +0000] "GET /path?q HTTP/1.1" 200 123 ...
//
// A virtual host may stand in front, and a user name may hold spaces. A quoted backslash escapes the
// byte after it. The protocol may be missing, as HTTP/0.9 has none. Whatever follows the size is
// not looked at.
func parseCommon(line []byte) (v view, target []byte, err error) {
	who, at, rest, ok := splitAtTime(line)
	if !ok {
		return v, nil, errors.New("it has no time like [17/May/2015:10:05:03 +0000]")
	}
	address, ok := client(who)
	if !ok {
		return v, nil, errors.New("it has no address, identity and user in front of the time")
	}
	request, rest, ok := quoted(rest)
	if !ok {
		return v, nil, errors.New("it has no quoted request behind the time")
	}
	if !result(rest) {
		return v, nil, errors.New("it has no status and size behind the request")
	}
	if target, ok = requestTarget(request); !ok {
		return v, nil, errors.New("its request names no page")
	}
	return view{visitor: string(address), at: at}, target, nil
}

// splitAtTime cuts a line at " [time] ".
func splitAtTime(line []byte) (before []byte, at time.Time, behind []byte, ok bool) {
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

// client returns the address from "address ident user" or "host address ident user". The address may be
// a whole X-Forwarded-For, which has the client in front of the proxies: "client, proxy".
func client(who []byte) ([]byte, bool) {
	address, rest := field(who)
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

// isAddress tells whether b is an IP address, or begins a list of them.
func isAddress(b []byte) bool {
	first, _, _ := strings.Cut(string(b), ",")
	_, err := netip.ParseAddr(first)
	return err == nil
}

func hasPort(b []byte) bool {
	i := bytes.LastIndexByte(b, ':')
	return i > 0 && digits(b[i+1:])
}

// field cuts the bytes before the next space.
func field(b []byte) (word, rest []byte) {
	word, rest, _ = bytes.Cut(b, []byte(" "))
	return word, rest
}

// quoted reads a quoted text and the space behind it; escapes stay as they are.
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

// requestTarget returns the target of "METHOD target" or "METHOD target PROTOCOL". In front of a
// protocol it may hold spaces.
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

// result says that b starts with a status of three digits and a size, digits or "-".
func result(b []byte) bool {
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
