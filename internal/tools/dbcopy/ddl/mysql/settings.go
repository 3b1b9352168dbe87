package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// setting is a global variable that changes what a statement does. The server has other databases, so the copy only names a difference.
type setting struct {
	name    string
	isFixed bool // the server reads it when it starts
	// matters reports whether two values that differ would show in the copied database. Without it, they do.
	matters func(x *comparison, source, target string) bool
}

func settings() []setting {
	return []setting{
		{name: "sql_mode"},
		{name: "transaction_isolation"},
		{name: "autocommit"},
		{name: "foreign_key_checks"},
		{name: "check_constraint_checks"},
		{name: "sql_safe_updates"},
		{name: "sql_auto_is_null"},
		{name: "sql_select_limit"},
		{name: "auto_increment_increment"},
		{name: "auto_increment_offset"},
		{name: "div_precision_increment"},
		{name: "default_week_format"},
		{name: "lc_time_names"},
		{name: "block_encryption_mode"},
		{name: "group_concat_max_len", matters: isLower},
		{name: "max_sp_recursion_depth", matters: isLower},
		{name: "explicit_defaults_for_timestamp", matters: (*comparison).changesTimestamps},
		{name: "event_scheduler", matters: (*comparison).changesEvents},
		{name: "lower_case_table_names", isFixed: true, matters: (*comparison).changesNames},
		{name: "innodb_ft_enable_stopword", matters: searches("InnoDB", "")},
		{name: "innodb_ft_min_token_size", isFixed: true, matters: searches("InnoDB", "")},
		{name: "ngram_token_size", isFixed: true, matters: searches("InnoDB", "`ngram`")},
		{name: "ft_min_word_len", isFixed: true, matters: searches("MyISAM", "")},
	}
}

// oldIsolation is the name of transaction_isolation before MariaDB 11.1.
const oldIsolation = "tx_isolation"

func (c *catalog) readSettings(ctx context.Context) error {
	names := []string{oldIsolation, "time_zone"}
	for _, s := range settings() {
		names = append(names, s.name)
	}
	rows, err := c.db.Rows(ctx, "SHOW GLOBAL VARIABLES WHERE variable_name IN ('"+strings.Join(names, "', '")+"')")
	if err != nil {
		return err
	}
	c.globals = map[string]string{}
	for _, row := range rows {
		c.globals[row[0]] = row[1]
	}
	c.globals["sql_mode"] = effectiveModes(c.globals["sql_mode"])
	rows, err = c.db.Rows(ctx, offsetsQuery())
	c.offsets = slices.Concat(rows...)
	return err
}

// effectiveModes sorts an sql_mode, and leaves out the names of combinations and the modes that some versions lack and no row depends on.
func effectiveModes(mode string) string {
	idle := strings.Fields("TRADITIONAL ANSI NO_AUTO_CREATE_USER NO_ENGINE_SUBSTITUTION NO_DIR_IN_CREATE NO_FIELD_OPTIONS NO_KEY_OPTIONS NO_TABLE_OPTIONS")
	modes := slices.Sorted(strings.SplitSeq(mode, ","))
	return strings.Join(slices.DeleteFunc(modes, func(m string) bool { return slices.Contains(idle, m) }), ",")
}

// offsetsQuery selects the offset of the server's time zone in each week of a year. The name does not tell: SYSTEM may be any zone.
func offsetsQuery() string {
	var offsets []string
	for day := 1; day <= 365; day += 7 {
		at := time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC).Format(time.DateTime)
		offsets = append(offsets, fmt.Sprintf("time_format(timediff(convert_tz('%s', '+00:00', @@global.time_zone), '%[1]s'), '%%H:%%i')", at))
	}
	return "SELECT " + strings.Join(offsets, ", ")
}

// global returns the server's name for a setting, or "" if it has none, and the value.
func (c *catalog) global(name string) (own, value string) {
	if _, found := c.globals[name]; !found && name == "transaction_isolation" {
		name = oldIsolation
	}
	if value, found := c.globals[name]; found {
		return name, value
	}
	return "", ""
}

