package mysql

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

func (x *comparison) crossesFlavors() bool { return x.from.isMariaDB() != x.to.isMariaDB() }

// collation returns the target's nearest collation. Without an equivalent, the one that tells all texts apart at least keeps
// every key.
func (x *comparison) collation(name string) string {
	if name == "" || x.to.collations[name] {
		return name
	}
	toMySQL := strings.NewReplacer("uca1400_nopad_", "0900_", "uca1400_", "0900_", "nopad_bin", "0900_bin")
	toMariaDB := strings.NewReplacer("0900_bin", "nopad_bin", "0900_", "uca1400_nopad_")
	charset := charsetOf(name)
	choices := []string{toMySQL.Replace(name), toMariaDB.Replace(name), strings.Replace(name, "_nopad", "", 1)}
	if strings.HasSuffix(name, "_ai_ci") {
		choices = append(choices, charset+"_unicode_520_ci", charset+"_unicode_ci")
	}
	choices = append(choices, charset+"_nopad_bin", charset+"_0900_bin", charset+"_bin", "utf8mb4_bin")
	nearest := choices[max(slices.IndexFunc(choices, func(choice string) bool { return x.to.collations[choice] }), 0)]
	if strings.HasSuffix(nearest, "_bin") && !strings.HasSuffix(name, "_bin") {
		x.lostCollations[name] = ddl.Difference{
			Object: ddl.Object{Kind: "collation", Name: name}, Phase: ddl.Cutover, Obstacle: "the target has nothing like it, and uses " + nearest,
		}
	}
	return nearest
}

// translate gives a text the target's names for the database, its sequences and the collations.
func (x *comparison) translate(text, mode string) string {
	if !strings.Contains(text, x.from.name) && !strings.Contains(strings.ToLower(text), "collate") {
		return text
	}
	return rewrite(text, mode, func(ts tokens, i int) (string, bool) {
		switch t := ts[i]; {
		case x.isDatabase(ts, i):
			return quote(x.to.name), x.to.name != x.from.name
		case x.isDatabase(ts, i-2) && x.from.sequences[t.text] != nil:
			return quote(x.targetName(t.text)), x.targetName(t.text) != t.text
		case ts.at(i-1).is("COLLATE") && t.kind == word:
			name := collationName(strings.ToLower(t.text))
			return x.collation(name), x.from.collations[name] && !x.to.collations[name]
		}
		return "", false
	})
}

// isDatabase reports whether a token qualifies a name with the source's database. A table may have the name of its database, so in
// shop.id, shop is the table if that has such a column.
func (x *comparison) isDatabase(ts tokens, i int) bool {
	if t := ts.at(i); !t.isName() || x.from.fold(t.text) != x.from.fold(x.from.name) || ts.at(i-1).is(".", "@") || !ts.at(i+1).is(".") {
		return false
	}
	next, namesake := ts.at(i+2), x.from.table(x.from.name)
	isObject := x.from.table(next.text) != nil || x.from.sequences[next.text] != nil ||
		slices.ContainsFunc(x.from.programs, func(p *program) bool { return strings.EqualFold(p.name, next.text) })
	mayBeObject := ts.at(i-1).is("FROM", "JOIN", "INTO", "UPDATE", "CALL") // or a column, as in EXTRACT and in ON DUPLICATE KEY UPDATE
	switch {
	case ts.at(i + 3).is("."):
		return true
	case namesake != nil && namesake.column(next.text) != nil:
		return isObject && mayBeObject
	}
	return isObject || mayBeObject
}

// lacksDatabase reports whether the target's server is without another database of the source's server, as far as its user sees.
func (x *comparison) lacksDatabase(name string) bool {
	isSystem := slices.Contains([]string{"mysql", "sys", "performance_schema"}, name)
	return !isSystem && x.from.fold(name) != x.from.fold(x.from.name) && !x.to.databases[x.to.fold(name)]
}

