package copies

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// row has the values that are not null, as text, by the names of their columns.
type row = map[string]string

// differenceOf describes how the rows in a copy or a topic differ from those of their table, or returns "".
func (d *database) differenceOf(t *table, place string, got []row) string {
	want, err := d.query(d.source, d.sql("SELECT * FROM `%s`", t.name))
	d.must(err)
	if got, want := d.lines(t, got), d.lines(t, want); !slices.Equal(got, want) {
		d.differing = t
		return fmt.Sprintf("table %s (%s)\nonly in the %s:\n%s\nonly in the source:\n%s",
			t.name, names(t.columns), place, without(got, want), without(want, got))
	}
	return ""
}

// lines returns rows in a form that does not depend on where they were read, sorted. The JDBC source says nothing of a dropped column.
func (d *database) lines(t *table, rows []row) (lines []string) {
	for _, r := range rows {
		var line []string
		for _, c := range t.columns {
			text := "NULL"
			if value, ok := r[c.name]; ok {
				text = strconv.Quote(neutral(c.kind, value))
			}
			line = append(line, text)
		}
		for _, name := range slices.Sorted(maps.Keys(r)) {
			if d.mode == capture && !t.has(name) && name != operationField {
				line = append(line, fmt.Sprintf("dropped:%s=%q", name, r[name]))
			}
		}
		lines = append(lines, strings.Join(line, " "))
	}
	slices.Sort(lines)
	return lines
}

// without returns the first few lines that are left when each of the others has canceled one.
func without(lines, others []string) string {
	lines = slices.Clone(lines)
	for _, other := range others {
		if i := slices.Index(lines, other); i >= 0 {
			lines = slices.Delete(lines, i, i+1)
		}
	}
	text := strings.Join(lines[:min(len(lines), 6)], "\n")
	return fmt.Sprintf("%s\n(%d in all)", shorten(text), len(lines))
}

func shorten(text string) string {
	return strings.NewReplacer(longText, "$long", strings.Repeat("é", 300), "é…").Replace(text)
}

// neutral returns a value as it reads on every server.
func neutral(kind, value string) string {
	switch kind {
	case "smallint", "int", "bigint", "money", "amount", "cents":
		if number, ok := new(big.Rat).SetString(value); ok {
			return number.RatString()
		}
	case "real", "double":
		if f, err := strconv.ParseFloat(value, 64); err == nil {
			return fmt.Sprint(f)
		}
	case "flag":
		return strings.NewReplacer("true", "1", "false", "0").Replace(value)
	case "list":
		return strings.Replace(value, "[]", "{}", 1)
	case "json":
		var document any
		if json.Unmarshal([]byte(value), &document) == nil {
			return fmt.Sprintf("%#v", document)
		}
	case "day", "time", "micros", "instant":
		return neutralTime(value)
	case "interval":
		return neutralInterval(value)
	}
	return value
}

// neutralTime takes a time without a zone to be in UTC, as the sinks do.
func neutralTime(value string) string {
	for _, layout := range []string{time.RFC3339, time.DateTime, "2006-01-02T15:04:05", time.DateOnly} {
		if at, err := time.Parse(layout, value); err == nil {
			return formatTime(at)
		}
	}
	return value
}

func formatTime(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }

var (
	isoInterval = regexp.MustCompile(`^P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?[\d.]+)S)?)?$`)
	// The JDBC source sends PostgreSQL's usual text.
	textInterval = regexp.MustCompile(`^(?:(-?\d+) years? ?)?(?:(-?\d+) mons? ?)?(?:(-?\d+) days? ?)?(?:(\d+):(\d+):([\d.]+))?$`)
)

// neutralInterval keeps months, days and the time apart, since each adds something else to a date.
func neutralInterval(value string) string {
	m := isoInterval.FindStringSubmatch(value)
	if m == nil {
		m = textInterval.FindStringSubmatch(value)
	}
	if m == nil {
		return value
	}
	number := func(text string) int {
		n, _ := strconv.Atoi(text) // a part that is left out is zero
		return n
	}
	seconds, _ := time.ParseDuration(m[6] + "s")
	clock := time.Duration(60*number(m[4])+number(m[5]))*time.Minute + seconds
	return fmt.Sprintf("%d months %d days %v", 12*number(m[1])+number(m[2]), number(m[3]), clock)
}
