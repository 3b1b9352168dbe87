package ddl

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func TestChoose(t *testing.T) {
	ours, theirs, lacking := sqldb.Name{Table: "ours"}, sqldb.Name{Table: "theirs"}, sqldb.Name{Table: "lacking"}
	facts := Facts{TableObject(ours): {Created: true}, TableObject(theirs): {}, {Column, "dropped"}: {}, {Index, "gone"}: {}}
	differences := []Difference{
		{Object: Object{"type", "mood"}, Missing: true},
		{Object: TableObject(lacking), Table: lacking, Missing: true, Obstacle: "no"},
		{Object: Object{Index, "of lacking"}, Table: lacking, Missing: true},
		{Object: Object{"check", "unproven"}, Table: theirs, Suspends: true},
		{Object: Object{Index, "gone"}, Table: theirs, Surplus: true},
		{Object: Object{Column, "own"}, Table: theirs, Surplus: true, Phase: Current},
		{Object: Object{Column, "dropped"}, Table: theirs, Surplus: true, Phase: Current},
		{Object: TableObject(ours), Table: ours, Empties: true, Phase: Current},
		{Object: TableObject(theirs), Table: theirs, Empties: true, Phase: Current},
		{Object: Object{"trigger", "audit"}, Table: ours, Missing: true, Phase: Cutover},
	}
	onlyOurs := Goal{Phase: func(table sqldb.Name) Phase { return map[bool]Phase{true: Cutover, false: Untouched}[table == ours] }}
	for _, x := range []struct {
		goal Goal
		want string // due; held; blocked; foreign
	}{
		{Everything(Open, true), "mood,unproven,gone;;lacking;"},
		{Everything(Current, false), "mood,unproven,gone;dropped,ours;lacking,theirs;own"},
		{Everything(Cutover, true), "mood,gone,dropped,ours,audit;;lacking,theirs;own"},
		{onlyOurs, "audit;ours;;"},
	} {
		c := Choose(differences, facts, x.goal)
		var lists []string
		for _, list := range [][]Difference{c.Due, c.Held, c.Blocked, c.Foreign} {
			var names []string
			for _, d := range list {
				names = append(names, d.Name)
			}
			lists = append(lists, strings.Join(names, ","))
		}
		if got := strings.Join(lists, ";"); got != x.want {
			t.Errorf("got %s, want %s", got, x.want)
		}
	}
}

type target struct {
	t *testing.T
	*Resolver
}

func newTarget(t *testing.T) target {
	t.Helper()
	db, err := sqldb.Open(t.Context(), sqldb.Endpoint{Kind: sqldb.SQLite, Database: filepath.Join(t.TempDir(), "copy.db")}, sqldb.Write)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close(t.Context()) })
	return target{t, &Resolver{Ledger: Ledger{db, "sink"}, Recreate: func(_ context.Context, _ sqldb.Name, resolve func() error) error { return resolve() }}}
}

func (x target) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x target) facts() Facts {
	x.t.Helper()
	facts, err := x.Ledger.Read(x.t.Context())
	x.must(err)
	return facts
}

func (x target) resolve(due ...Difference) Outcome {
	x.t.Helper()
	facts := x.facts()
	for _, d := range due {
		x.must(x.Ledger.Note(x.t.Context(), facts, d.Object))
	}
	outcome, err := x.Resolve(x.t.Context(), facts, due)
	x.must(err)
	return outcome
}

func (x target) has(want string) {
	x.t.Helper()
	rows, err := x.Ledger.DB.Rows(x.t.Context(), "SELECT name FROM sqlite_master WHERE name NOT LIKE 'sqlite%' ORDER BY 1")
	if got := strings.NewReplacer("[", "", "]", "").Replace(fmt.Sprint(rows)); err != nil || got != want {
		x.t.Errorf("the target has %s (%v), want %s", got, err, want)
	}
}

