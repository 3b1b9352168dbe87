package ddl

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Ledger is the part of a table in the target in which one copy records what a comparison cannot tell: which objects the source has had,
// which tables the copy has created, and how to take back a cutover. It is in the target so that it is restored and lost with what it
// describes. A fact is written before the statements that it is about. docs/internals/file-formats.md has the format.
type Ledger struct {
	DB        *sqldb.DB
	Connector string // the copy's sink, as in Weir's other tables
}

// Facts are the content of a ledger. They have each object that the source has had since the copy began.
type Facts map[Object]Fact

// Fact is what a ledger knows about one object.
type Fact struct {
	Created bool     // only of tables, and with [Difference.Brings]
	Step    int      // the place of its Undo among all, from 1; or 0
	Undo    []string // takes back a step of the cutover, or a suspension
}

// The kinds of the entries that are not objects of the source.
const (
	cutoverKind   = "cutover"      // a cutover has begun
	provenKind    = "proven"       // it has passed all checks; the name is the copy's selection
	suspendedKind = "suspended"    // has the statements that restore an object
	ownKind       = "own column"   // it is known to be the user's
	ownTableKind  = "own table"    // the target had it before the source did, and it has not joined the copy
	ownRowsKind   = "own rows"     // the table's copy had rows when it joined, and has not been found empty since
	lostKind      = "lost changes" // see [Ledger.NoteLostChanges]
)

// OwnColumn returns the entry for a column of the target that is known to be the user's.
func OwnColumn(column Object) Object { return Object{ownKind, column.Name} }

// ownTable returns the entry for a table of the source whose name the target's user has taken.
func ownTable(table Object) Object { return Object{ownTableKind, table.Name} }

// HasSeen reports whether the source has had an object.
func (f Facts) HasSeen(o Object) bool {
	_, ok := f[o]
	return ok
}

// HasCreated reports whether the copy of a table was created by the copy.
func (f Facts) HasCreated(table sqldb.Name) bool { return f[TableObject(table)].Created }

// InCutover reports whether a cutover has begun, and has not been taken back. The sink must not write then.
func (f Facts) InCutover() bool { return f.HasSeen(Object{Kind: cutoverKind}) }

// Proven returns the selection of a copy whose cutover has passed all checks, or nil.
func (f Facts) Proven() *sqldb.Selection {
	for o := range f {
		if s := new(sqldb.Selection); o.Kind == provenKind && json.Unmarshal([]byte(o.Name), s) == nil {
			return s
		}
	}
	return nil
}

func (f Facts) lastStep() (last int) {
	for _, fact := range f {
		last = max(last, fact.Step)
	}
	return last
}

// steps returns the entries of the suspended objects, or else the objects that the cutover has resolved. The last is first.
func (f Facts) steps(suspended bool) (objects []Object) {
	for o, fact := range f {
		if fact.Step > 0 && (o.Kind == suspendedKind) == suspended {
			objects = append(objects, o)
		}
	}
	slices.SortFunc(objects, func(a, b Object) int { return cmp.Compare(f[b].Step, f[a].Step) })
	return objects
}

// Read returns all facts.
func (l Ledger) Read(ctx context.Context) (Facts, error) { return l.read(ctx, "1 = 1") }

// Summary returns only the facts about created objects and the cutover, which are far fewer.
func (l Ledger) Summary(ctx context.Context) (Facts, error) {
	return l.read(ctx, "(created = 1 OR step > 0 OR kind IN ('"+cutoverKind+"', '"+provenKind+"'))")
}

// CreatedByCopies returns the facts about the objects that any unfinished copy has created in a target.
func CreatedByCopies(ctx context.Context, db *sqldb.DB) (Facts, error) {
	return Ledger{DB: db}.readRows(ctx, " WHERE created = 1")
}

func (l Ledger) read(ctx context.Context, condition string) (Facts, error) {
	return l.readRows(ctx, l.where()+" AND "+condition)
}

