package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// program is a view, a routine, a trigger or an event. Each runs with the settings of the session that created it.
type program struct {
	kind, name  string
	table, when string // of a trigger, such as AFTER INSERT

	text      string // the statement without the definer, in charset; "" if the user may not read it
	definer   string // as user@host
	definerAt int    // its position in text
	broken    bool   // it is a view that uses something that does not exist

	mode, zone, charset, collation string
	databaseCollation              string // which its parameters and variables inherit
}

const programsQuery = `
	SELECT lower(routine_type), routine_name, '', '' FROM information_schema.routines WHERE routine_schema = database()
	UNION ALL SELECT 'event', event_name, '', '' FROM information_schema.events WHERE event_schema = database()`

const triggersQuery = `SELECT 'trigger', trigger_name, event_object_table, concat(action_timing, ' ', event_manipulation)
	FROM information_schema.triggers WHERE trigger_schema = database() ORDER BY 3, 4, action_order`

func (c *catalog) readPrograms(ctx context.Context) error {
	for _, query := range []string{programsQuery + " ORDER BY 1, 2", triggersQuery} { // a package precedes its body
		rows, err := c.db.Rows(ctx, query)
		if err != nil {
			return err
		}
		for _, row := range rows {
			if strings.HasPrefix(row[1], probePrefix) {
				continue
			}
			if err := c.readProgram(ctx, &program{kind: row[0], name: row[1], table: row[2], when: row[3]}); err != nil && !isGone(err) {
				return fmt.Errorf("%s %s: %w", row[0], row[1], err)
			}
		}
	}
	return nil
}

func (c *catalog) readProgram(ctx context.Context, p *program) error {
	const invalidView = 1356
	err := c.describe(ctx, p)
	if err == nil && p.kind == kindView {
		var warnings [][]string
		warnings, err = c.db.Rows(ctx, "SHOW WARNINGS")
		p.broken = slices.ContainsFunc(warnings, func(row []string) bool { return row[1] == fmt.Sprint(invalidView) })
	}
	if p.broken = p.broken || code(err) == invalidView; err != nil && !isDenied(err) && !p.broken {
		return err
	}
	c.programs = append(c.programs, p)
	return nil
}

// describe reads the definition of a program.
func (c *catalog) describe(ctx context.Context, p *program) error {
	rows, err := c.db.Rows(ctx, "SHOW CREATE "+strings.ToUpper(p.kind)+" "+quote(p.name))
	if len(rows) == 0 {
		return err
	}
	fields := []*string{&p.mode, &p.text, &p.charset, &p.collation, &p.databaseCollation}
	switch p.kind {
	case kindView:
		fields = fields[1:4]
	case kindEvent:
		fields = slices.Insert(fields, 1, &p.zone)
	}
	for i, field := range fields {
		*field = rows[0][i+1]
	}
	p.charset, p.collation, p.databaseCollation = collationName(p.charset), collationName(p.collation), collationName(p.databaseCollation)
	p.cutDefiner()
	p.spellResult(c.defaults)
	return nil
}

func (p *program) cutDefiner() {
	ts := lex(p.text, p.mode)
	at := ts.find("DEFINER", "=")
	if at < 0 {
		return
	}
	end := at + 2
	if p.definer = ts.at(end).text + "@"; ts.at(end + 1).is("@") { // a role of MariaDB has no host
		end += 2
		p.definer += ts.at(end).text
	}
	p.text, p.definerAt = p.text[:ts[at].from]+strings.TrimLeft(p.text[ts.at(end).to:], " "), ts[at].from
}

// spellResult writes the type that a function returns as all servers take it. Unlike the parameters, it is not the user's text.
func (p *program) spellResult(defaults map[string]string) {
	ts := lex(p.text, p.mode)
	at := ts.find("RETURNS")
	if p.kind != "function" || at < 0 {
		return
	}
	result, rest, _ := strings.Cut(p.text[ts[at].from:], "\n")
	if typ, charset, isText := strings.Cut(result, " CHARSET "); isText {
		charset, collation, _ := strings.Cut(charset, " COLLATE ")
		result = typ + " CHARSET " + collationName(charset) + " COLLATE " + cmp.Or(collationName(collation), defaults[collationName(charset)])
	}
	p.text = p.text[:ts[at].from] + result + "\n" + rest
}

// key identifies a program in the target.
func (x *comparison) key(p *program) string {
	if p.kind == kindView || p.kind == kindTrigger {
		return p.kind + " " + x.to.fold(p.name)
	}
	return p.kind + " " + strings.ToLower(p.name)
}

func (p *program) dropStatement() string {
	return "DROP " + strings.ToUpper(p.kind) + " IF EXISTS " + quote(p.name)
}

// inProgramSession surrounds statements with the settings of a program.
func (x *comparison) inProgramSession(p *program, statements ...string) []string {
	set := "SET character_set_client = " + p.charset + ", collation_connection = " + p.collation + ", sql_mode = '" + p.mode + "'"
	if p.zone != "" {
		set += ", time_zone = '" + p.zone + "'"
	}
	return slices.Concat([]string{set}, statements, []string{sqldb.MySQLSettings})
}

// createStatements returns the statements that replace a program of the target, or create it if that is nil.
//
// It keeps its definer if the target has that account, and its user may name it. Otherwise the program runs as that user.
func (x *comparison) createStatements(p, theirs *program) []string {
	text, definers := p.text, []string{p.definer}
	if theirs != nil {
		definers = []string{theirs.definer, p.definer}
	}
	if i := slices.IndexFunc(definers, func(d string) bool { return x.to.accounts[d] }); i >= 0 && x.to.grants.HasGlobal("SUPER", "SET USER", "SET_USER_ID", "SET_ANY_DEFINER") {
		at := strings.LastIndexByte(definers[i], '@')
		account := strings.TrimSuffix(quote(definers[i][:at])+"@"+quote(definers[i][at+1:]), "@``")
		text = text[:p.definerAt] + "DEFINER=" + account + " " + text[p.definerAt:]
	}
	if p.kind == kindView {
		return x.inProgramSession(p, strings.Replace(text, "CREATE", "CREATE OR REPLACE", 1))
	}
	statements := x.inProgramSession(p, text)
	if final := x.databaseCollation(); p.databaseCollation != final {
		statements = slices.Concat([]string{x.alterDatabase(p.databaseCollation)}, statements, []string{x.alterDatabase(final)})
	}
	// The session caches the collation of its database.
	statements = slices.Insert(statements, slices.Index(statements, text)-1, "USE "+quote(x.to.name))
	if theirs != nil {
		statements = slices.Insert(statements, 0, x.dropStatements(theirs)...)
	}
	return statements
}

// dropStatements returns the statements that drop a program. A package needs its sql_mode even for that.
func (x *comparison) dropStatements(p *program) []string {
	if strings.HasPrefix(p.kind, "package") {
		return x.inProgramSession(p, p.dropStatement())
	}
	return []string{p.dropStatement()}
}
