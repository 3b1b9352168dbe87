package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// configurationQuery lists the tables and sequences in which extensions keep the user's data.
const configurationQuery = `SELECT nspname, relname, relkind = 'S', condition,
	(SELECT string_agg(format('"%s"', replace(attname, '"', '""')), ', ' ORDER BY attnum) FROM pg_attribute
		WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''), extname
	FROM pg_extension e CROSS JOIN unnest(extconfig, extcondition) u(id, condition) JOIN pg_class c ON c.oid = id
	JOIN pg_namespace n ON n.oid = relnamespace ORDER BY c.oid`

// configuration is a table of an extension.
type configuration struct {
	name      string // quoted
	condition string // "", or a WHERE clause for the rows that are not the extension's own
	columns   string
}

// extensionRows lists the rows that users have added to the tables of extensions. They come only now because some are scheduled jobs.
func (x *comparison) extensionRows(ctx context.Context) (differences []ddl.Difference, err error) {
	rows, err := x.from.Rows(ctx, configurationQuery)
	for _, row := range rows {
		name := sqldb.Name{Schema: row[0], Table: row[1]}
		if x.have.byName[ddl.Object{Kind: extensionKind, Name: row[5]}] == nil || row[2] != "t" && !x.selection.Includes(name) {
			continue
		}
		d := ddl.Difference{Object: ddl.Object{Kind: "extension rows", Name: name.String()}, Phase: ddl.Cutover}
		var problem error
		if table := (configuration{sqldb.PostgreSQL.Qualified(name), row[3], row[4]}); row[2] != "t" {
			x.watchContents(ctx, d.Object, summary("SELECT "+table.digest()+" FROM "+table.name+" "+table.condition))
			problem = x.compareRows(ctx, table, &d)
		} else if states, readErr := readSequences(ctx, x.from, []string{table.name}); readErr == nil {
			d.Statements = []string{setSequence(table.name, states[0])}
		} else {
			problem = readErr
		}
		if problem != nil {
			d.Obstacle = problem.Error()
		}
		if d.Obstacle != "" || d.Statements != nil || d.Then != nil {
			differences = append(differences, d)
		}
	}
	return differences, errors.Join(err, ctx.Err())
}

func (t configuration) digest() string {
	return "left(encode(sha256(convert_to(ROW(" + t.columns + ")::text, 'UTF8')), 'hex'), 32)"
}

// digests counts the rows by their digests.
func (t configuration) digests(ctx context.Context, db *sqldb.DB) (map[string]int, error) {
	counts := map[string]int{}
	err := db.Each(ctx, "SELECT "+t.digest()+" FROM "+t.name+" "+t.condition, func(row [][]byte) error {
		counts[string(row[0])]++
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("they cannot be read in %s: %w", db.Endpoint, err)
	}
	return counts, nil
}

// compare returns the target's rows, and how many it lacks and has alone.
func (t configuration) compare(ctx context.Context, from, to *sqldb.DB) (theirs map[string]int, missing, surplus int, err error) {
	ours, err := t.digests(ctx, from)
	if err != nil {
		return nil, 0, 0, err
	}
	theirs, err = t.digests(ctx, to)
	for digest, n := range ours {
		missing += max(n-theirs[digest], 0)
	}
	for digest, n := range theirs {
		surplus += max(n-ours[digest], 0)
	}
	return theirs, missing, surplus, err
}

// compareRows fills in a difference, unless the rows are equal. A row that only the target has may be its user's, and is never deleted.
func (x *comparison) compareRows(ctx context.Context, t configuration, d *ddl.Difference) error {
	theirs, missing, surplus, err := t.compare(ctx, x.from, x.to)
	if err != nil || missing+surplus == 0 {
		return err
	} else if surplus > 0 {
		return fmt.Errorf("the target has %d that the source lacks; to get the source's, run there: DELETE FROM %s", surplus, strings.TrimSpace(t.name+" "+t.condition))
	}
	kept := []string{"''"}
	for digest := range theirs {
		kept = append(kept, "'"+digest+"'")
	}
	slices.Sort(kept)
	d.Undo = []string{fmt.Sprintf("DELETE FROM %s WHERE ctid IN (SELECT ctid FROM %[1]s %s) AND %s NOT IN (%s)", t.name, t.condition, t.digest(), strings.Join(kept, ", "))}
	c := x.Comparer
	d.Then = func(ctx context.Context) error {
		return c.connect(ctx, func(from, to *sqldb.DB) error { return t.copyRows(ctx, from, to, theirs) })
	}
	return nil
}

// copyRows adds the rows that the target lacks, in one transaction, which it checks before a job can act on them.
func (t configuration) copyRows(ctx context.Context, from, to *sqldb.DB, present map[string]int) error {
	inserts := batch{db: to}
	if err := to.Exec(ctx, "BEGIN"); err != nil {
		return err
	}
	err := from.Each(ctx, "SELECT "+t.digest()+", "+t.columns+" FROM "+t.name+" "+t.condition, func(row [][]byte) error {
		if present[string(row[0])]--; present[string(row[0])] >= 0 {
			return nil
		}
		values := make([]string, len(row)-1)
		for i, value := range row[1:] {
			values[i] = sqldb.PostgreSQL.Literal(nil, value)
		}
		return inserts.add(ctx, "INSERT INTO "+t.name+" ("+t.columns+") OVERRIDING SYSTEM VALUE VALUES ("+strings.Join(values, ", ")+")")
	})
	if err == nil {
		err = inserts.flush(ctx)
	}
	if err != nil {
		return err
	}
	if _, missing, surplus, err := t.compare(ctx, from, to); err != nil {
		return err
	} else if missing+surplus > 0 {
		return errors.New("they differ after they were copied; stop the source's jobs, and check that the extension has the same version in the target")
	}
	return to.Exec(ctx, "COMMIT")
}

// batch sends many small statements together.
type batch struct {
	db         *sqldb.DB
	statements []string
	bytes      int
}

const maxBatchBytes = 4 << 20

func (b *batch) add(ctx context.Context, statement string) error {
	if b.statements, b.bytes = append(b.statements, statement), b.bytes+len(statement); b.bytes < maxBatchBytes {
		return nil
	}
	return b.flush(ctx)
}

// flush returns an error without the statements, which have the user's data.
func (b *batch) flush(ctx context.Context) error {
	statements := strings.Join(b.statements, ";")
	if b.statements, b.bytes = nil, 0; statements == "" {
		return nil
	}
	return errors.Unwrap(b.db.Exec(ctx, statements))
}
