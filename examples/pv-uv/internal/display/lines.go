// Package display presents the results of pv-uv: as JSON lines, as a table in the terminal, and on a web page. It counts nothing.
package display

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// Total is the page name used for the sum over all pages in a window.
const Total = "*"

// Counts holds page views and unique visitors.
type Counts struct {
	PV int64 `json:"pv"`
	UV int64 `json:"uv"`
}

// Line is one line of -json, and the value of a record of an output topic. It has either a window or a day.
type Line struct {
	Window string `json:"window,omitempty"`
	Day    string `json:"day,omitempty"`
	Rank   int32  `json:"rank,omitempty"` // among the top pages of the day, from 1
	Page   string `json:"page"`
	PV     int64  `json:"pv"`
	UV     int64  `json:"uv"`
}

// row identifies a page in a window.
type row struct {
	window int64 // start, in milliseconds
	page   string
}

func newLine(r row, c Counts) Line {
	return Line{Window: time.UnixMilli(r.window).UTC().Format(time.RFC3339), Page: printable(r.page), PV: c.PV, UV: c.UV}
}

// WindowLine returns the line of a page in a window.
func WindowLine(w streams.Windowed[string], c Counts) Line { return newLine(row{w.Start, w.Key}, c) }

// DayLine returns the function that makes the line of a page on a day of a time zone.
func DayLine(zone *time.Location) func(streams.Windowed[string], Counts) Line {
	return func(w streams.Windowed[string], c Counts) Line {
		return Line{Day: time.UnixMilli(w.Start).In(zone).Format(time.DateOnly), Page: printable(w.Key), PV: c.PV, UV: c.UV}
	}
}

// WithRank adds a rank to the line of a day.
func WithRank(r streams.Ranked[string], l Line) Line {
	l.Rank = r.Rank
	return l
}

// WindowKeys encodes a page and the start of a window as Kafka Streams does.
func WindowKeys(window time.Duration) serde.Serde[streams.Windowed[string]] {
	return serde.TimeWindowed(serde.String(), window)
}

// printable returns a page as it was sent, with each byte that is not UTF-8 as \xNN.
func printable(page string) string {
	if utf8.ValidString(page) {
		return page
	}
	var b strings.Builder
	for i := 0; i < len(page); {
		r, size := utf8.DecodeRuneInString(page[i:])
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&b, "\\x%02X", page[i])
		} else {
			b.WriteString(page[i : i+size])
		}
		i += size
	}
	return b.String()
}

// write writes the line as JSON without escaping HTML, followed by a newline.
func (l Line) write(out io.Writer) error {
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	return enc.Encode(l)
}
