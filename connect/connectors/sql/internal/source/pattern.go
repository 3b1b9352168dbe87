package source

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// pattern is an item of a list of tables: a name, with or without its schema, or a regular expression.
type pattern struct {
	key, text string
	name      database.Table
	regex     *regexp.Regexp // nil if text is not one
}

func newPattern(key, text string) pattern {
	regex, _ := regexp.Compile("^(?i:" + text + ")$") // it may still be a name
	return pattern{key: key, text: text, name: database.ParseTable(text), regex: regex}
}

func patterns(c plugin.Config, keys ...string) (all []pattern) {
	for _, key := range keys {
		for _, item := range c.List(key) {
			all = append(all, newPattern(key, item))
		}
	}
	return all
}

func (p pattern) isName() bool { return !strings.ContainsAny(p.text, `*+?[](){}|^$\`) }

// names reports whether the pattern begins with the name of a schema. user.* does not: it is for tables such as user_roles.
func (p pattern) names(schema string) bool {
	return strings.IndexAny(p.name.Name, "*+?{") != 0 && strings.EqualFold(p.name.Schema, schema) ||
		strings.HasPrefix(strings.ToLower(p.text), strings.ToLower(schema)+`\.`)
}

// matches reports whether the pattern is for a table. home is the MySQL database that the connection is in; its
// tables may be given without a schema.
func (p pattern) matches(t database.Table, home string) bool {
	if t.Schema == "" {
		t.Schema = home
	}
	switch {
	case strings.EqualFold(p.name.Name, t.Name) && (p.name.Schema == "" || strings.EqualFold(p.name.Schema, t.Schema)):
		return true
	case p.regex == nil:
		return false
	case p.regex.MatchString(t.Name):
		return true
	}
	return (t.Schema != home || p.qualified(home)) && p.regex.MatchString(t.String())
}

// qualified reports whether an expression is meant for names with their database. Without this test, order.* would
// choose every table of a database that is called orders.
func (p pattern) qualified(home string) bool {
	if strings.Contains(p.text, `\.`) || strings.Contains(p.text, "[.]") {
		return true
	}
	if p.key == "table.whitelist" || p.key == "table.blacklist" {
		return p.names(home)
	}
	if p.regex.MatchString(home + ".") { // the name of the database alone would decide
		return false
	}
	return strings.HasPrefix(p.text, ".*") || strings.HasPrefix(strings.ToLower(p.text), strings.ToLower(home)+".")
}

// refuseExclusions refuses an expression that would exclude nothing because Go cannot read it.
func refuseExclusions(value string) string {
	for _, p := range patterns(plugin.NewConfig(nil, map[string]string{"": value}), "") {
		if _, err := regexp.Compile(p.text); err != nil && !strings.ContainsAny(p.text[:1], "\"`") {
			return fmt.Sprintf("%v; use the syntax of RE2, which has no lookahead, or put a table's name in double quotes", err)
		}
	}
	return ""
}

// cutMapping reads an item such as regex:[a|b] or regex:a.
func cutMapping(item string) (regex string, columns []string) {
	at := strings.LastIndexByte(item, ':')
	if at < 0 {
		return "", nil
	}
	for name := range strings.SplitSeq(strings.Trim(item[at+1:], "[] "), "|") {
		if name = strings.TrimSpace(name); name != "" {
			columns = append(columns, name)
		}
	}
	return strings.TrimSpace(item[:at]), columns
}

func refuseMapping(value string) string {
	for _, item := range plugin.NewConfig(nil, map[string]string{"": value}).List("") {
		regex, columns := cutMapping(item)
		if regex == "" || len(columns) == 0 {
			return fmt.Sprintf("want regex:column or regex:[column|column], and not %q", item)
		}
		if _, err := regexp.Compile(regex); err != nil {
			return err.Error()
		}
	}
	return ""
}

// mapped returns the columns that a mapping has for a table, nil for none.
func mapped(c plugin.Config, key string, t database.Table, home string) []string {
	for _, item := range c.List(key) {
		if regex, columns := cutMapping(item); newPattern(key, regex).matches(t, home) {
			return columns
		}
	}
	return nil
}

// like returns a test for a pattern of SQL's LIKE. One without % is a name, since _ is common in names.
func like(text string) func(string) bool {
	if !strings.Contains(text, "%") {
		return func(name string) bool { return name == text || name == strings.ReplaceAll(text, `\_`, "_") }
	}
	regex := strings.NewReplacer(`\\_`, "_", `\\%`, "%", "_", ".", "%", ".*").Replace(regexp.QuoteMeta(strings.ToValidUTF8(text, "")))
	return regexp.MustCompile("^(?s:" + regex + ")$").MatchString
}
