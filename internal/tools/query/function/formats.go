package function

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/query/value"
)

func (c *Catalog) addFormats() {
	t := c.text
	add2(c, "to_char", c.zone, t, t, func(v value.Value, format string) string {
		c.isNull = v.IsInfinite() || format == ""
		return c.toChar(v.AsTime(), format, true)
	})
	add2(c, "to_char", c.stamp, t, t, func(v value.Value, format string) string {
		c.isNull = v.IsInfinite() || format == ""
		return c.toChar(v.AsTime(), format, false)
	})
	add2(c, "to_char", c.numeric, t, t, c.formatNumber)
	add2(c, "strftime", t, c.zone, t, func(format string, v value.Value) string {
		return c.strftime(value.OfInt(c.finite(v)).AsTime(), format)
	})
	add2(c, "strptime", t, t, c.stamp, func(text, format string) value.Value { return c.parseTime(text, format, format) })
	add2(c, "to_timestamp", t, t, c.zone, func(text, format string) value.Value { return c.toTimestamp(text, format) })
	add2(c, "to_date", t, t, c.date, func(text, format string) value.Value {
		v := c.toTimestamp(text, format)
		return value.OfInt(v.Int - clockOf(v.Int))
	})
}

// keyword matches a part of a format of to_char: text in quotes, a keyword with the prefix that removes its padding, or one character.
var keyword = regexp.MustCompile(`(?s)"[^"\\]*"|(?i:(?:FM)?(?:HH24|HH12|HH|MI|SSSS|SS|MS|US|[AP]M|YYYY|YYY|YY|IYYY|IW|IDDD|ID|MONTH|MON|MM|DAY|DY|DDD|DD|D|WW|W|Q|TZ[HM]?|OF))|.`)

func (c *Catalog) toChar(t time.Time, format string, hasZone bool) string {
	isoYear, week := t.ISOWeek()
	hour := (t.Hour()+11)%12 + 1
	numbers := map[string][2]int{ // with their widths
		"HH24": {t.Hour(), 2}, "HH12": {hour, 2}, "HH": {hour, 2}, "MI": {t.Minute(), 2}, "SS": {t.Second(), 2}, "YYYY": {t.Year(), 4}, "YY": {t.Year() % 100, 2},
		"IYYY": {isoYear, 4}, "IW": {week, 2}, "ID": {(int(t.Weekday())+6)%7 + 1, 1}, "MM": {int(t.Month()), 2}, "DDD": {t.YearDay(), 3}, "DD": {t.Day(), 2},
		"D": {int(t.Weekday()) + 1, 1}, "WW": {(t.YearDay() + 6) / 7, 2}, "W": {(t.Day() + 6) / 7, 1}, "Q": {(int(t.Month()) + 2) / 3, 1},
	}
	words := map[string]string{
		"MONTH": fmt.Sprintf("%-9s", t.Month()), "MON": t.Format("Jan"), "DAY": fmt.Sprintf("%-9s", t.Weekday()), "DY": t.Format("Mon"), "AM": t.Format("PM"),
		"PM": t.Format("PM"), "MS": t.Format(".000")[1:], "US": t.Format(".000000")[1:], "OF": "+00", "TZ": map[bool]string{true: "UTC"}[hasZone],
	}
	return keyword.ReplaceAllStringFunc(format, func(part string) string {
		name, isBare := part, false
		if len(part) > 2 && strings.EqualFold(part[:2], "FM") {
			name, isBare = part[2:], true
		}
		upper := strings.ToUpper(name)
		isUniform := name == upper || name == strings.ToLower(name)
		if n, found := numbers[upper]; found && isUniform {
			return fmt.Sprintf("%0*d", map[bool]int{false: n[1]}[isBare], n[0])
		} else if word, found := words[upper]; found {
			return c.inCaseOf(name, map[bool]string{false: word, true: strings.TrimSpace(word)}[isBare])
		}
		return c.literalOf(part)
	})
}

// inCaseOf gives a word the case of its keyword.
func (c *Catalog) inCaseOf(name, word string) string {
	switch {
	case name == strings.ToUpper(name):
		return strings.ToUpper(word)
	case name == strings.ToLower(name):
		return strings.ToLower(word)
	case !strings.Contains("Month Day Dy", name):
		return c.literalOf(name)
	}
	return word
}

var plainPart = regexp.MustCompile(`^[^A-Za-z"\\]$`)