func (x *comparison) compareSettings() (found []ddl.Difference) {
	add := func(name, ours, theirs, remedy string) {
		found = append(found, ddl.Difference{
			Object: ddl.Object{Kind: "setting", Name: name}, Phase: ddl.Cutover,
			Obstacle: fmt.Sprintf("the source's server has %q, and the target's %q. %s", ours, theirs, remedy),
		})
	}
	for _, s := range settings() {
		known, ours := x.from.global(s.name)
		switch name, theirs := x.to.global(s.name); {
		case known == "", name == "", ours == theirs, s.matters != nil && !s.matters(x, ours, theirs):
		case s.isFixed:
			add(s.name, ours, theirs, "It takes a server that was set up with "+name+"="+ours)
		default:
			add(s.name, ours, theirs, setGlobal(name, ours))
		}
	}
	if !slices.Equal(x.from.offsets, x.to.offsets) {
		add("time_zone", x.from.describeZone(), x.to.describeZone(), x.from.zoneRemedy())
	}
	return found
}

func setGlobal(name, value string) string {
	if value == "DISABLED" { // only for the start
		value = "OFF"
	}
	if _, err := strconv.ParseUint(value, 10, 64); err != nil {
		value = "'" + value + "'"
	}
	return "Change that in the target's configuration. Run there: SET GLOBAL " + name + " = " + value
}

// zoneOffsets returns the different offsets of the time zone, as in +01:00.
func (c *catalog) zoneOffsets() []string {
	offsets := slices.Compact(slices.Sorted(slices.Values(c.offsets)))
	for i, offset := range offsets {
		if !strings.HasPrefix(offset, "-") {
			offsets[i] = "+" + offset
		}
	}
	return offsets
}

func (c *catalog) describeZone() string {
	if zone := c.globals["time_zone"]; zone != "SYSTEM" {
		return zone
	}
	return "SYSTEM (" + strings.Join(c.zoneOffsets(), ", ") + ")"
}

func (c *catalog) zoneRemedy() string {
	switch zone, offsets := c.globals["time_zone"], c.zoneOffsets(); {
	case len(offsets) == 1:
		return setGlobal("time_zone", offsets[0])
	case zone != "SYSTEM":
		return setGlobal("time_zone", zone)
	}
	return "Set the target's time_zone to the name of the zone of the source's host, such as Europe/Paris"
}

// isLower reports whether the target has the lower one of two limits.
func isLower(_ *comparison, source, target string) bool {
	return cmp.Or(cmp.Compare(len(target), len(source)), cmp.Compare(target, source)) < 0
}

func (x *comparison) hasTable(meets func(*table) bool) bool {
	return slices.ContainsFunc(sorted(x.from.tables), func(t *table) bool { return x.isSelected(t.name) && meets(t) })
}

// changesTimestamps overlooks that later versions have another default, unless that decides whether MySQL takes NULL for the current time.
func (x *comparison) changesTimestamps(_, _ string) bool {
	series := func(c *catalog) []string { return strings.SplitN(c.variables["version"]+"..", ".", 3)[:2] }
	return slices.Equal(series(x.from), series(x.to)) || !x.to.isMariaDB() && x.hasTable(func(t *table) bool {
		return slices.ContainsFunc(t.columns, func(c *column) bool { return baseType(c.typ) == "timestamp" && c.has("NOT", "NULL") })
	})
}

func (x *comparison) changesEvents(source, target string) bool {
	return (source == "ON") != (target == "ON") && slices.ContainsFunc(x.from.programs, func(p *program) bool {
		return p.kind == kindEvent && !x.leftOut[x.object(p.kind, p.name)]
	})
}

// changesNames reports whether a name that the source understands could mean no table in the target, or another.
func (x *comparison) changesNames(_, target string) bool {
	seen := map[string]bool{}
	return target == "0" || x.hasTable(func(t *table) bool {
		isTaken := seen[x.to.fold(t.name)]
		seen[x.to.fold(t.name)] = true
		return isTaken
	})
}

// searches returns a test for a full-text index of an engine, whose definition has some text.
func searches(engine, text string) func(x *comparison, _, _ string) bool {
	return func(x *comparison, _, _ string) bool {
		return x.hasTable(func(t *table) bool {
			return t.engine == engine && slices.ContainsFunc(t.parts, func(p *part) bool {
				return strings.HasPrefix(p.text, "FULLTEXT ") && strings.Contains(p.text, text)
			})
		})
	}
}
