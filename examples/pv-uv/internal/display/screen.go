package display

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

// DrawScreen shows the table with a footer, and redraws it every second until ctx is done.
func (t *Tally) DrawScreen(ctx context.Context, out io.Writer, footer string) error {
	for tick := time.Tick(time.Second); ; {
		if _, err := io.WriteString(out, "\x1b[H\x1b[2J"+t.Table()+footer); err != nil || !next(ctx, tick) {
			return err
		}
	}
}

// Table renders the newest windows and days, and their top pages, as text.
func (t *Tally) Table() string {
	s := t.snapshot()
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	section := func(title string, lines []Line, label func(Line) string) {
		printf(w, "%s\tVIEWS\tVISITORS\n", title)
		for _, l := range lines {
			printf(w, "%.60s\t%d\t%d\n", label(l), l.PV, l.UV)
		}
	}
	window := func(l Line) string { return strings.NewReplacer("T", " ", "Z", "").Replace(l.Window) }
	page := func(l Line) string { return printableRunes(l.Page) }
	section("NEWEST WINDOWS (UTC)", s.Windows[max(0, len(s.Windows)-10):], window)
	section("\nTOP PAGES OF THE NEWEST", s.Top, page)
	if s.Zone != "" {
		section("\nNEWEST DAYS ("+s.Zone+")", s.Days, func(l Line) string { return l.Day })
		section("\nTOP PAGES OF THE NEWEST DAY", s.DayTop, page)
	}
	if s.Total.PV > 0 {
		printf(w, "\nWHOLE LOG\t%d\t%d\n", s.Total.PV, s.Total.UV)
	}
	_ = w.Flush()
	for _, message := range slices.Concat(s.Input.Gaps[max(0, len(s.Input.Gaps)-3):], s.Input.Problems) { // redrawing erases the log
		printf(&b, "\n%s\n", printableRunes(message))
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

// IsTerminal reports whether out is a terminal rather than a file or a pipe.
func IsTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// printf writes to memory, which cannot fail.
func printf(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }
