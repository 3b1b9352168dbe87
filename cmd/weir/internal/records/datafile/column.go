package datafile

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math/bits"
	"strings"

	"github.com/weirstream/weir/internal/tools/query/cell"
)

// readings is a set of ways to read a cell as something else than text.
type readings uint8

const (
	plain   readings = 1 << iota // a number as programs write it: 1234.5
	point                        // a number with a decimal point, and perhaps groups: 1,234.5
	comma                        // a number with a decimal comma, and perhaps groups: 1.234,5
	boolean                      // true or false, in any case
	instant                      // a date or a time in ISO 8601, which stays a string

	number = plain | point | comma
)

func readingsOf(text string) (found readings) {
	if strings.EqualFold(text, "true") || strings.EqualFold(text, "false") {
		return boolean
	}
	if text == "" || text[0] > '9' && !strings.HasPrefix(text, minusSign) {
		return 0
	}
	if len(text) >= len("2006-01-02") && text[4] == '-' {
		if _, _, ok := cell.ParseTime([]byte(text)); ok {
			return instant
		}
	}
	var buffer [40]byte
	if digits, ok := appendNumber(buffer[:0], text, '.'); ok {
		found = point
		if unsigned := strings.TrimLeft(text, "-"+minusSign); bytes.HasSuffix(digits, []byte(unsigned)) {
			found |= plain
		}
	}
	if _, ok := appendNumber(buffer[:0], text, ','); ok {
		found |= comma
	}
	return found
}

// isMissing reports whether text is what programs write for a missing value. In a column of text it is text: NA is Namibia.
func isMissing(text string) bool {
	switch text {
	case "", "NA", "N/A", "n/a", "#N/A", "NULL", "null", "None", `\N`:
		return true
	}
	return false
}

// sample is a cell that a message shows.
type sample struct {
	line int
	text string
}

// column has what the cells of a column have in common. The type is decided only after the last one, so that it is the same in all
// records, whatever their order.
type column struct {
	name   string
	isText bool     // the user has said so
	common readings // of the cells that are not text
	values int      // cells that are not missing
	texts  int      // those among them that share no reading with the earlier ones

	firstText  sample
	startsText bool   // firstText is the first value
	marked     sample // of the numbers with more than a sign and digits, the first that fits the fewest readings

	label   []byte   // the name in JSON, with its colon
	reading readings // the one that was chosen, or none for text
}

func (c *column) observe(text string, line int) {
	if text = strings.TrimSpace(text); isMissing(text) {
		return
	}
	c.values++
	found := readingsOf(text)
	if found&c.common == 0 {
		if c.texts++; c.texts == 1 {
			c.firstText, c.startsText = sample{line, strings.Clone(text)}, c.values == 1
		}
		return
	}
	isMarked := found&number != 0 && strings.TrimLeft(strings.TrimLeft(text, "-"+minusSign), "0123456789") != ""
	if isMarked && (c.marked.line == 0 || c.common&^found != 0) {
		c.marked = sample{line, strings.Clone(text)}
	}
	c.common &= found
}

// decide chooses the reading. lastLine is that of the last row. An error comes with its line.
func (c *column) decide(o Options, lastLine int) (line int, err error) {
	switch {
	case c.isText || c.values == c.texts:
	case c.texts > 0:
		isWord := !strings.ContainsAny(c.firstText.text, "0123456789")
		if c.texts == 1 && c.values > 2 && isWord && (c.startsText || c.firstText.line == lastLine) {
			return c.firstText.line, fmt.Errorf("%.40q is the only text in column %q. If this line is the header, give it with --header-line; "+
				"if it has units or totals, remove it; if it is data, add %s", c.firstText.text, c.name, c.textFlag())
		}
	case c.common&number == 0:
		c.reading = c.common
	default:
		return c.marked.line, c.decideNumber(o)
	}
	return 0, nil
}

// decideNumber takes a decimal mark without being told only if the file's own form confirms it: programs write plain numbers, and
// spreadsheets separate with semicolons where they have decimal commas. Elsewhere 1,5 may be a list, and 1.234 may be 1234.
func (c *column) decideNumber(o Options) error {
	hasSemicolons := o.Separator == ';'
	switch {
	case c.marked.line == 0:
		c.reading = plain
	case o.DecimalMark == '.':
		c.reading = c.common & point
	case o.DecimalMark == ',', hasSemicolons && c.common == comma:
		c.reading = c.common & comma
	case !hasSemicolons || c.common&comma == 0:
		c.reading = c.common & plain
	}
	if c.reading != 0 {
		return nil
	}
	flag := "--decimal-mark . or --decimal-mark ,"
	if marks := c.common &^ plain; bits.OnesCount8(uint8(marks)) == 1 {
		flag = map[readings]string{point: "--decimal-mark .", comma: "--decimal-mark ,"}[marks]
	}
	return fmt.Errorf("column %q has %.40q; use %s if it has numbers, or %s", c.name, c.marked.text, flag, c.textFlag())
}

func (c *column) textFlag() string {
	return "--text-field '" + strings.ReplaceAll(c.name, "'", `'\''`) + "'"
}

// appendCell appends the JSON of a cell that is not null.
func (c *column) appendCell(dst []byte, text string) ([]byte, error) {
	if c.reading == 0 {
		return jsontext.AppendQuote(dst, text)
	}
	ok := true
	switch text = strings.TrimSpace(text); {
	case isMissing(text):
		dst = append(dst, "null"...)
	case c.reading == instant:
		return jsontext.AppendQuote(dst, text)
	case c.reading == boolean:
		dst, ok = append(dst, strings.ToLower(text)...), readingsOf(text) == boolean
	case c.reading == comma:
		dst, ok = appendNumber(dst, text, ',')
	default:
		dst, ok = appendNumber(dst, text, '.')
	}
	if !ok {
		return nil, errors.New("the file has changed while it was read")
	}
	return dst, nil
}