// missingDatabase returns such a database that a program uses, or "". The server notices that only when the program runs.
func (x *comparison) missingDatabase(p *program) string {
	ts := lex(p.text, p.mode)
	for i, t := range ts {
		isQualifier := t.isName() && ts.at(i+1).is(".") && (x.isTableName(ts, i) || ts.at(i-1).is("CALL") || ts.at(i+3).is("("))
		if isQualifier && x.from.databases[x.from.fold(t.text)] && x.from.table(t.text) == nil && x.lacksDatabase(t.text) {
			return t.text
		}
	}
	return ""
}

// quotesDatabase reports whether a program has a string that may stand for the source's database, although the target's has another name.
// Only the user knows whether it does. A string can reach any other program, as an argument, a result or a variable. So once one of them
// takes strings for names, each mention counts, and so does a string that ends as the name begins, like 'shop_' for shop_7. Otherwise only
// a mention that qualifies a table counts.
func (x *comparison) quotesDatabase(p *program) bool {
	if x.from.name == x.to.name {
		return false
	}
	name := x.from.fold(x.from.name)
	forms := []string{regexp.QuoteMeta(name) + "(?:[`\"]?\\.[`\"]?([\\w$]*)|[^\\w$])"}
	for i, c := range name {
		if i > 0 && (c == '_' || c == '-') {
			forms = append(forms, regexp.QuoteMeta(name[:i+1])+`['"]$`)
		}
	}
	mention, isMentioned := regexp.MustCompile(`(?:^|[^\w$]|\\[nrt])(?:`+strings.Join(forms, "|")+")"), false
	for _, t := range lex(p.text, p.mode) {
		if t.kind != literal {
			continue
		}
		for _, found := range mention.FindAllStringSubmatch(x.from.fold(t.text), -1) {
			if isMentioned = true; x.from.table(found[1]) != nil {
				return true
			}
		}
	}
	return isMentioned && slices.ContainsFunc(x.from.programs, (*program).takesStringsForNames)
}

// takesStringsForNames reports whether a program runs strings, reads the catalog, or asks for the name of its database.
func (p *program) takesStringsForNames() bool {
	ts := lex(p.text, p.mode)
	for i, t := range ts {
		if t.is("PREPARE", "EXECUTE") || t.is("DATABASE", "SCHEMA") && ts.at(i+1).is("(") ||
			t.isName() && slices.Contains([]string{"information_schema", "performance_schema"}, strings.ToLower(t.text)) {
			return true
		}
	}
	return false
}

// databaseObstacle says why a program would not find its databases in the target, or returns "".
func (x *comparison) databaseObstacle(p *program) string {
	if name := x.missingDatabase(p); name != "" {
		return usesDatabase(name)
	} else if x.quotesDatabase(p) {
		return "a string in it has the name of the database " + x.from.name + ", which is " + x.to.name + " in the target; create it there as it should be, and accept it"
	}
	return ""
}

func usesDatabase(name string) string {
	return "it uses the database " + name + ", which the target's user does not find on its server; copy that first"
}

// respell replaces the keywords for which the other flavor has its own.
func (x *comparison) respell(text string) string {
	switch {
	case !x.crossesFlavors():
		return text
	case x.to.isMariaDB(): // it skips the versioned comments of MySQL 8
		return strings.NewReplacer("/*!80023 INVISIBLE */", "INVISIBLE", "/*!80000 INVISIBLE */", "IGNORED").Replace(text)
	case strings.HasSuffix(text, " IGNORED"):
		return strings.TrimSuffix(text, "IGNORED") + "INVISIBLE"
	}
	return text
}

