package main

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"time"
)

// dockerPiece is the length at which Docker splits a line. maxPieces limits what is kept of a split line, which a position must hold.
const (
	dockerPiece = 16 << 10
	maxPieces   = 256 << 10
)

// output is what a container runtime has logged in one entry: a line that the container wrote, or a piece of one.
type output struct {
	text            []byte
	stderr, partial bool
}

// splitLine is a line of which a runtime has not logged the last piece yet.
type splitLine struct {
	Text    []byte `json:"text,omitempty"`
	Counted bool   `json:"counted,omitempty"` // the pieces so far had the whole request
}

// runtimeEntry decodes a line of Docker's json-file driver, or of the CRI format: "2016-10-06T00:17:09.669794202Z stdout F text".
func runtimeEntry(line []byte) (output, bool) {
	if bytes.HasPrefix(line, []byte("{")) {
		return dockerEntry(line)
	}
	_, rest := field(line)
	stream, rest := field(rest)
	if string(stream) != "stdout" && string(stream) != "stderr" {
		return output{}, false
	}
	tags, text := field(rest)
	tag, _, _ := bytes.Cut(tags, []byte(":"))
	return output{text: text, stderr: string(stream) == "stderr", partial: string(tag) == "P"}, string(tag) == "P" || string(tag) == "F"
}

func dockerEntry(line []byte) (output, bool) {
	var e struct{ Log, Stream string }
	if !bytes.Contains(line, []byte(`"log":`)) || json.Unmarshal(line, &e) != nil || e.Stream == "" {
		return output{}, false
	}
	text, ended := bytes.CutSuffix([]byte(e.Log), []byte("\n"))
	return output{text: text, stderr: e.Stream == "stderr", partial: !ended}, true
}

// parseOutput joins the pieces of each stream. A request counts as soon as it is whole, since a container may exit before it ends the
// line. Standard error has the server's messages, which are not invalid requests, but Caddy writes its access log there too.
func (p *parser) parseOutput(o output) (view, error) {
	split := &p.Stdout
	if o.stderr {
		split = &p.Stderr
	}
	before, text := *split, slices.Concat(split.Text, o.text)
	v, err := p.parseText(trimLine(text))
	*split = splitLine{}
	switch {
	case err == nil && (!o.partial || !v.mayGoOn):
		split.Counted = o.partial
		return v, nil
	case before.Counted:
		split.Counted = o.partial
	case o.partial:
		split.Text = text[:min(len(text), maxPieces)]
	case !o.stderr:
		return view{}, err
	}
	return view{}, errDirective
}

// service matches what "docker compose logs", "docker service logs" and "kubectl logs --prefix" put before a line, also in color.
var service = regexp.MustCompile(`^(?:\x1b\[[\d;]*[mK])*[\w.@-]+ +\|(?:\x1b\[0m | \x1b\[0m| |$)|^\[pod/\S+\] `)

// trimLogsPrefix removes the service's name and the time of "docker logs -t", in either order.
func trimLogsPrefix(line []byte) []byte {
	line, timed := cutTime(line)
	if _, rest := field(line); bytes.HasPrefix(bytes.TrimLeft(rest, " "), []byte("|")) || bytes.HasPrefix(line, []byte("[pod/")) {
		line = line[len(service.Find(line)):]
		if !timed {
			line, timed = cutTime(line)
		}
	}
	// Docker repeats the time before each piece of a long line.
	for at := dockerPiece; timed && at < len(line); at += dockerPiece {
		if rest, ok := cutTime(line[at:]); ok {
			line = slices.Concat(line[:at], rest)
		}
	}
	return line
}

// cutTime removes an RFC 3339 time at the start of a line, unless it is that of syslog or of a load balancer.
func cutTime(line []byte) ([]byte, bool) {
	word, rest := field(line)
	if len(word) < len("2006-01-02T15:04:05Z") || word[10] != 'T' {
		return line, false
	}
	if _, err := time.Parse(time.RFC3339, string(word)); err != nil {
		return line, false
	}
	if _, _, balancer := parseBalancer(line); balancer || !bytes.HasPrefix(rest, []byte("{")) && syslogPrefix.Match(line) {
		return line, false
	}
	return rest, true
}

// fromContainer reports whether a container runtime or its command has added to the line.
func fromContainer(line []byte) bool {
	_, ok := runtimeEntry(line)
	return ok || len(trimLogsPrefix(line)) < len(line)
}
