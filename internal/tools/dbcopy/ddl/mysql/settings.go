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

// setting is a global variable that changes what a statement stores or returns. The server has other databases, so the copy only names a
// difference. Those that only change its speed, its messages, or when it fails for a lack of time or memory, differ between any two servers.
type setting struct {
	name  string
	alias string // its name in some versions of MariaDB
	// usual is how a server without it behaves. If it is nil, the setting counts only if both servers have it.
	usual   *string
	isFixed bool // the server reads it when it starts
	// matters reports whether two values that differ would show in the copied database. Without it, they do.
	matters func(x *comparison, source, target string) bool
}

func settings() []setting {
	return []setting{
		{name: "sql_mode"},
		{name: "old_mode", usual: new("")},
		{name: "init_connect"},
		{name: "transaction_isolation", alias: "tx_isolation"},
		{name: "innodb_snapshot_isolation", usual: new("OFF")},
		{name: "innodb_rollback_on_timeout", isFixed: true},
		{name: "autocommit"},
		{name: "completion_type"},
		{name: "foreign_key_checks"},
		{name: "unique_checks"},
		{name: "check_constraint_checks", usual: new("ON")},
		{name: "default_storage_engine"},
		{name: "default_tmp_storage_engine", usual: new("InnoDB")},
		{name: "enforce_storage_engine", usual: new("")},
		{name: "sql_if_exists", usual: new("OFF")},
		{name: "updatable_views_with_limit"},
		{name: "standard_compliant_cte", usual: new("ON")},
		{name: "sql_safe_updates"},
		{name: "sql_auto_is_null"},
		{name: "sql_select_limit"},
		{name: "auto_increment_increment"},
		{name: "auto_increment_offset"},
		{name: "div_precision_increment"},
		{name: "default_week_format"},
		{name: "lc_time_names"},
		{name: "block_encryption_mode", usual: new("aes-128-ecb")},
		{name: "old_passwords", matters: changesHashes},
		{name: "default_regex_flags", usual: new("")},
		{name: "windowing_use_high_precision", usual: new("ON")},
		{name: "default_collation_for_utf8mb4"},
		{name: "character_set_collations", matters: (*comparison).isOneSeries},
		{name: "system_versioning_asof", usual: new("DEFAULT"), matters: (*comparison).keepsHistory},
		{name: "system_versioning_alter_history", matters: (*comparison).keepsHistory},
		{name: "max_allowed_packet", matters: losesRaisedPacket},
		{name: "max_sort_length", matters: isLower},
		{name: "cte_max_recursion_depth", alias: "max_recursive_iterations", matters: isLower},
		{name: "group_concat_max_len", matters: isLower},
		{name: "max_sp_recursion_depth", matters: isLower},
		{name: "explicit_defaults_for_timestamp", matters: (*comparison).changesTimestamps},
		{name: "event_scheduler", matters: (*comparison).changesEvents},
		{name: "lower_case_table_names", isFixed: true, matters: (*comparison).changesNames},
		{name: "innodb_ft_enable_stopword", matters: searches("InnoDB", "")},
		{name: "innodb_ft_min_token_size", isFixed: true, matters: searches("InnoDB", "")},
		{name: "innodb_ft_max_token_size", isFixed: true, matters: searches("InnoDB", "")},
		{name: "innodb_ft_server_stopword_table", matters: searches("InnoDB", "")},
		{name: "innodb_ft_user_stopword_table", matters: searches("InnoDB", "")},
		{name: "ngram_token_size", isFixed: true, matters: searches("InnoDB", "`ngram`")},
		{name: "ft_min_word_len", isFixed: true, matters: searches("MyISAM Aria", "")},
		{name: "ft_max_word_len", isFixed: true, matters: searches("MyISAM Aria", "")},
		{name: "ft_stopword_file", isFixed: true, matters: searches("MyISAM Aria", "")},
		{name: "ft_query_expansion_limit", isFixed: true, matters: searches("MyISAM Aria", "")},
		{name: "ft_boolean_syntax", matters: searches("MyISAM Aria", "")},
	}
}

