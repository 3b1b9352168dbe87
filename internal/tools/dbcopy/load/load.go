// Package load copies the rows of tables between two servers of one kind, without decoding them: PostgreSQL's COPY is piped, and MySQL's
// rows become INSERT statements. A value arrives as it does through pg_dump or mysqldump.
//
// [Whole] copies one table in one transaction. A [Loader] copies many in ranges of their keys, and continues after a crash.
package load

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Table is a table of the source, and its copy.
type Table struct {
	From, To *sqldb.Table
	Columns  []*sqldb.Column // the selected ones of From
}

// written returns the columns that get values. The target computes its generated ones.
func (t Table) written() []*sqldb.Column {
	return slices.DeleteFunc(slices.Clone(t.Columns), func(c *sqldb.Column) bool {
		theirs := t.To.Column(c.Name)
		return theirs != nil && theirs.Generated != ""
	})
}

// targetColumns returns the list of the written columns, as the target spells them.
func (t Table) targetColumns(kind sqldb.Kind) string {
	var names []string
	for _, c := range t.written() {
		if theirs := t.To.Column(c.Name); theirs != nil {
			c = theirs
		}
		names = append(names, c.Name)
	}
	return kind.QuoteAll(names)
}

// Supports reports whether the copy holds every value of a table as it is: the servers are of one kind, and each column has the same type
// in both. Anything else needs a conversion, which is the sink's work.
func Supports(source, target *sqldb.Catalog, t Table) bool {
	if source.Kind != target.Kind || t.From == nil || t.To == nil {
		return false
	}
	return !slices.ContainsFunc(t.Columns, func(c *sqldb.Column) bool {
		theirs := t.To.Column(c.Name)
		switch {
		case theirs == nil, theirs.NotNull && !c.NotNull, theirs.Generated != "" && c.Generated == "":
			return true
		case c.Class == sqldb.Money && source.MoneyScale != target.MoneyScale:
			return true
		}
		return typeOf(c) != typeOf(theirs)
	})
}

// displayWidth matches what MariaDB prints of an integer type, and MySQL does not.
var displayWidth = regexp.MustCompile(`^(\w*int|year)\(\d+\)`)

// typeOf returns what decides the meaning of a column's bytes.
func typeOf(c *sqldb.Column) string {
	text := displayWidth.ReplaceAllString(c.Declared, "$1")
	if c.Dimensions > 0 {
		text += "[]"
	}
	if charset, _, _ := strings.Cut(c.Collation, "_"); charset != "" {
		text += " " + strings.TrimSuffix(charset, "mb3")
	}
	return text
}

// Whole replaces the rows of a table's copy in one transaction, and returns their number. The table needs no key. If where is not "", only
// the rows that meet this condition are deleted and copied. It writes on connections of its own.
//
// Foreign keys neither reject nor cascade, and PostgreSQL runs no triggers. Foreign partitions stay as they are.
func Whole(ctx context.Context, source, target *sqldb.DB, t Table, where string) (rows int64, err error) {
	p, err := openPipe(ctx, source, target)
	if err != nil {
		return 0, err
	}
	defer p.close(ctx)
	if where == "" {
		where = "1 = 1"
	}
	deletion, err := target.Deletion(ctx, t.To, where)
	if t.To.PartlyRemote {
		where = "(" + where + ") AND tableoid NOT IN (SELECT ftrelid FROM pg_foreign_table)"
	}
	if err == nil {
		err = p.begin(ctx, t)
	}
	if err == nil {
		err = p.exec(ctx, deletion)
	}
	if err == nil {
		rows, err = p.copy(ctx, t, where, func() {})
	}
	if err == nil {
		err = p.exec(ctx, "COMMIT")
	}
	if err != nil {
		return 0, fmt.Errorf("copy the rows of %s: %w", t.From.Name, err)
	}
	return rows, nil
}

const rowsPerReport = 10_000

// A pipe is a connection to the source and one to the target. After an error, it can only be closed.
type pipe interface {
	open(ctx context.Context) error
	// begin starts a transaction of the target that writes a table.
	begin(ctx context.Context, t Table) error
	// exec runs statements in the target.
	exec(ctx context.Context, statements ...string) error
	// copy adds the rows that meet a condition to the copy. It calls passed for every rowsPerReport of them.
	copy(ctx context.Context, t Table, where string, passed func()) (rows int64, err error)
	// split returns ascending keys that cut a table into ranges of about some bytes.
	split(ctx context.Context, t Table, key []*sqldb.Column, bytes int64) ([]bound, error)
	close(ctx context.Context)
}

func openPipe(ctx context.Context, source, target *sqldb.DB) (p pipe, err error) {
	if source.Kind != target.Kind || source.Kind == sqldb.SQLite {
		return nil, fmt.Errorf("rows cannot be piped from %s to %s", source.Kind, target.Kind)
	}
	var e ends
	if e.source, err = sqldb.Open(ctx, source.Endpoint, sqldb.Read); err != nil {
		return nil, err
	}
	if e.target, err = sqldb.Open(ctx, target.Endpoint, sqldb.Write); err != nil {
		e.source.Close(ctx)
		return nil, err
	}
	if p = (&postgresPipe{ends: e}); source.Kind == sqldb.MySQL {
		p = &mysqlPipe{ends: e}
	}
	if err := p.open(ctx); err != nil {
		p.close(ctx)
		return nil, err
	}
	return p, nil
}

type ends struct{ source, target *sqldb.DB }

func (e ends) close(ctx context.Context) {
	e.source.Close(ctx)
	e.target.Close(ctx)
}

// failure is what a failed range calls for.
type failure int8

const (
	transient failure = iota // another attempt
	conflict                 // a unique index has a value of the range from another time, or takes two values for one
	rejected                 // a server refuses the table, or one of its values
)

var errTriggers = errors.New("the target's table has triggers or foreign keys, and its user may not set session_replication_role")

func classify(err error) failure {
	if errors.Is(err, errTriggers) {
		return rejected
	}
	return max(classifyPostgres(err), classifyMySQL(err))
}
