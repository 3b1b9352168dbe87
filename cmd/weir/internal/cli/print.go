package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/readable"
)

// Print writes value as JSON with -o json, and otherwise the rows as a table.
func (c *CLI) Print(value any, header []string, rows [][]string) error {
	if c.JSON() {
		enc := json.NewEncoder(c.Out)
		enc.SetEscapeHTML(false)
		return enc.Encode(value)
	}
	if len(rows) == 0 {
		return nil
	}
	_, err := io.WriteString(c.Out, table(slices.Concat([][]string{header}, rows)))
	return err
}

// table aligns rows. Package tabwriter counts characters, so a name in Chinese or with accents would shift the cells after it.
func table(rows [][]string) string {
	var widths []int
	for _, row := range rows {
		for i, cell := range row[:max(len(row)-1, 0)] {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], DisplayWidth(Escape(cell)))
		}
	}
	var out strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			cell = Escape(cell)
			out.WriteString(cell)
			if i < len(row)-1 {
				out.WriteString(strings.Repeat(" ", widths[i]-DisplayWidth(cell)+2))
			}
		}
		out.WriteByte('\n')
	}
	return out.String()
}

// DisplayWidth returns the columns that text takes in a terminal.
func DisplayWidth(text string) (n int) {
	for _, r := range text {
		switch kind := width.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
			n += 2
		default:
			n++
		}
	}
	return n
}

// Escape escapes control characters and invalid UTF-8 in untrusted text, so that a terminal does not interpret them. It also escapes the
// characters that would change how the text beside it looks.
func Escape(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		quoted := strconv.Quote(text)
		text = quoted[1 : len(quoted)-1]
	}
	return readable.Escape(text)
}

var shellSafe = regexp.MustCompile(`^[\w./:@%+,-]+$`)

// ShellQuote quotes a word of a command that the user may paste into a shell.
func ShellQuote(word string) string {
	if shellSafe.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// outcome is the result for one item of a command, for example one topic.
type outcome struct {
	Name  string `json:"name"`
	OK    bool   `json:"ok"`
	Error string `json:"error,omitempty"`
}

// Report prints the outcome of each item, and returns an error if any failed. verb is a past participle, such as "created".
func (c *CLI) Report(verb string, results map[string]error) error {
	var outcomes []outcome
	var rows [][]string
	var failures []error
	for _, name := range slices.Sorted(maps.Keys(results)) {
		o, text := outcome{Name: name, OK: true}, verb
		if err := results[name]; err != nil {
			failures = append(failures, err)
			o.OK, o.Error, text = false, err.Error(), err.Error()
		}
		outcomes = append(outcomes, o)
		rows = append(rows, []string{name, text})
	}
	if err := c.Print(outcomes, []string{"NAME", "RESULT"}, rows); err != nil {
		return err
	}
	if len(failures) == 0 {
		return nil
	}
	summary := fmt.Sprintf("%d of %d not %s", len(failures), len(results), verb)
	if advice := securityAdvice(errors.Join(failures...)); advice != "" {
		summary += "\n" + advice
	}
	return errors.New(summary)
}

// WithMessage is [kafka.WithMessage].
func WithMessage(err error, message string) error { return kafka.WithMessage(err, message) }

// JSON reports whether the output format is JSON.
func (c *CLI) JSON() bool { return c.Output == "json" }

// PrintLine writes value as JSON with -o json, and otherwise line.
func (c *CLI) PrintLine(value any, line string) error {
	if c.JSON() {
		return c.Print(value, nil, nil)
	}
	_, err := fmt.Fprintln(c.Out, Escape(line))
	return err
}

// PrintLines writes lines of text. It is for output that is not JSON.
func (c *CLI) PrintLines(lines []string) error {
	for _, line := range lines {
		if err := c.PrintLine(nil, line); err != nil {
			return err
		}
	}
	return nil
}
