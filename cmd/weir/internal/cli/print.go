package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"
)

// Print writes value as JSON, or as the rows of a table for people.
func (c *CLI) Print(value any, header []string, rows [][]string) error {
	if c.JSON() {
		enc := json.NewEncoder(c.Out)
		enc.SetEscapeHTML(false)
		return enc.Encode(value)
	}
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	if len(rows) > 0 {
		rows = slices.Concat([][]string{header}, rows)
	}
	for _, row := range rows {
		shown := make([]string, len(row))
		for i, cell := range row {
			shown[i] = Visible(cell)
		}
		if _, err := io.WriteString(w, strings.Join(shown, "\t")+"\n"); err != nil {
			return err
		}
	}
	return w.Flush()
}

// Visible escapes text, which anybody may have chosen, that a terminal would obey.
func Visible(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// outcome is what became of one item of a command, for example one topic.
type outcome struct {
	Name  string `json:"name"`
	OK    bool   `json:"ok"`
	Error string `json:"error,omitempty"`
}

// Report prints the outcome of each item and fails when one failed.
func (c *CLI) Report(did string, results map[string]error) error {
	var outcomes []outcome
	var rows [][]string
	failed := 0
	for _, name := range slices.Sorted(maps.Keys(results)) {
		o, text := outcome{Name: name, OK: true}, did
		if err := results[name]; err != nil {
			failed++
			o.OK, o.Error, text = false, err.Error(), err.Error()
		}
		outcomes = append(outcomes, o)
		rows = append(rows, []string{name, text})
	}
	if err := c.Print(outcomes, []string{"NAME", "RESULT"}, rows); err != nil {
		return err
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d not %s", failed, len(results), did)
	}
	return nil
}

// WithMessage adds what a broker says about an error, unless that is the error's own text.
func WithMessage(err error, message string) error {
	if err == nil || strings.HasSuffix(err.Error(), message) {
		return err
	}
	return fmt.Errorf("%w (%s)", err, message)
}

// JSON reports whether results are for programs.
func (c *CLI) JSON() bool { return c.Output == "json" }

// Tell writes value as JSON, or a line for people.
func (c *CLI) Tell(value any, line string) error {
	if c.JSON() {
		return c.Print(value, nil, nil)
	}
	_, err := fmt.Fprintln(c.Out, Visible(line))
	return err
}
