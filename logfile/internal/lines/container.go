package lines

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/weirstream/weir/logfile/internal/formats"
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
	Counted bool   `json:"counted,omitempty"` // the pieces so far had the whole record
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

// errLongOutput is the error for a split line of which pieces have been dropped.
var errLongOutput = errors.New("the container runtime has split it, and it has more than 256 KiB")

// parseOutput joins the pieces of each stream. A record counts as soon as it is complete, since a container may exit before it ends the
// line. Standard error has the server's messages, which are not invalid lines, but Caddy writes its access log there too.
func (f Format) parseOutput(s *State, o output) (Record, error) {
	split := &s.Stdout
	if o.stderr {
		split = &s.Stderr
	}
	if split.Counted {
		split.Counted = o.partial
		return Record{}, ErrSkip
	}
	r, text, err := Record{}, slices.Concat(split.Text, o.text), errLongOutput
	if len(split.Text) < maxPieces {
		r, err = f.parseText(s, Trim(text))
	}
	*split = splitLine{}
	switch {
	case err == nil && (!o.partial || r.Complete):
		split.Counted = o.partial
		return r, nil
	case o.partial:
		split.Text = text[:min(len(text), maxPieces)]
	case !o.stderr:
		return Record{}, err
	}
	return Record{}, ErrSkip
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
	if formats.HasOwnTime(line) {
		return line, false
	}
	return rest, true
}

// FromContainer reports whether a container runtime or its command has added to the line.
func (f Format) FromContainer(line []byte) bool {
	if !f.Containers {
		return false
	}
	_, ok := runtimeEntry(line)
	return ok || len(trimLogsPrefix(line)) < len(line)
}

// field splits b at the first space.
func field(b []byte) (word, rest []byte) {
	word, rest, _ = bytes.Cut(b, []byte(" "))
	return word, rest
}
