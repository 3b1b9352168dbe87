// Package ddl finds the kind of a statement in the binlog, and the tables and columns that it names. It relies on the server
// having accepted the statement, so unknown syntax is never an error.
package ddl

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Kind classifies a statement.
type Kind byte

// The kinds of statements.
const (
	Other Kind = iota // changes no base table
	CreateTable
	AlterTable // also CREATE INDEX and DROP INDEX
	DropTable
	RenameTable
	Truncate
	DropDatabase
	Write // changes rows. Tables may include some that it only reads, and is empty if they are unknown
	Begin // also XA START
	Commit
	Rollback
	Savepoint
	RollbackTo
	XAEnd
	XACommit
	XARollback
)

// Name is the name of a table.
type Name struct{ Database, Table string }

// String returns database.table.
func (n Name) String() string { return n.Database + "." + n.Table }

// Rename is one step of a statement that renames tables.
type Rename struct{ From, To Name }

// Statement describes a statement.
type Statement struct {
	Kind     Kind
	Tables   []Name
	Renames  []Rename // in order; both names are also in Tables
	Database string   // of DropDatabase
	Label    string   // the savepoint or XA id, in lower case
	Unlogged bool     // a DDL that may add or remove rows without row events, such as EXCHANGE PARTITION
	Removes  bool     // DROP PARTITION, TRUNCATE PARTITION or CREATE OR REPLACE, which only remove rows without row events

	IfNotExists bool // of CreateTable; MySQL logs it even if the table exists
	Like        Name // of CreateTable

	Clauses    []Clause // of CreateTable and AlterTable
	Charset    string   // of CONVERT TO CHARACTER SET
	Absorbed   Name     // the table that CONVERT TABLE makes a partition
	Rekeys     bool     // it may change the table's key
	DropsKey   bool     // it has DROP PRIMARY KEY
	References bool     // it may add a foreign key
	Unlinks    bool     // it may drop one

	Unclear  bool // its character set may hide clauses
	Anywhere bool // or the names of the tables that it changes

	Strict, MariaDB bool // as in the Session
}

// Session has the settings that the meaning of a statement depends on.
type Session struct {
	Database           string // the default database
	ANSIQuotes         bool
	NoBackslashEscapes bool
	LowerCaseNames     bool
	MariaDB            bool
	Strict             bool // the server refuses to adjust values
	Ambiguous          bool // a character can end in the byte of a backslash or a backtick
}

// Parse describes a statement.
func Parse(text string, session Session) Statement {
	s := parse(text, session)
	isUnreadable := func(text string) bool {
		return !utf8.ValidString(text) || session.Ambiguous && strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
	}
	s.Unclear = session.Ambiguous && isUnreadable(text) && (s.Kind == CreateTable || s.Kind == AlterTable)
	s.Anywhere = s.Unclear && s.Kind == AlterTable && namesOthers.MatchString(text) || isUnreadable(s.Database) ||
		slices.ContainsFunc(s.Tables, func(n Name) bool {
			return isUnreadable(n.Table) || n.Database != session.Database && isUnreadable(n.Database)
		})
	return s
}

// namesOthers matches the clauses of ALTER TABLE that can name another table.
var namesOthers = regexp.MustCompile(`(?i)\b(rename|exchange|convert)\b`)