func (c *catalog) readSettings(ctx context.Context) error {
	names := []string{"time_zone"}
	for _, s := range settings() {
		names = append(names, s.name, s.alias)
	}
	rows, err := c.db.Rows(ctx, "SHOW GLOBAL VARIABLES WHERE variable_name IN ('"+strings.Join(names, "', '")+"')")
	if err != nil {
		return err
	}
	c.globals = map[string]string{}
	for _, row := range rows {
		c.globals[row[0]] = row[1]
	}
	for _, name := range []string{"sql_mode", "old_mode"} {
		if mode, found := c.globals[name]; found {
			c.globals[name] = effectiveModes(mode)
		}
	}
	rows, err = c.db.Rows(ctx, offsetsQuery())
	c.offsets = slices.Concat(rows...)
	return err
}

// effectiveModes sorts an sql_mode or an old_mode, and leaves out the names of combinations and the modes that some versions lack and no row depends on.
func effectiveModes(mode string) string {
	idle := strings.Fields("TRADITIONAL ANSI NO_AUTO_CREATE_USER NO_ENGINE_SUBSTITUTION NO_DIR_IN_CREATE NO_FIELD_OPTIONS NO_KEY_OPTIONS NO_TABLE_OPTIONS " +
		"UTF8_IS_UTF8MB3 OLD_FLUSH_STATUS")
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
func (c *catalog) global(s setting) (own, value string) {
	if s.usual != nil {
		value = *s.usual
	}
	for _, name := range []string{s.name, s.alias} {
		if set, found := c.globals[name]; found {
			return name, cmp.Or(set, value)
		}
	}
	return "", value
}

func (x *comparison) compareSettings() (found []ddl.Difference) {
	add := func(name, ours, theirs, remedy string) {
		found = append(found, ddl.Difference{
			Object: ddl.Object{Kind: "setting", Name: name}, Phase: ddl.Cutover,
			Obstacle: fmt.Sprintf("the source's server has %q, and the target's %q. %s", ours, theirs, remedy),
		})
	}
	for _, s := range settings() {
		known, ours := x.from.global(s)
		switch name, theirs := x.to.global(s); {
		case s.usual == nil && (known == "" || name == ""), ours == theirs, s.matters != nil && !s.matters(x, ours, theirs):
		case name == "":
			add(s.name, ours, theirs, "It takes a server that has this setting")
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
		value = "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(value) + "'"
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

// losesRaisedPacket overlooks the defaults, which differ between versions. A function whose result exceeds the limit returns NULL.
func losesRaisedPacket(x *comparison, source, target string) bool {
	const largestDefault = "67108864"
	return isLower(x, source, target) && isLower(x, source, largestDefault)
}

func changesHashes(_ *comparison, source, target string) bool {
	return (source == "OFF" || source == "0") != (target == "OFF" || target == "0")
}

// isOneSeries reports whether the servers have the same defaults.
func (x *comparison) isOneSeries(_, _ string) bool {
	series := func(c *catalog) []string { return strings.SplitN(c.variables["version"]+"..", ".", 3)[:2] }
	return slices.Equal(series(x.from), series(x.to))
}

func (x *comparison) keepsHistory(_, _ string) bool {
	return x.hasTable(func(t *table) bool { return t.versioned })
}

func (x *comparison) hasTable(meets func(*table) bool) bool {
	return slices.ContainsFunc(sorted(x.from.tables), func(t *table) bool { return x.isSelected(t.name) && meets(t) })
}

// changesTimestamps overlooks that later versions have another default, unless that decides whether MySQL takes NULL for the current time.
func (x *comparison) changesTimestamps(source, target string) bool {
	return x.isOneSeries(source, target) || !x.to.isMariaDB() && x.hasTable(func(t *table) bool {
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

// searches returns a test for a full-text index of some engines, whose definition has some text.
func searches(engines, text string) func(x *comparison, _, _ string) bool {
	return func(x *comparison, _, _ string) bool {
		return x.hasTable(func(t *table) bool {
			return slices.Contains(strings.Fields(engines), t.engine) && slices.ContainsFunc(t.parts, func(p *part) bool {
				return strings.HasPrefix(p.text, "FULLTEXT ") && strings.Contains(p.text, text)
			})
		})
	}
}