func (c *Catalog) literalOf(part string) string {
	if len(part) > 1 && part[0] == '"' {
		return part[1 : len(part)-1]
	} else if !plainPart.MatchString(part) {
		c.fail("a format cannot have %q here; put text in double quotes", part)
	}
	return part
}

var hasFraction = regexp.MustCompile(`%[36]f`)

func (c *Catalog) toTimestamp(text, format string) value.Value {
	directives := c.directivesOf(format)
	v := c.parseTime(text, directives, format)
	if !hasFraction.MatchString(directives) { // Go reads one after the seconds anyway
		v.Int -= clockOf(v.Int) % value.Second
	}
	if strings.Contains(directives, "%I") && !strings.Contains(directives, "%p") {
		c.fail("the format %q has 12 hours, but no AM; write HH24", format)
	}
	if t := v.AsTime(); t.Year() == 1969 && strings.Contains(directives, "%y") { // two digits begin at 1970, and in C at 1969
		return c.must(value.OfTime(t.AddDate(100, 0, 0)))
	}
	return v
}

// directivesOf translates the usual formats of to_date to those of strptime.
func (c *Catalog) directivesOf(format string) string {
	return keyword.ReplaceAllStringFunc(format, func(part string) string {
		directives := map[string]string{
			"YYYY": "%Y", "YY": "%y", "MM": "%m", "MON": "%b", "MONTH": "%B", "DD": "%d", "HH24": "%H", "HH12": "%I", "HH": "%I", "AM": "%p", "PM": "%p",
			"MI": "%M", "SS": "%S", "MS": "%3f", "US": "%6f",
		}
		if directive, found := directives[strings.ToUpper(part)]; found {
			return directive
		}
		return strings.ReplaceAll(c.literalOf(part), "%", "%%")
	})
}

var directive = regexp.MustCompile(`%.?`)

func (c *Catalog) strftime(t time.Time, format string) string {
	return directive.ReplaceAllStringFunc(format, func(part string) string {
		layouts := map[string]string{
			"%Y": "2006", "%m": "01", "%d": "02", "%H": "15", "%M": "04", "%S": "05", "%f": "05.000", "%j": "002", "%F": time.DateOnly, "%T": time.TimeOnly, "%%": "%",
		}
		if n, found := map[string]int64{"%s": t.Unix(), "%w": int64(t.Weekday())}[part]; found {
			return strconv.FormatInt(n, 10)
		} else if layouts[part] == "" {
			c.fail("the format cannot have %q; it knows %%Y %%m %%d %%H %%M %%S %%f %%j %%w %%s %%F %%T", part)
		}
		return t.Format(layouts[part])
	})
}

var (
	directiveOrWord   = regexp.MustCompile(`\.%[36]f|%.?|[A-SU-Ya-z0-9_]+`)
	adjacentDirective = regexp.MustCompile(`%[md]%`)
)

// layoutOf translates the format of C's strptime. Go's layouts cannot escape a literal word or number, so those are refused.
func layoutOf(format string) (layout string, err error) {
	parts := map[string]string{
		"%Y": "2006", "%y": "06", "%m": "1", "%b": "Jan", "%B": "January", "%d": "2", "%a": "Mon", "%A": "Monday", "%H": "15", "%I": "3", "%p": "PM",
		"%M": "04", "%S": "05", "%f": "999999999", ".%3f": ".000", ".%6f": ".000000", "%z": "Z0700", "%%": "%",
	}
	if adjacentDirective.MatchString(format) {
		parts["%m"], parts["%d"] = "01", "02"
	}
	return directiveOrWord.ReplaceAllStringFunc(format, func(part string) string {
		if parts[part] == "" {
			err = fmt.Errorf("the format cannot have %q; it knows %%Y %%y %%m %%b %%B %%d %%a %%A %%H %%I %%p %%M %%S .%%f %%z", part)
		}
		return parts[part]
	}), err
}

// parseTime returns the time in UTC. An error has the format as it was written.
func (c *Catalog) parseTime(text, directives, written string) value.Value {
	layout, err := cached(c.layouts, directives, layoutOf)
	c.check(err)
	t, err := time.Parse(layout, text)
	if err != nil {
		c.fail("%.40q does not have the format %q", text, written)
	} else if t.Year() == 0 {
		c.fail("the format %q has no year", written)
	}
	return c.must(value.OfTime(t))
}