func (l Ledger) readRows(ctx context.Context, where string) (Facts, error) {
	facts := Facts{}
	exists, err := l.exists(ctx)
	if exists {
		query := "SELECT kind, name, created, step, undo_statements FROM " + sqldb.LedgerTable + where
		err = l.DB.Each(ctx, query, func(row [][]byte) (err error) {
			fact := Fact{Created: string(row[2]) == "1"}
			if fact.Step, err = strconv.Atoi(string(row[3])); fact.Step > 0 {
				err = json.Unmarshal(row[4], &fact.Undo)
			}
			facts[Object{string(row[0]), string(row[1])}] = fact
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read table %s of %s: %w", sqldb.LedgerTable, l.DB.Endpoint, err)
	}
	return facts, nil
}

func (l Ledger) exists(ctx context.Context) (bool, error) {
	found, err := l.DB.Value(ctx, fmt.Sprintf([...]string{
		sqldb.PostgreSQL: "SELECT to_regclass('%s')",
		sqldb.MySQL:      "SELECT 1 FROM information_schema.tables WHERE table_schema = database() AND table_name = '%s'",
		sqldb.SQLite:     "SELECT 1 FROM sqlite_master WHERE name = '%s'",
	}[l.DB.Kind], sqldb.LedgerTable))
	return found != "", err
}

func (l Ledger) where() string { return " WHERE connector = " + l.DB.Kind.Text(l.Connector) }

// id returns the key of an object as SQL. A name may be longer than a key can be.
func id(o Object) string {
	sum := sha256.Sum256([]byte(o.Kind + "\x00" + o.Name))
	return fmt.Sprintf("'%x'", sum[:16])
}

// rowsPerStatement keeps a statement far below MySQL's max_allowed_packet.
const rowsPerStatement = 500

// Note adds the objects that the facts lack, to them and to the ledger.
func (l Ledger) Note(ctx context.Context, facts Facts, objects ...Object) error {
	kind := l.DB.Kind
	var rows []string
	for _, o := range objects {
		if !facts.HasSeen(o) {
			facts[o], rows = Fact{}, append(rows, fmt.Sprintf("(%s, %s, %s, %s, 0, 0, '')", kind.Text(l.Connector), id(o), kind.Text(o.Kind), kind.Text(o.Name)))
		}
	}
	if len(rows) == 0 {
		return nil
	}
	text, options, orIgnore := "TEXT", "", " ON CONFLICT DO NOTHING"
	if kind == sqldb.MySQL {
		text, options, orIgnore = "LONGTEXT", " CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", " ON DUPLICATE KEY UPDATE id = id"
	}
	exists, err := l.exists(ctx)
	if err == nil && !exists {
		err = l.DB.Exec(ctx, "CREATE TABLE IF NOT EXISTS "+sqldb.LedgerTable+" (connector VARCHAR(100) NOT NULL, id CHAR(32) NOT NULL, kind TEXT NOT NULL, "+
			"name TEXT NOT NULL, created INT NOT NULL, step INT NOT NULL, undo_statements "+text+" NOT NULL, PRIMARY KEY (connector, id))"+options)
	}
	for some := range slices.Chunk(rows, rowsPerStatement) {
		if err == nil {
			err = l.DB.Exec(ctx, "INSERT INTO "+sqldb.LedgerTable+" VALUES "+strings.Join(some, ", ")+orIgnore)
		}
	}
	return err
}

// SetCreated records whether the copy has created objects that have been noted.
func (l Ledger) SetCreated(ctx context.Context, created bool, objects ...Object) error {
	return l.each(ctx, "UPDATE "+sqldb.LedgerTable+" SET created = "+map[bool]string{false: "0", true: "1"}[created], objects...)
}

func (l Ledger) setUndo(ctx context.Context, o Object, step int, undo []string) error {
	text, err := json.Marshal(undo)
	if err != nil {
		return err
	}
	return l.each(ctx, fmt.Sprintf("UPDATE %s SET step = %d, undo_statements = %s", sqldb.LedgerTable, step, l.DB.Kind.Text(string(text))), o)
}

func (l Ledger) forget(ctx context.Context, o Object) error {
	return l.each(ctx, "DELETE FROM "+sqldb.LedgerTable, o)
}

// forgetAll removes the entries that the facts have, from them and from the ledger.
func (l Ledger) forgetAll(ctx context.Context, facts Facts, entries ...Object) error {
	entries = slices.DeleteFunc(slices.Clone(entries), func(o Object) bool { return !facts.HasSeen(o) })
	for _, o := range entries {
		delete(facts, o)
	}
	return l.each(ctx, "DELETE FROM "+sqldb.LedgerTable, entries...)
}

// each runs an UPDATE or a DELETE on the rows of objects.
func (l Ledger) each(ctx context.Context, statement string, objects ...Object) error {
	for some := range slices.Chunk(objects, rowsPerStatement) {
		ids := make([]string, len(some))
		for i, o := range some {
			ids[i] = id(o)
		}
		if err := l.DB.Exec(ctx, statement+l.where()+" AND id IN ("+strings.Join(ids, ", ")+")"); err != nil {
			return err
		}
	}
	return nil
}

// BeginCutover records that the sink is about to be stopped for a cutover.
func (l Ledger) BeginCutover(ctx context.Context) error {
	return l.Note(ctx, Facts{}, Object{Kind: cutoverKind})
}

// SetProven records that the cutover has passed all checks. The selection may be needed when the copy's directory is gone.
func (l Ledger) SetProven(ctx context.Context, selection sqldb.Selection) error {
	text, err := json.Marshal(selection)
	if err != nil {
		return err
	}
	return l.Note(ctx, Facts{}, Object{provenKind, string(text)})
}

// unprove precedes the first statement that takes back a cutover.
func (l Ledger) unprove(ctx context.Context) error {
	return l.DB.Exec(ctx, "DELETE FROM "+sqldb.LedgerTable+l.where()+" AND kind = '"+provenKind+"'")
}

// EndCutover records that the cutover has been taken back, and that the sink runs again.
func (l Ledger) EndCutover(ctx context.Context) error {
	return l.forget(ctx, Object{Kind: cutoverKind})
}

// Remove deletes the facts, and the table unless another copy uses it.
func (l Ledger) Remove(ctx context.Context) error {
	if exists, err := l.exists(ctx); !exists {
		return err
	}
	other, err := l.DB.Value(ctx, "SELECT 1 FROM "+sqldb.LedgerTable+" WHERE connector <> "+l.DB.Kind.Text(l.Connector)+" LIMIT 1")
	if err != nil {
		return err
	} else if other != "" {
		return l.DB.Exec(ctx, "DELETE FROM "+sqldb.LedgerTable+l.where())
	}
	return l.DB.Exec(ctx, l.DB.Kind.DropOwn(sqldb.LedgerTable))
}
