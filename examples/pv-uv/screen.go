package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// drawScreen shows the tally as a table and redraws it every second.
func (t *tally) drawScreen(ctx context.Context, out io.Writer, url string) error {
	for {
		if _, err := io.WriteString(out, "\x1b[H\x1b[2J"+t.table(url)); err != nil || !sleep(ctx, time.Second) {
			return err
		}
	}
}

// table renders the newest windows and days, and their top pages, as text.
func (t *tally) table(url string) string {
	s := t.snapshot()
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	section := func(title string, lines []outputLine, label func(outputLine) string) {
		printf(w, "%s\tVIEWS\tVISITORS\n", title)
		for _, l := range lines {
			printf(w, "%.60s\t%d\t%d\n", label(l), l.PV, l.UV)
		}
	}
	window := func(l outputLine) string { return strings.NewReplacer("T", " ", "Z", "").Replace(l.Window) }
	page := func(l outputLine) string { return printableRunes(l.Page) }
	section("NEWEST WINDOWS (UTC)", s.Windows[max(0, len(s.Windows)-10):], window)
	section("\nTOP PAGES OF THE NEWEST", s.Top, page)
	if s.Zone != "" {
		section("\nNEWEST DAYS ("+s.Zone+")", s.Days, func(l outputLine) string { return l.Day })
		section("\nTOP PAGES OF THE NEWEST DAY", s.DayTop, page)
	}
	if s.Total.PV > 0 {
		printf(w, "\nWHOLE LOG\t%d\t%d\n", s.Total.PV, s.Total.UV)
	}
	_ = w.Flush()
	for _, message := range slices.Concat(s.Input.Gaps[max(0, len(s.Input.Gaps)-3):], s.Input.Problems) { // redrawing erases the log
		printf(&b, "\n%s\n", printableRunes(message))
	}
	if url != "" {
		_, _ = fmt.Fprintf(&b, "\ncharts: %s\n", url)
	}
	return b.String()
}

// printableRunes replaces control characters so that a page name cannot affect the terminal.
func printableRunes(page string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return '.'
		}
		return r
	}, page)
}

// isTerminal reports whether out is a terminal rather than a file or a pipe.
func isTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// printf prints a message for the user and ignores write errors.
func printf(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }
