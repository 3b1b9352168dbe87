package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// total is the page name used for the sum over all pages in a window.
const total = "*"

// outputLine is one line of -json, and the value of a record of an output topic. It has either a window or a day.
type outputLine struct {
	Window string `json:"window,omitempty"`
	Day    string `json:"day,omitempty"`
	Rank   int32  `json:"rank,omitempty"` // among the top pages of the day, from 1
	Page   string `json:"page"`
	PV     int64  `json:"pv"`
	UV     int64  `json:"uv"`
}

func newOutputLine(r row, c pageCounts) outputLine {
	return outputLine{
		Window: time.UnixMilli(r.window).UTC().Format(time.RFC3339),
		Page:   printable(r.page), PV: c.PV, UV: c.UV,
	}
}

func windowLine(w pageWindow, c pageCounts) outputLine { return newOutputLine(row{w.Start, w.Key}, c) }

func (o *options) dayLine(w pageWindow, c pageCounts) outputLine {
	return outputLine{Day: time.UnixMilli(w.Start).In(o.zone).Format(time.DateOnly), Page: printable(w.Key), PV: c.PV, UV: c.UV}
}

func withRank(r streams.Ranked[string], l outputLine) outputLine {
	l.Rank = r.Rank
	return l
}

// windowKeys encodes a page and the start of a window as Kafka Streams does.
func windowKeys(window time.Duration) serde.Serde[pageWindow] {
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

// writeJSON writes one object per line.
func (t *tally) writeJSON(out io.Writer) error {
	w := bufio.NewWriter(out)
	for _, r := range t.sorted() {
		if err := newOutputLine(r, t.get(r)).write(w); err != nil {
			return err
		}
	}
	for _, l := range t.sortedDays() {
		if err := l.write(w); err != nil {
			return err
		}
	}
	return w.Flush()
}

// write writes the line as JSON without escaping HTML, followed by a newline.
func (l outputLine) write(out io.Writer) error {
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	return enc.Encode(l)
}

// apply stores one record of an output topic. Its value is an output line or periodCounts. The key of a window has its page and start.
func (t *tally) apply(r *kgo.Record) error {
	if r.Value == nil { // with at-least-once, a replay deletes the ranks that a day may have had
		t.deleteDay(recordKey{r.Topic, string(r.Key)})
		return nil
	}
	var value struct {
		outputLine
		Period string `json:"period"`
		Start  int64  `json:"start_ms"`
	}
	if err := json.Unmarshal(r.Value, &value); err != nil {
		return fmt.Errorf("decode a value of %s: %w", r.Topic, err)
	}
	line := value.outputLine
	if value.Period != "" {
		t.setPeriod(value.Period, row{value.Start, line.Page}, pageCounts{line.PV, line.UV})
		return nil
	}
	if line.Day != "" {
		t.setDay(recordKey{r.Topic, string(r.Key)}, line)
	} else {
		key, err := windowKeys(t.window).Decode(r.Topic, r.Key)
		if err != nil {
			return fmt.Errorf("decode a key of %s: %w", r.Topic, err)
		}
		t.set(row{key.Start, key.Key}, pageCounts{line.PV, line.UV})
	}
	if t.update != nil {
		return t.update(line)
	}
	return nil
}