func create(table, definition string) Difference {
	name := sqldb.Name{Table: table}
	return Difference{Object: TableObject(name), Table: name, Missing: true, Statements: []string{"BEGIN", "CREATE TABLE " + table + definition, "COMMIT"}}
}

func index(name, table string) Difference {
	return Difference{Object: Object{Index, name}, Table: sqldb.Name{Table: table}, Missing: true, Statements: []string{"CREATE INDEX " + name + " ON " + table + " (id)"}}
}

func TestFailureStopsNoOtherObject(t *testing.T) {
	x := newTarget(t)
	outcome := x.resolve(create("bad", "()"), index("i", "bad"), create("good", "(id)"), index("j", "good"))
	if len(outcome.Failures) != 1 || outcome.Failures[0].Name != "bad" || outcome.Resolved != 2 {
		t.Errorf("got %+v", outcome)
	}
	x.has("good j weir_schema")
	good := sqldb.Name{Table: "good"}
	if facts := x.facts(); facts.HasCreated(sqldb.Name{Table: "bad"}) || !facts.HasCreated(good) {
		t.Errorf("the ledger has %v", facts)
	}
	again := Difference{Object: TableObject(good), Table: good, Empties: true, Statements: []string{"DROP TABLE good", "CREATE TABLE good (id)"}}
	if outcome := x.resolve(again, index("stale", "good")); !outcome.Emptied {
		t.Errorf("got %+v", outcome)
	}
	x.has("good weir_schema")
	x.resolve(Difference{Object: TableObject(good), Table: good, Surplus: true, Statements: []string{"DROP TABLE good"}})
	if x.facts().HasSeen(TableObject(good)) {
		t.Error("a table that the user creates under that name would be dropped")
	}
}

type fixed Comparison

func (fixed) Digest(context.Context) (string, error)         { return "", nil }
func (f fixed) Compare(context.Context) (*Comparison, error) { return (*Comparison)(&f), nil }

func TestCutoverIsTakenBack(t *testing.T) {
	x, ctx := newTarget(t), t.Context()
	step := func(name, statement, undo string) Difference {
		return Difference{Object: Object{"trigger", name}, Phase: Cutover, Statements: []string{statement}, Undo: []string{undo}}
	}
	x.resolve(create("t", "(id)"), index("i", "t"))
	x.resolve(Difference{Object: Object{Index, "i"}, Suspends: true, Statements: []string{"DROP INDEX i"}, Undo: index("i", "t").Statements})
	x.must(x.Ledger.BeginCutover(ctx))
	failed := step("c", "nonsense", "DROP TABLE c")
	x.resolve(step("a", "CREATE TABLE a (id)", "DROP TABLE a"))
	x.resolve(step("b", "ALTER TABLE a RENAME TO b", "ALTER TABLE b RENAME TO a"), failed)
	x.must(x.Ledger.SetProven(ctx, sqldb.Selection{Tables: []string{"t"}}))
	facts, err := x.Ledger.Summary(ctx)
	if err != nil || !facts.InCutover() || fmt.Sprint(facts.Proven().Tables) != "[t]" {
		t.Fatal(facts, err)
	}
	if err := x.TakeBack(ctx, facts, fixed{Objects: []Object{failed.Object}}); err == nil {
		t.Error("an object that is there and cannot be taken back was forgiven")
	}
	x.must(x.TakeBack(ctx, x.facts(), fixed{Objects: []Object{failed.Object}, Differences: []Difference{failed}}))
	x.must(x.Ledger.EndCutover(ctx))
	x.has("t weir_schema")
	if facts = x.facts(); facts.InCutover() || facts.Proven() != nil || x.Restore(ctx, facts) != nil {
		t.Errorf("the ledger has %v", facts)
	}
	other := Ledger{x.Ledger.DB, "other"}
	x.must(other.BeginCutover(ctx))
	x.must(x.Ledger.Remove(ctx))
	x.has("i t weir_schema")
	x.must(other.Remove(ctx))
	x.has("i t")
}
