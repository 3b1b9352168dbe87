package mysql

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// The kinds of objects, besides those of package ddl.
const (
	kindCheck      = "check"
	kindForeignKey = "foreign key"
	kindPeriod     = "period"
	kindHistory    = "history"
	kindOption     = "table option"
	kindPartitions = "partitions"
	kindCounter    = "counter"
	kindDatabase   = "database"
	kindSequence   = "sequence"
	kindView       = "view"
	kindTrigger    = "trigger"
	kindEvent      = "event"
)

const primary = "PRIMARY"

// table is the result of SHOW CREATE TABLE, in parts.
type table struct {
	name       string
	columns    []*column
	parts      []*part // the indexes, constraints and periods
	collation  string
	engine     string
	counter    string // the next value of AUTO_INCREMENT, or ""
	options    []option
	versioned  bool
	partitions string
}

// column is the definition of a column.
type column struct {
	name, typ  string
	collation  string // of a text, also if it is the table's
	explicit   bool   // the definition names the collation
	attributes string
	doubted    bool // a question mark in it may stand for another character

	// printed is the definition as the target prints it, if that is known to differ.
	printed *column
}

// part is an index, a constraint or a period.
type part struct {
	kind, name, text string
	printed          string // as for a column
	refusal          string // the target's error, if it does not understand the part
}

type option struct{ name, value string }

// parseTable splits a definition. defaults has the collation of each character set, which older servers do not print.
func parseTable(name, text string, defaults map[string]string) *table {
	t := &table{name: name}
	_, items, rest := list(text)
	t.parseOptions(rest, defaults)
	for _, item := range items {
		if ts := lex(item, ""); ts.at(0).kind == identifier {
			t.columns = append(t.columns, parseColumn(item, ts, t.collation, defaults))
		} else {
			t.parts = append(t.parts, parsePart(item, ts))
		}
	}
	return t
}

func (t *table) parseOptions(text string, defaults map[string]string) {
	ts := lex(text, "")
	if at := ts.find("PARTITION", "BY"); at >= 0 { // MySQL puts it in a versioned comment
		t.partitions, ts = strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text[ts[at].from:]), "*/")), ts[:at]
	}
	t.versioned = ts.has("WITH", "SYSTEM", "VERSIONING")
	for i := 1; i < len(ts)-1; i++ {
		if !ts[i].is("=") {
			continue
		}
		switch name, value := text[ts[i-1].from:ts[i-1].to], ts[i+1].text; name {
		case "ENGINE":
			t.engine = value
		case "AUTO_INCREMENT":
			t.counter = value
		case "CHARSET":
			t.collation = defaults[collationName(value)]
		case "COLLATE":
			t.collation = collationName(value)
		case "DIRECTORY", "UNION", "INSERT_METHOD", "CONNECTION": // like a tablespace, these say where the source's server has the rows
		default:
			t.options = append(t.options, option{name, value})
		}
	}
}

// collationName returns the name by which all servers know a collation or a character set.
func collationName(name string) string {
	if name == "utf8" || strings.HasPrefix(name, "utf8_") {
		return "utf8mb3" + name[len("utf8"):]
	}
	return name
}

func charsetOf(collation string) string {
	charset, _, _ := strings.Cut(collation, "_")
	return charset
}

func parseColumn(text string, ts tokens, inherited string, defaults map[string]string) *column {
	i := 2
	for ts.at(i).depth > 0 || ts.at(i).is("(", ")", "unsigned", "zerofill", "COMPRESSED") {
		i++
	}
	end := ts[i-1].to
	if strings.HasPrefix(text[end:], "*/") {
		end += len("*/")
	}
	c := &column{name: ts[0].text, typ: text[ts[1].from:end]}
	if ts[1].is("char", "varchar", "tinytext", "text", "mediumtext", "longtext", "enum", "set") {
		c.collation = inherited
	}
	if ts.at(i).is("CHARACTER") {
		c.collation, c.explicit, end, i = defaults[collationName(ts[i+2].text)], true, ts[i+2].to, i+3
	}
	if ts.at(i).is("COLLATE") {
		c.collation, end = collationName(ts[i+1].text), ts[i+1].to
	}
	c.explicit, c.attributes = c.explicit || c.collation != "" && c.collation != inherited, text[end:]
	return c
}

