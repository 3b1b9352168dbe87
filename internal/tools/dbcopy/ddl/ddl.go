// Package ddl brings the schema of a copy's target to that of its source.
//
// One rule serves the start, the migrations and the cutover: compare the two catalogs, and resolve the differences whose phase has come.
// Nothing depends on how a difference arose, so every step can be repeated after a crash.
package ddl

import (
	"context"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A Comparer compares the catalogs of one pair of databases. It changes neither of them.
type Comparer interface {
	// Digest returns a text that changes with the source's catalog. It costs far less than Compare.
	Digest(ctx context.Context) (string, error)
	Compare(ctx context.Context) (*Comparison, error)
}

// A Finisher is a [Comparer] for databases with contents outside of the copied tables, which cost too much for every comparison.
type Finisher interface {
	// Contents is called once in a cutover, when the catalogs are equal. Each of its differences checks its own result.
	Contents(ctx context.Context) ([]Difference, error)
}

// Comparison is how the target's catalog differs from the selected part of the source's.
type Comparison struct {
	Objects     []Object     // all of the source
	Differences []Difference // in an order in which they can be resolved
}

// Object names something in a catalog, as the source does.
type Object struct {
	Kind string `json:"kind"` // such as table, column, index or foreign key
	Name string `json:"name"` // qualified, without quotes
}

// The kinds that this package treats in a way of their own. A [Comparer] may have any others.
const (
	Table  = "table"
	Column = "column"
	Index  = "index"
)

// String returns the kind and the name.
func (o Object) String() string { return o.Kind + " " + o.Name }

// Phase is how far a table has come. Each allows what the earlier ones do.
type Phase int8

// The phases.
const (
	// Open allows what a row needs, and what cannot reject or lose one: types, tables, new columns, wider types, and the removal of
	// constraints. The sink may be behind.
	Open Phase = iota
	// Loaded allows the key and the indexes that are not unique. The rows may be of different times.
	Loaded
	// Current allows what holds for the source's rows, such as unique indexes and NOT NULL. The target has every change from before the
	// comparison.
	Current
	// Cutover allows what acts by itself or on other tables, such as triggers, foreign keys and jobs, and the removal of tables. The
	// connectors are stopped.
	Cutover

	// Untouched allows nothing. It is for a table that has not joined the copy.
	Untouched Phase = -1
)

// Difference is an object that the target lacks, has in another form, or has alone.
type Difference struct {
	Object
	Table   sqldb.Name `json:"-"` // the source's table that it belongs to, if any
	Phase   Phase      `json:"-"`
	Missing bool       `json:"-"` // the target lacks the object
	Surplus bool       `json:"-"` // it is resolved only if the source once had the object; otherwise it is the user's
	Brings  bool       `json:"-"` // the ledger notes that the copy has created the object, as it does for every table

	Statements []string `json:"-"` // resolve it, on one connection
	// Then resolves the rest of it where statements do not suffice, as for large objects.
	Then func(ctx context.Context) error `json:"-"`
	// Undo takes back a difference of the cutover, so that the copy can go on. It may run although the statements have not.
	Undo []string `json:"-"`
	// Suspends reports that the statements remove what the source has too, but what would disturb the sink. It is not a difference in a
	// cutover, which finds the object missing. If the copy is removed instead, Undo restores it.
	Suspends bool `json:"-"`
	// Converts reports that the statements may round, cut or replace the values of a column.
	Converts bool `json:"-"`
	// Empties reports that the statements create an existing table again, so that its rows have to be copied again.
	Empties bool `json:"-"`

	// Obstacle says why it cannot be resolved and what to do, or is "".
	Obstacle string `json:"obstacle,omitempty"`
}