// adapt returns the table that the target should have.
func (x *comparison) adapt(source *table) *table {
	t := *source
	t.name, t.collation, t.columns, t.parts = x.targetName(source.name), x.collation(source.collation), nil, nil
	lacksAny := func(names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return source.column(name) != nil && x.excludes(source.name, name) })
	}
	for _, from := range source.columns {
		if x.excludes(source.name, from.name) {
			x.leftOut[x.object(ddl.Column, source.name, from.name)] = true
			continue
		}
		c, uses := *from, lex(from.attributes, "").names()
		if lacksAny(uses) { // a generated column gets the source's values instead
			c = *c.plain()
		}
		for _, name := range uses {
			x.usedNames[name] = true
		}
		c.collation, c.attributes = x.collation(c.collation), x.respell(x.translate(c.attributes, ""))
		if x.crossesFlavors() && x.from.isMariaDB() {
			c.forMySQL()
		}
		t.columns = append(t.columns, &c)
	}
	for _, from := range source.parts {
		if lacksAny(from.columns()) || from.kind == kindForeignKey && x.lacksParent(from) || x.isIdle(from) {
			x.leftOut[x.object(from.kind, source.name, from.name)] = true
		} else {
			t.parts = append(t.parts, x.adaptPart(*from, x.to.table(t.name)))
		}
	}
	if _, method, _ := list(t.partitions); lacksAny(lexedNames(strings.Join(method, ","))) {
		t.partitions, x.leftOut[x.object(kindPartitions, source.name)] = "", true
	}
	if x.crossesFlavors() { // the others are about storage, and mostly unknown to the other flavor
		t.options = slices.DeleteFunc(slices.Clone(t.options), func(o option) bool { return o.name != "COMMENT" })
	}
	return &t
}

// forMySQL replaces the types that only MariaDB has. It also puts parentheses around a default that MySQL takes only as an expression.
func (c *column) forMySQL() {
	if slices.Contains([]string{"uuid", "inet4", "inet6"}, c.typ) {
		c.typ = "varchar(45)"
	}
	from, to := c.defaultValue()
	first := lex(c.attributes[from:to], "").at(0)
	isCall := strings.HasSuffix(c.attributes[from:to], ")") && first.kind == word && !first.is("current_timestamp")
	if isCall || from < to && !first.is("NULL", "(") && isStored(baseType(c.typ), "text", "blob") {
		c.attributes = c.attributes[:from] + "(" + c.attributes[from:to] + ")" + c.attributes[to:]
	}
}

// lexedNames returns the words and the identifiers of a text.
func lexedNames(text string) (names []string) {
	for _, t := range lex(text, "") {
		if t.isName() {
			names = append(names, t.text)
		}
	}
	return names
}

// isIdle reports whether a check is not enforced, which MariaDB would overlook.
func (x *comparison) isIdle(p *part) bool {
	return x.crossesFlavors() && p.kind == kindCheck && lex(p.text, "").has("NOT", "ENFORCED")
}

func (x *comparison) lacksParent(key *part) bool {
	database, parent, columns := key.parent()
	return database == "" && (!x.isSelected(parent) || slices.ContainsFunc(columns, func(name string) bool { return x.excludes(parent, name) }))
}

// adaptPart adapts a part. The name of a constraint is unique in its database, so it changes like a table's, unless the target has it.
func (x *comparison) adaptPart(p part, existing *table) *part {
	p.text = x.respell(x.translate(p.text, ""))
	if p.kind != kindCheck && p.kind != kindForeignKey {
		return &p
	}
	if name := x.targetName(p.name); len(name) <= maxName && (existing == nil || existing.part(&p) == nil) {
		p.name = name
	}
	p.text = rewrite(p.text, "", func(ts tokens, i int) (string, bool) {
		if ts.at(i-1).is("REFERENCES") && !ts.at(i+1).is(".") {
			return quote(x.targetName(ts[i].text)), true
		}
		return quote(p.name), i == 1
	})
	return &p
}

const maxName = 64

// workingEngine returns the engine of a table while it is copied. The sink needs transactions, and an engine such as FEDERATED would
// write to other tables.
func (x *comparison) workingEngine(t *table) string {
	if x.to.engines[t.engine] == "YES" && x.engineObstacle(t) == "" {
		return t.engine
	}
	return "InnoDB"
}

func (x *comparison) engineObstacle(t *table) string {
	if slices.Contains([]string{"FEDERATED", "MRG_MYISAM", "CONNECT", "SPIDER", "BLACKHOLE"}, strings.ToUpper(t.engine)) {
		return "the engine " + t.engine + " does not keep the rows itself, so the copy is an ordinary table; replace it yourself after the cutover"
	}
	if _, found := x.to.engines[t.engine]; !found {
		return "the target lacks the engine " + cmp.Or(t.engine, "of the table") + "; install it"
	}
	return ""
}