func parsePart(text string, ts tokens) *part {
	p := &part{kind: ddl.Index, name: primary, text: text}
	switch {
	case ts.at(0).is("PRIMARY"):
		return p
	case ts.at(0).is("PERIOD"):
		p.kind, p.name = kindPeriod, ts.at(2).text
		return p
	case ts.at(2).is("FOREIGN"):
		p.kind = kindForeignKey
	case ts.at(2).is("CHECK"):
		p.kind = kindCheck
	}
	p.name = ts.at(slices.IndexFunc(ts, func(t token) bool { return t.kind == identifier })).text
	return p
}

// column returns the column with a name, or nil.
func (t *table) column(name string) *column {
	if i := slices.IndexFunc(t.columns, func(c *column) bool { return strings.EqualFold(c.name, name) }); i >= 0 {
		return t.columns[i]
	}
	return nil
}

// part returns the part of the same kind and name as another table's, or nil.
func (t *table) part(like *part) *part {
	if i := slices.IndexFunc(t.parts, func(p *part) bool { return p.kind == like.kind && strings.EqualFold(p.name, like.name) }); i >= 0 {
		return t.parts[i]
	}
	return nil
}

// all returns the parts of a kind.
func (t *table) all(kind string) []*part {
	return slices.DeleteFunc(slices.Clone(t.parts), func(p *part) bool { return p.kind != kind })
}

func (t *table) option(name string) (value string) {
	if i := slices.IndexFunc(t.options, func(o option) bool { return o.name == name }); i >= 0 {
		return t.options[i].value
	}
	return ""
}

// counted returns the AUTO_INCREMENT column, or nil.
func (t *table) counted() *column {
	if i := slices.IndexFunc(t.columns, func(c *column) bool { return c.has("AUTO_INCREMENT") }); i >= 0 {
		return t.columns[i]
	}
	return nil
}

// countedByGroup returns the AUTO_INCREMENT column if no index begins with it, which InnoDB does not allow.
func (t *table) countedByGroup() *column {
	if c := t.counted(); c != nil && t.leadingIndex(c.name) == nil {
		return c
	}
	return nil
}

// leadingIndex returns the first index that begins with a column, or nil.
func (t *table) leadingIndex(column string) *part {
	for _, p := range t.all(ddl.Index) {
		if names := p.columns(); len(names) > 0 && strings.EqualFold(names[0], column) {
			return p
		}
	}
	return nil
}

// rowKey returns the index that identifies a row, by which InnoDB also orders the rows, or nil. The server lists it first.
func (t *table) rowKey() *part {
	if indexes := t.all(ddl.Index); len(indexes) > 0 && (indexes[0].name == primary || t.rank(indexes[0]) == "unique") {
		return indexes[0]
	}
	return nil
}

// rank names a group of indexes. The server sorts the groups, and keeps the indexes of each in the order of their creation.
func (t *table) rank(index *part) string {
	rank := strings.ToLower(lex(index.text, "").at(0).text)
	if rank != "unique" {
		return rank
	}
	if slices.ContainsFunc(index.columns(), func(name string) bool { return t.column(name) == nil || !t.column(name).has("NOT", "NULL") }) {
		rank += " null"
	}
	if slices.ContainsFunc(lex(index.text, ""), func(t token) bool { return t.depth > 1 }) { // a prefix or an expression
		rank += " partial"
	}
	if lex(index.text, "").has("USING", "HASH") {
		rank += " hash"
	}
	return rank
}

// has reports whether the column has an attribute.
func (c *column) has(keywords ...string) bool {
	return strings.Contains(c.attributes, keywords[0]) && lex(c.attributes, "").has(keywords...)
}

// without returns the column without an attribute.
func (c *column) without(keywords ...string) *column {
	c = new(*c)
	if ts := lex(c.attributes, ""); ts.has(keywords...) {
		at := ts.find(keywords...)
		c.attributes = strings.TrimSuffix(c.attributes[:ts[at].from], " ") + c.attributes[ts[at+len(keywords)-1].to:]
	}
	if c.printed != nil {
		c.printed = c.printed.without(keywords...)
	}
	return c
}

