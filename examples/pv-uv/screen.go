package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"
)

// drawScreen shows the tally as a table and redraws it every second.
func (t *tally) drawScreen(ctx context.Context, out io.Writer, url string) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		if _, err := io.WriteString(out, "\x1b[H\x1b[2J"+t.table(url)); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// table renders the newest windows and the top pages as text.
func (t *tally) table(url string) string {
	s := t.snapshot()
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "NEWEST WINDOWS (UTC)\tVIEWS\tVISITORS")
	for _, l := range s.Windows[max(0, len(s.Windows)-10):] {
		_, _ = fmt.Fprintf(w, "%s\t%d\t%d\n", strings.NewReplacer("T", " ", "Z", "").Replace(l.Window), l.PV, l.UV)
	}
	_, _ = fmt.Fprintln(w, "\nTOP PAGES OF THE NEWEST\tVIEWS\tVISITORS")
	for _, l := range s.Top {
		_, _ = fmt.Fprintf(w, "%.60s\t%d\t%d\n", printableRunes(l.Page), l.PV, l.UV)
	}
	_ = w.Flush()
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
