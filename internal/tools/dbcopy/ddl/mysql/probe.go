package mysql

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	driver "github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// probePrefix begins the names of the objects that the target gets for a moment, so that it prints them.
const probePrefix = "weir_copy_probe"

// probed is how the target prints a definition.
type probed struct {
	table   *table
	view    *program
	refusal error // the server's
}

// refusalText returns the message of a server's error, without the statement.
func refusalText(err error) string {
	if e, ok := errors.AsType[*driver.MySQLError](err); ok {
		return e.Message
	}
	return err.Error()
}

// probeTable has the target print some columns and parts.
func (x *comparison) probeTable(ctx context.Context, t *table, parts []*part) (probed, error) {
	engine := "InnoDB"
	if t.countedByGroup() != nil {
		engine = "MyISAM"
	}
	create := "CREATE TEMPORARY TABLE " + probePrefix + body(t.columns, parts, t.collation) + " ENGINE=" + engine
	return x.probed.get(create, func() (p probed, err error) {
		const drop = "DROP TEMPORARY TABLE IF EXISTS " + probePrefix
		if err = x.target.Exec(ctx, x.inTableSession(t, drop, create)...); code(err) != 0 {
			return probed{refusal: err}, nil
		}
		if err == nil {
			err = x.target.Exec(ctx, "SET character_set_results = binary")
		}
		if err == nil {
			p.table, err = x.to.readTable(ctx, probePrefix)
		}
		return p, cmp.Or(err, x.target.Exec(ctx, sqldb.MySQLSettings, drop))
	})
}

// probe notes how the target prints a table's columns and parts, and which parts it refuses. It reports whether the target
// understands the columns.
func (x *comparison) probe(ctx context.Context, t *table) (understood bool, err error) {
	// A temporary table cannot have the others, which all servers print alike.
	parts := slices.DeleteFunc(slices.Clone(t.parts), func(p *part) bool {
		return p.kind == kindForeignKey || p.kind == kindPeriod || strings.HasPrefix(p.text, "FULLTEXT ")
	})
	whole, err := x.probeTable(ctx, t, parts)
	if err != nil || whole.table != nil {
		t.notePrinted(whole.table)
		return true, err
	}
	if !x.crossesFlavors() { // the texts decide
		return true, nil
	}
	needed := slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return !t.needs(p) })
	bare, err := x.probeTable(ctx, t, needed)
	if t.notePrinted(bare.table); bare.table == nil {
		return false, err
	}
	for _, p := range slices.DeleteFunc(parts, t.needs) {
		one, err := x.probeTable(ctx, t, append(slices.Clone(needed), p))
		if err != nil {
			return false, err
		}
		if t.notePrinted(one.table); one.refusal != nil {
			p.refusal = "the target does not understand " + p.text + " (" + refusalText(one.refusal) + "); create a counterpart yourself"
		}
	}
	return true, nil
}

func (t *table) notePrinted(printed *table) {
	if printed == nil {
		return
	}
	for _, c := range t.columns {
		c.printed = printed.column(c.name)
	}
	for _, p := range t.parts {
		if theirs := printed.part(p); theirs != nil {
			p.printed = theirs.text
		}
	}
}

// needs reports whether a table cannot be created without a part, or would be rebuilt for it.
func (t *table) needs(p *part) bool {
	counted := t.counted()
	return p.kind == kindPeriod || p.kind == ddl.Index && (p == t.rowKey() || p.name == "FTS_DOC_ID_INDEX" || counted != nil && p == t.leadingIndex(counted.name))
}

// printsAlike reports whether the target's view is what the statement of another would create.
func (x *comparison) printsAlike(ctx context.Context, want, theirs *program) (bool, error) {
	p, err := x.probed.get(want.mode+want.text, func() (p probed, err error) {
		probe := *want // a view cannot be temporary
		probe.name = probePrefix + "_" + strings.ToLower(rand.Text())
		probe.text = rewrite(want.text, "", func(ts tokens, i int) (string, bool) { return quote(probe.name), i == ts.find("VIEW")+1 })
		if err = x.target.Exec(ctx, x.inProgramSession(&probe, probe.text)...); code(err) != 0 {
			return probed{refusal: err}, x.target.Exec(ctx, sqldb.MySQLSettings)
		}
		if err == nil {
			err = x.target.Exec(ctx, "SET character_set_results = binary")
		}
		if err == nil {
			p.view, err = &probe, x.to.describe(ctx, &probe)
		}
		return p, cmp.Or(err, x.target.Exec(context.WithoutCancel(ctx), sqldb.MySQLSettings, "DROP VIEW IF EXISTS "+quote(probe.name)))
	})
	if p.refusal != nil { // it may use something that the target has yet to get
		delete(x.probed.current, want.mode+want.text)
	}
	return p.view != nil && strings.Replace(p.view.text, quote(p.view.name), quote(theirs.name), 1) == theirs.text, err
}
