package load

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Progress is the part of the target's table [sqldb.LoadsTable] that belongs to one copy.
//
// A table is loading for as long as it has rows there. Part 0 has its [Plan], or nothing before its load has begun. Each other part is a range
// that has been copied, with the number of its rows. One row without a name stays, and shows that the copy has written this database.
type Progress struct {
	Target    *sqldb.DB
	Connector string // the name of the copy's sink
}

// Plan is how a table is being loaded. It holds values and no SQL, so that nothing in the target can make the source run a statement.
type Plan struct {
	Start   int64             `json:"start"`   // the offset in the table's topic from which the sink replays the changes
	Columns map[string]string `json:"columns"` // their types, by name
	Key     []string          `json:"key"`
	Bounds  []bound           `json:"bounds,omitempty"`

	copied map[int]int64 // the rows of each range that has been copied
}

const createLoads = "CREATE TABLE IF NOT EXISTS " + sqldb.LoadsTable +
	" (connector VARCHAR(100) NOT NULL, name VARCHAR(200) NOT NULL, part INT NOT NULL, state %s NOT NULL, PRIMARY KEY (connector, name, part))%s"

// namesPerStatement keeps a statement short.
const namesPerStatement = 500

func (p Progress) from() string {
	return " FROM " + sqldb.LoadsTable + " WHERE connector = " + p.Target.Kind.Text(p.Connector)
}

func (p Progress) deletion(names ...string) string {
	literals := make([]string, len(names))
	for i, name := range names {
		literals[i] = p.Target.Kind.Text(name)
	}
	return "DELETE" + p.from() + " AND name IN (" + strings.Join(literals, ", ") + ")"
}

// insertion returns the statement that sets a part of some tables.
func (p Progress) insertion(part int, state string, names ...string) string {
	text, rows := p.Target.Kind.Text, make([]string, len(names))
	for i, name := range names {
		rows[i] = fmt.Sprintf("(%s, %s, %d, %s)", text(p.Connector), text(name), part, text(state))
	}
	return "INSERT INTO " + sqldb.LoadsTable + " VALUES " + strings.Join(rows, ", ")
}

// setting is insertion for part 0, which may exist.
func (p Progress) setting(state string, names ...string) string {
	if p.Target.Kind == sqldb.MySQL {
		return "REPLACE" + strings.TrimPrefix(p.insertion(0, state, names...), "INSERT")
	}
	return p.insertion(0, state, names...) + " ON CONFLICT (connector, name, part) DO UPDATE SET state = excluded.state"
}

// Begin makes tables load from the start, which empties their copies.
func (p Progress) Begin(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	statements := []string{fmt.Sprintf(createLoads, "TEXT", "")}
	if p.Target.Kind == sqldb.MySQL {
		statements[0] = fmt.Sprintf(createLoads, "LONGTEXT", " ENGINE=InnoDB CHARACTER SET utf8mb4 COLLATE utf8mb4_bin")
	}
	for some := range slices.Chunk(names, namesPerStatement) {
		statements = append(statements, p.setting("", some...))
	}
	return p.Target.Exec(ctx, statements...)
}

// End forgets the loads of tables.
func (p Progress) End(ctx context.Context, names []string) error {
	if exists, err := p.exists(ctx); !exists {
		return err
	}
	for some := range slices.Chunk(names, namesPerStatement) {
		if err := p.Target.Exec(ctx, p.deletion(some...)); err != nil {
			return err
		}
	}
	return nil
}

// MarkTarget makes [Progress.HasWritten] true for good.
func (p Progress) MarkTarget(ctx context.Context) error {
	return p.Target.Exec(ctx, p.setting("written", ""))
}

// HasWritten reports whether the copy has loaded rows into this database, or begun to.
func (p Progress) HasWritten(ctx context.Context) (bool, error) {
	rows, err := p.query(ctx, "SELECT 1"+p.from()+" AND state <> '' LIMIT 1")
	return len(rows) > 0, err
}

// Loading returns the names of the tables that are loading.
func (p Progress) Loading(ctx context.Context) (names []string, _ error) {
	rows, err := p.query(ctx, "SELECT name"+p.from()+" AND part = 0 AND name <> '' ORDER BY 1")
	for _, row := range rows {
		names = append(names, row[0])
	}
	return names, err
}

// Plans returns the plans of the tables that are loading. That of a table that is yet to begin is nil.
func (p Progress) Plans(ctx context.Context) (map[string]*Plan, error) {
	rows, err := p.query(ctx, "SELECT name, part, state"+p.from()+" AND name <> '' ORDER BY part")
	plans := map[string]*Plan{}
	for _, row := range rows {
		name, state := row[0], row[2]
		switch part, _ := strconv.Atoi(row[1]); {
		case part == 0:
			plan := &Plan{copied: map[int]int64{}}
			if json.Unmarshal([]byte(state), plan) != nil {
				plan = nil
			}
			plans[name] = plan
		case plans[name] != nil:
			plans[name].copied[part-1], _ = strconv.ParseInt(state, 10, 64) // it is only shown
		}
	}
	return plans, err
}

func (p Progress) query(ctx context.Context, query string) ([][]string, error) {
	exists, err := p.exists(ctx)
	var rows [][]string
	if exists {
		rows, err = p.Target.Rows(ctx, query)
	}
	if err != nil {
		return nil, fmt.Errorf("read the table %s of %s: %w", sqldb.LoadsTable, p.Target.Endpoint, err)
	}
	return rows, nil
}

func (p Progress) exists(ctx context.Context) (bool, error) {
	query := "SELECT 1 FROM information_schema.tables WHERE table_schema = database() AND table_name = '" + sqldb.LoadsTable + "'"
	if p.Target.Kind == sqldb.PostgreSQL {
		query = "SELECT to_regclass('" + sqldb.LoadsTable + "')"
	}
	found, err := p.Target.Value(ctx, query)
	return found != "", err
}
