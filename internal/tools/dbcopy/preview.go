package dbcopy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// SchemaChange is something that a new copy will do to the target.
type SchemaChange struct {
	ddl.Object
	When       string   `json:"when"`
	Statements []string `json:"statements,omitempty"`
}

// previewSchema adds the changes of the target to the plan of a new copy, and says what has no counterpart there.
func (c *Copy) previewSchema(ctx context.Context, p *Plan) error {
	if p.Continues {
		return nil
	}
	target := c.Target
	if target == nil { // the file of SQLite does not exist yet
		empty, err := sqldb.Open(ctx, sqldb.Endpoint{Kind: sqldb.SQLite, Database: ":memory:"}, sqldb.Write)
		if err != nil {
			return err
		}
		defer empty.Close(ctx)
		target = empty
	}
	facts, err := ddl.Ledger{DB: target, Connector: c.Name.Sink()}.Read(ctx)
	if facts.InCutover() {
		p.Errors = append(p.Errors, fmt.Sprintf("copy %s was interrupted while it ended; run weir copy finish again, or weir copy remove", c.Name))
	}
	comparer := c.newComparer(target)
	if err != nil || len(p.Errors) > 0 {
		return err
	}
	comparison, err := comparer.Compare(ctx)
	if err != nil {
		return fmt.Errorf("compare the schemas: %w", err)
	}
	for _, entry := range ownRows(slices.Concat(p.Tables, p.AsideTables)) {
		facts[entry] = ddl.Fact{}
	}
	p.addSchema(ddl.Choose(comparison.Differences, facts, ddl.Everything(ddl.Cutover, true)))
	return nil
}

func (p *Plan) addSchema(choice ddl.Choice) {
	slices.SortStableFunc(choice.Due, func(a, b ddl.Difference) int { return cmp.Compare(a.Phase, b.Phase) })
	creates := map[string][]string{}
	for _, d := range choice.Due {
		when := [...]string{"before the rows", "after the rows", "once the copy is current", "in weir copy finish"}[d.Phase]
		if p.Schema = append(p.Schema, SchemaChange{d.Object, when, d.Statements}); d.CreatesTable() {
			creates[d.Name] = d.Statements
		}
	}
	for _, tables := range [][]plan.Table{p.Tables, p.AsideTables} {
		for i := range tables {
			tables[i].Create = creates[tables[i].Name]
		}
	}
	for _, d := range choice.Blocked {
		if d.CreatesTable() {
			p.Errors = append(p.Errors, fmt.Sprintf("%s cannot be created: %s; or leave it out with --exclude-table %s", d.Object, d.Obstacle, d.Table))
		} else {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s is not copied, so weir copy finish will ask for it: %s", d.Object, d.Obstacle))
		}
	}
}

// Script returns the statements that the target of a new copy will get, with a comment before those of each phase.
func (p *Plan) Script() (script []string) {
	for i, change := range p.Schema {
		if i == 0 || change.When != p.Schema[i-1].When {
			script = append(script, "-- "+change.When)
		}
		if len(change.Statements) == 0 {
			script = append(script, "-- copy "+change.String())
		}
		for _, statement := range change.Statements {
			script = append(script, strings.TrimRight(statement, "; \n")+";")
		}
	}
	return script
}