// withoutCounter returns the column without AUTO_INCREMENT. MariaDB cannot hide it then, since an invisible column needs a default there.
func (c *column) withoutCounter() *column {
	if c.has("AUTO_INCREMENT") && !strings.Contains(c.asPrinted().attributes, "/*!80023") {
		c = c.without("INVISIBLE")
	}
	return c.without("AUTO_INCREMENT")
}

// defaultValue returns the position of the default in the attributes, if it is a string, a call or in parentheses.
func (c *column) defaultValue() (from, to int) {
	ts := lex(c.attributes, "")
	first := ts.find("DEFAULT") + 1
	if first == 0 {
		return 0, 0
	}
	last := first
	for ts.at(last+1).from == ts[last].to && last+1 < len(ts) || ts.at(last+1).depth > 0 {
		last++
	}
	return ts[first].from, ts[last].to
}

// plain returns the column with no attribute but whether it can be null.
func (c *column) plain() *column {
	c = new(*c)
	if c.has("NOT", "NULL") {
		c.attributes = " NOT NULL"
	} else {
		c.attributes = " NULL"
	}
	c.printed = nil
	return c
}

// definition returns the column as a statement has it, in a table with the source's collation.
func (c *column) definition() string {
	if c.explicit {
		return quote(c.name) + " " + c.typ + " CHARACTER SET " + charsetOf(c.collation) + " COLLATE " + c.collation + c.attributes
	}
	return quote(c.name) + " " + c.typ + c.attributes
}

// asPrinted returns the column as the target would print it.
func (c *column) asPrinted() *column {
	if c.printed != nil {
		return c.printed
	}
	return c
}

// equals reports whether the target's column is this one.
func (c *column) equals(theirs *column) bool {
	p := c.asPrinted()
	return p.name == theirs.name && p.typ == theirs.typ && p.collation == theirs.collation && p.attributes == theirs.attributes
}

// equals reports whether the target's part is this one.
func (p *part) equals(theirs *part) bool {
	if p.text == theirs.text || p.printed == theirs.text {
		return true
	}
	// Whether the server prints these defaults of a foreign key depends on how it was added.
	defaults := strings.NewReplacer(" on delete restrict", "", " on update restrict", "", " on delete no action", "", " on update no action", "")
	return p.kind == kindForeignKey && defaults.Replace(canonical(p.text)) == defaults.Replace(canonical(theirs.text))
}

// columns returns the names in the part's first parentheses.
func (p *part) columns() []string {
	_, items, _ := list(p.text)
	return lex(strings.Join(items, ","), "").names()
}

func (p *part) isUnique() bool { return p.name == primary || strings.HasPrefix(p.text, "UNIQUE ") }

// parent returns what a foreign key refers to. The database is "" for its own.
func (p *part) parent() (database, table string, columns []string) {
	_, _, after := list(p.text)
	before, items, _ := list(after)
	names := lex(before, "").names()
	if len(names) > 1 {
		database = names[0]
	}
	return database, names[len(names)-1], lex(strings.Join(items, ","), "").names()
}

// dropClause returns the clause of ALTER TABLE that removes the part.
func (p *part) dropClause() string {
	switch {
	case p.kind == kindCheck:
		return "DROP CONSTRAINT " + quote(p.name)
	case p.kind == kindForeignKey:
		return "DROP FOREIGN KEY " + quote(p.name)
	case p.name == primary:
		return "DROP PRIMARY KEY"
	}
	return "DROP INDEX " + quote(p.name)
}

// body returns the parentheses of CREATE TABLE, and the collation that the columns inherit.
func body(columns []*column, parts []*part, collation string) string {
	var lines []string
	for _, c := range columns {
		lines = append(lines, c.definition())
	}
	for _, p := range parts {
		lines = append(lines, p.text)
	}
	return " (\n  " + strings.Join(lines, ",\n  ") + "\n) " + collateClause(collation)
}

func collateClause(collation string) string {
	return "DEFAULT CHARSET=" + charsetOf(collation) + " COLLATE=" + collation
}