func parse(text string, session Session) Statement {
	l := lexer{Session: session, rest: text}
	l.advance()
	for l.accept("SET") { // MariaDB's SET STATEMENT variable=value FOR statement
		if !l.accept("STATEMENT") || !l.skipPast("FOR") {
			return Statement{}
		}
	}
	switch {
	case l.is("BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "XA"):
		return l.parseControl()
	case l.accept("CREATE"):
		return l.parseCreate()
	case l.accept("ALTER"):
		return l.parseAlter()
	case l.accept("DROP"):
		return l.parseDrop()
	case l.accept("RENAME"):
		return l.parseRename()
	case l.accept("TRUNCATE"):
		l.accept("TABLE")
		return l.parseTarget(Truncate)
	}
	return l.parseWrite()
}

func (l *lexer) parseTarget(kind Kind) Statement {
	return Statement{Kind: kind, Tables: []Name{l.readName()}}
}

func (l *lexer) parseIndex() Statement {
	return Statement{Kind: AlterTable, Tables: []Name{l.readName()}, Rekeys: true}
}

// parseDefinition returns a statement with its table, and what applies to all definitions.
func (l *lexer) parseDefinition(kind Kind) Statement {
	s := l.parseTarget(kind)
	s.Strict, s.MariaDB, s.References = l.Strict, l.MariaDB, strings.Contains(strings.ToUpper(l.rest), "REFERENCES")
	return s
}

// readElements reads the columns of CREATE TABLE. It leaves l where it is.
func (l *lexer) readElements(s *Statement) {
	list := *l
	if list.is("(") && list.peek().is("LIKE") {
		list.advance()
	}
	if list.accept("LIKE") {
		s.Like = list.readName()
	} else if list.is("(") && !list.peek().is("SELECT") {
		list.readDefinitions(s)
	}
}

// readClauses reads the clauses of ALTER TABLE. It leaves l where it is.
func (l *lexer) readClauses(s *Statement) {
	list := *l
	if list.accept("WAIT") {
		list.advance()
	}
	list.accept("NOWAIT")
	list.readList(func() { list.readClause(s) })
}

// parseControl parses transaction control, which the server logs in a fixed form.
func (l *lexer) parseControl() Statement {
	switch {
	case l.accept("BEGIN"):
		return Statement{Kind: Begin}
	case l.accept("COMMIT"):
		return Statement{Kind: Commit}
	case l.accept("SAVEPOINT"):
		return Statement{Kind: Savepoint, Label: strings.ToLower(l.text)}
	case l.accept("ROLLBACK"):
		if l.accept("TO") {
			return Statement{Kind: RollbackTo, Label: strings.ToLower(l.text)}
		}
		return Statement{Kind: Rollback}
	}
	l.accept("XA")
	s := Statement{Label: strings.ToLower(strings.TrimSpace(l.rest))}
	switch {
	case l.is("START"):
		s.Kind = Begin
	case l.is("END"):
		s.Kind = XAEnd
	case l.is("COMMIT"):
		s.Kind = XACommit
	case l.is("ROLLBACK"):
		s.Kind = XARollback
	}
	return s
}

func (l *lexer) parseCreate() Statement {
	replaces := l.accept("OR") && l.accept("REPLACE")
	if replaces && l.is("DATABASE", "SCHEMA") {
		return l.parseDrop()
	}
	l.skip("UNIQUE", "FULLTEXT", "SPATIAL", "VECTOR")
	if l.accept("INDEX") && l.skipPast("ON") {
		return l.parseIndex()
	}
	if !l.accept("TABLE") {
		return Statement{}
	}
	conditional := l.is("IF")
	s := l.parseDefinition(CreateTable)
	l.readElements(&s)
	s.IfNotExists, s.Removes = conditional, replaces
	for ; l.kind != end && !s.Unlogged; l.advance() { // in row format, the server removes the query and logs its rows
		s.Unlogged = l.is("SELECT", "TABLE") || l.depth == 0 && l.is("VALUES")
	}
	return s
}

func (l *lexer) parseAlter() Statement {
	l.accept("ONLINE")
	dropsDuplicates := l.accept("IGNORE")
	l.accept("ONLINE")
	if !l.accept("TABLE") {
		return Statement{}
	}
	s := l.parseDefinition(AlterTable)
	l.readClauses(&s)
	s.Unlogged = s.Unlogged || dropsDuplicates
	for l.seek("RENAME", "TABLE", "DROP", "TRUNCATE", "IMPORT", "DISCARD") {
		switch {
		case l.accept("RENAME"):
			if !l.accept("COLUMN", "INDEX", "KEY") {
				l.accept("TO", "AS", "=")
				to := l.readName()
				s.Tables, s.Renames = append(s.Tables, to), []Rename{{From: s.Tables[0], To: to}}
			}
		case l.accept("TABLE"): // a partition is exchanged with it, or converted
			s.Tables, s.Unlogged = append(s.Tables, l.readName()), true
		case l.accept("DROP", "TRUNCATE"):
			s.Removes = s.Removes || l.is("PARTITION")
		default:
			l.advance()
			s.Unlogged = s.Unlogged || l.is("PARTITION", "TABLESPACE")
		}
	}
	return s
}

func (l *lexer) parseDrop() Statement {
	switch {
	case l.accept("DATABASE", "SCHEMA"):
		l.skip("IF", "EXISTS")
		return Statement{Kind: DropDatabase, Database: l.readIdentifier()}
	case l.accept("INDEX") && l.skipPast("ON"):
		return l.parseIndex()
	case l.accept("TABLE", "TABLES"):
		s := l.parseTarget(DropTable)
		for l.accept(",") {
			s.Tables = append(s.Tables, l.readName())
		}
		return s
	}
	return Statement{}
}

func (l *lexer) parseRename() Statement {
	if !l.accept("TABLE", "TABLES") {
		return Statement{}
	}
	s := Statement{Kind: RenameTable}
	for more := true; more; more = l.accept(",") {
		from := l.readName()
		l.skipPast("TO")
		to := l.readName()
		s.Tables, s.Renames = append(s.Tables, from, to), append(s.Renames, Rename{From: from, To: to})
	}
	return s
}

func (l *lexer) parseWrite() Statement {
	if l.accept("WITH", "ANALYZE") { // MariaDB's ANALYZE executes a statement
		l.seek("INSERT", "REPLACE", "UPDATE", "DELETE", "SELECT", "TABLE", "TABLES")
	}
	switch {
	case l.accept("INSERT", "REPLACE"):
		l.skip("LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY", "IGNORE", "INTO")
		return l.parseTarget(Write)
	case l.accept("LOAD") && l.skipPast("TABLE"):
		return l.parseTarget(Write)
	case l.accept("UPDATE"):
		l.skip("LOW_PRIORITY", "IGNORE")
		return Statement{Kind: Write, Tables: l.readReferences()}
	case l.accept("DELETE"):
		l.skipPast("FROM")
		return Statement{Kind: Write, Tables: l.readReferences()}
	case l.is("SELECT", "DO", "CALL"): // logged because a stored function changed rows
		return Statement{Kind: Write}
	}
	return Statement{}
}

// readReferences returns every name in the table references of an UPDATE or DELETE that may be that of a table.
func (l *lexer) readReferences() []Name {
	var names []Name
	expected := true
	for l.kind != end && (l.depth > 0 || !l.is("SET", "WHERE", "LIMIT", "RETURNING")) {
		if expected && l.kind != symbol && l.kind != literal {
			names, expected = append(names, l.readName()), false
			continue
		}
		expected = l.is(",", "JOIN", "STRAIGHT_JOIN", "USING", "OJ") || expected && l.is("(", ".")
		l.advance()
	}
	return names
}
