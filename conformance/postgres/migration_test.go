package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// migration changes the table @. Each statement is a transaction, unless a line break ends it. cause is that of its gap, or "" if it has
// none, or a minor one.
type migration struct{ setup, statements, cause string }

const (
	plainTable = "CREATE TABLE @ (id int PRIMARY KEY, a int, b int, s varchar(5), n numeric(8,2)); INSERT INTO @ VALUES (1, 2, 3, 'x', 4)"
	partitions = "CREATE TABLE @ (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1, 2); " +
		"INSERT INTO @ VALUES (1)"
	toasted = "CREATE TABLE @ (id int PRIMARY KEY, a int, s text); INSERT INTO @ VALUES (1, 2, 'x')"
	enums   = "CREATE TYPE @_e AS ENUM ('a'); CREATE DOMAIN @_d AS @_e; CREATE TYPE @_c AS (x int); " +
		"CREATE TABLE @ (id int PRIMARY KEY, e @_d[], c @_c); INSERT INTO @ VALUES (1, '{a}', '(1)')"
	newTable = "CREATE TABLE @ (id int PRIMARY KEY);\nINSERT INTO @ VALUES (1);\n"
	newLeaf  = "CREATE TABLE @_2 (LIKE @ INCLUDING ALL);\n"
	attach   = "ALTER TABLE @ ATTACH PARTITION @_2 DEFAULT"
	insert   = "; INSERT INTO @ (id) SELECT max(id) + 1 FROM @; "
)

func migrations() map[string]migration {
	return map[string]migration{
		"widened": {plainTable, "ALTER TABLE @ ALTER s TYPE varchar(40)" + insert + "ALTER TABLE @ ALTER a TYPE bigint" + insert +
			"ALTER TABLE @ ALTER n TYPE numeric(20,4); ALTER TABLE @ ALTER id TYPE bigint", "type of column"},
		"lengthened": {plainTable, "ALTER TABLE @ ALTER s TYPE varchar(40), ALTER n TYPE numeric(9,2)" + insert + "ALTER TABLE @ ALTER s TYPE text", ""},
		"constants": {plainTable, "ALTER TABLE @ ADD c numeric(8,2) NOT NULL DEFAULT 1.5, ADD d bool DEFAULT true, ADD e char(3) DEFAULT 'a', " +
			"ADD f timestamp DEFAULT '2026-01-02', ADD g text DEFAULT '', ADD h float8 DEFAULT -1e300, ADD i int" + insert, ""},
		"added_widened":  {plainTable, "ALTER TABLE @ ADD c int DEFAULT 5" + insert + "ALTER TABLE @ ALTER c TYPE bigint" + insert, "new column c"},
		"dropped":        {plainTable, insert + "ALTER TABLE @ DROP a; ALTER TABLE @ ADD c int" + insert + "ALTER TABLE @ DROP c" + insert, ""},
		"vacuumed":       {plainTable, "VACUUM FULL @; CLUSTER @ USING @_pkey; CREATE UNIQUE INDEX ON @ (a, id)", ""},
		"vacuumed_young": {toasted, "UPDATE @ SET a = 3; VACUUM FULL @; CLUSTER @ USING @_pkey", ""},
		"constrained":    {plainTable, "ALTER TABLE @ ALTER a SET DEFAULT 1, ALTER b SET NOT NULL; ALTER TABLE @ REPLICA IDENTITY FULL", ""},
		"created":        {"", plainTable + "; ALTER TABLE @ ALTER a TYPE bigint; ALTER TABLE @ ADD c int DEFAULT 5" + insert, "had rows"},
		"extended": {partitions, "CREATE TABLE @_2 PARTITION OF @ DEFAULT; INSERT INTO @ VALUES (5); " +
			"ALTER TABLE @ ADD c int DEFAULT 1", ""},
		"label_added":     {enums, "ALTER TYPE @_e ADD VALUE 'b' BEFORE 'a'; ALTER TYPE @_c RENAME ATTRIBUTE x TO y", ""},
		"filled":          {"", newTable, ""},
		"filled_widened":  {"", newTable + "ALTER TABLE @ ALTER id TYPE bigint", "had rows"},
		"filled_owned":    {"", newTable + "; ALTER TABLE @ OWNER TO pg_monitor", "had rows"},
		"filled_leaf":     {partitions, "CREATE TABLE @_2 PARTITION OF @ DEFAULT;\nINSERT INTO @ VALUES (5)", ""},
		"attached_filled": {partitions, newLeaf + attach + ";\nINSERT INTO @ VALUES (5)", "partition had rows"},
		"nested":          {plainTable, "BEGIN;\nSAVEPOINT p;\nALTER TABLE @ DROP n, ADD z int;\nRELEASE p;\nUPDATE @ SET a = 1;\nCOMMIT", ""},
		"to_numeric":      {plainTable, "ALTER TABLE @ ALTER a TYPE numeric" + insert + "ALTER TABLE @ ALTER b TYPE float8", "type of column"},
		"to_text":         {plainTable, insert + "ALTER TABLE @ ALTER a TYPE text", "type of column"},
		"to_timestamp":    {plainTable + "; ALTER TABLE @ ADD d date", insert + "ALTER TABLE @ ALTER d TYPE timestamp", "type of column"},

		"renamed":       {plainTable, "ALTER TABLE @ RENAME a TO z", "column a was renamed to z"},
		"renamed_back":  {plainTable, "ALTER TABLE @ RENAME a TO z" + insert + "ALTER TABLE @ RENAME z TO a", "was renamed"},
		"names_swapped": {plainTable, "ALTER TABLE @ RENAME a TO z; ALTER TABLE @ RENAME b TO a; ALTER TABLE @ RENAME z TO b", "was renamed"},
		"readded":       {plainTable, "ALTER TABLE @ DROP a; ALTER TABLE @ ADD a int", "a was dropped and added again"},
		"new_readded":   {plainTable, "ALTER TABLE @ ADD c int" + insert + "ALTER TABLE @ DROP c; ALTER TABLE @ ADD c int", "added again"},
		"stable":        {plainTable, "ALTER TABLE @ ADD c timestamptz DEFAULT now()", "new column c"},
		"volatile":      {plainTable, "ALTER TABLE @ ADD c serial", "new column c"},
		"identity":      {plainTable, "ALTER TABLE @ ADD c int GENERATED ALWAYS AS IDENTITY", "new column c"},
		"lost_default": {plainTable, "ALTER TABLE @ ADD c int DEFAULT 1; ALTER TABLE @ ALTER c SET DEFAULT 2" + insert +
			"UPDATE @ SET a = 1 WHERE id = 2; ALTER TABLE @ ALTER a TYPE bigint", "type of column"},
		"no_number":       {plainTable, "ALTER TABLE @ ADD c numeric(4) DEFAULT 'NaN'; UPDATE @ SET c = 1", "new column c"},
		"label_renamed":   {enums, "ALTER TYPE @_e RENAME VALUE 'a' TO 'z'", "enum label"},
		"attribute_added": {enums, "ALTER TYPE @_c ADD ATTRIBUTE y int", "composite type"},
		"new_label_renamed": {"", "CREATE TYPE @_e AS ENUM ('a'); CREATE TABLE @ (e @_e); INSERT INTO @ VALUES ('a'); " +
			"ALTER TYPE @_e RENAME VALUE 'a' TO 'z'", "enum label"},
		"filled_unlogged": {"", strings.Replace(newTable, "TABLE", "UNLOGGED TABLE", 1) + "ALTER TABLE @ SET LOGGED", "had rows"},
		"filled_computed": {"", newTable + "ALTER TABLE @ ADD c timestamptz DEFAULT now()", "new column c"},
		"filled_attached": {partitions, newLeaf + "INSERT INTO @_2 VALUES (5);\n" + attach + insert, "partition had rows"},
		"nested_attached": {partitions, "BEGIN;\n" + newLeaf + "SAVEPOINT p;\nINSERT INTO @_2 VALUES (5);\nRELEASE p;\n" + attach +
			";\nCOMMIT", "partition had rows"},
		"explained": {plainTable, "ALTER TABLE @ ADD c int DEFAULT 1; UPDATE @ SET c = 2; ALTER TABLE @ ALTER a TYPE bigint", "type of column"},
		"key_restored": {plainTable, "ALTER TABLE @ REPLICA IDENTITY FULL, ADD c int DEFAULT 1; " +
			"ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, c); ALTER TABLE @ DROP c; ALTER TABLE @ ADD PRIMARY KEY (id)", "record key"},
		"new_computed":       {"", plainTable + "; ALTER TABLE @ ADD c timestamptz DEFAULT now()", "new column c"},
		"converted":          {plainTable, "ALTER TABLE @ ALTER a TYPE int USING a * 2", "rewritten"},
		"upper":              {plainTable, "ALTER TABLE @ ALTER s TYPE text USING upper(s)", "rewritten"},
		"rounded":            {plainTable, "ALTER TABLE @ ALTER n TYPE numeric(8,1)", "rewritten"},
		"euros":              {plainTable, "ALTER TABLE @ ALTER a TYPE numeric(12,2) USING a / 100.0", "type of column a"},
		"zoned":              {plainTable + "; ALTER TABLE @ ADD d timestamp DEFAULT '2026-01-02'", "ALTER TABLE @ ALTER d TYPE timestamptz", "type of column d"},
		"fleeting":           {partitions, "CREATE TABLE @_2 PARTITION OF @ DEFAULT; INSERT INTO @ VALUES (5); DROP TABLE @_2", "detached or dropped"},
		"rekeyed":            {plainTable, "ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (a)", "record key"},
		"moved":              {strings.ReplaceAll(plainTable, "@", "old_@"), "ALTER TABLE old_@ RENAME TO @", "renamed from public.old_moved"},
		"moved_back":         {plainTable, "ALTER TABLE @ RENAME TO @_x; DELETE FROM @_x; ALTER TABLE @_x RENAME TO @", "public.moved_back_x"},
		"recreated":          {plainTable, "DROP TABLE @; " + partitions, "another table had its name"},
		"included":           {strings.ReplaceAll(plainTable, "@", "hidden"), "ALTER TABLE hidden RENAME TO @", "had rows"},
		"truncated":          {plainTable, "TRUNCATE @", "truncated"},
		"unlogged":           {plainTable, "ALTER TABLE @ SET UNLOGGED" + insert + "ALTER TABLE @ SET LOGGED", "rewritten"},
		"converted_vacuumed": {toasted, "ALTER TABLE @ ALTER a TYPE int USING a * 2; VACUUM FULL @", "rewritten"},
		"unlogged_vacuumed":  {toasted, "ALTER TABLE @ SET UNLOGGED" + insert + "ALTER TABLE @ SET LOGGED; VACUUM FULL @", "rewritten"},
		"truncated_vacuumed": {toasted, "TRUNCATE @; VACUUM FULL @", "truncated"},
		"detached":           {partitions, "ALTER TABLE @ DETACH PARTITION @_1; DROP TABLE @_1", "detached or dropped"},
		"emptied":            {partitions, "TRUNCATE @_1", "TRUNCATE of a partition"},
		"attached": {partitions, "CREATE TABLE @_2 (LIKE @ INCLUDING ALL); INSERT INTO @_2 VALUES (5); " +
			"ALTER TABLE @ ATTACH PARTITION @_2 DEFAULT", "partition had rows"},
		"keyless": {
			"CREATE TABLE @ (a int); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1), (1)",
			"ALTER TABLE @ RENAME a TO z", "was renamed",
		},
	}
}

func (d *database) script(table, statements string) {
	d.t.Helper()
	for statement := range strings.SplitSeq(strings.ReplaceAll(statements, "@", table), "; ") {
		d.run(statement)
	}
}

func (t *task) awaitNote(text string) {
	t.d.t.Helper()
	t.ReadUntil(text+" in the status", func() bool { return strings.Contains(t.Conditions, text) })
}

// drain returns the records up to the one of a new row in the table done.
func (t *task) drain() (all []*plugin.Record) {
	t.d.t.Helper()
	t.d.run("INSERT INTO done DEFAULT VALUES")
	for done := false; !done; {
		for _, r := range t.Next(1) {
			if strings.HasSuffix(r.Topic, ".done") {
				done = true
			} else if !r.Value.IsNull() {
				all = append(all, r)
			}
		}
	}
	return all
}

// readWhile returns the records that arrive while a condition holds.
func (t *task) readWhile(cond func() bool) (all []*plugin.Record) {
	t.d.t.Helper()
	ctx, stop := context.WithTimeout(t.d.t.Context(), 30*time.Second)
	defer stop()
	for cond() {
		some, err := t.Batch(ctx)
		if all = append(all, some...); err != nil {
			t.d.t.Fatalf("%v\n%s\n%s", err, t.Conditions, t.Log)
		}
	}
	return all
}

// gaps returns the causes in the stored offset, by table.
func (t *task) gaps() map[string]string {
	found := map[string]string{}
	list, _ := t.Offset["snapshot_needed"].([]any)
	for _, item := range list {
		gap, _ := item.(map[string]any)
		found[strings.TrimPrefix(fmt.Sprint(gap["table"]), "public.")] = fmt.Sprint(gap["cause"])
	}
	return found
}

// watching starts a task that takes signals, and reads its snapshot.
func (d *database) watching(more config) *task {
	d.t.Helper()
	d.run(signalTable, "CREATE TABLE done (id serial PRIMARY KEY)")
	x := d.task(more)
	x.Values["table.exclude.list"], x.Values["signal.data.collection"] = "public.signals,public.hidden.*", "public.signals"
	x.mustStart().drain()
	return x
}

// TestMigrationsWithoutRecords migrates tables while the task is stopped. Without a worker nothing is repaired, so it sees the gaps
// that would stop a table without a key, or raise a condition. Each lasts until its table's snapshot.
func TestMigrationsWithoutRecords(t *testing.T) {
	db := open(t) // not parallel: another test's open transaction would make the rows of the vacuumed table look new
	for name, m := range migrations() {
		db.script(name, m.setup)
	}
	x := db.watching(config{"publish.via.partition.root": true})
	x.Stop()
	for name, m := range migrations() {
		db.script(name, m.statements)
	}
	db.script(db.name, "CREATE ROLE @ SUPERUSER; ALTER PUBLICATION @ OWNER TO @")
	x.mustStart().drain()
	x.Stop()
	x.mustStart().drain()
	gaps := x.gaps()
	for name, m := range migrations() {
		if got := gaps[name]; !strings.Contains(got, m.cause) || m.cause == "" && got != "" {
			t.Errorf("%s: the cause is %q, want %q", name, got, m.cause)
		}
	}
	if !strings.Contains(x.Conditions, "public.keyless") {
		t.Errorf("the status is %q", x.Conditions)
	}
	db.signal("execute-snapshot", `{"data-collections": ["public.(keyless|renamed)"]}`)
	rows := x.readWhile(func() bool { return len(x.gaps()) > len(gaps)-2 })
	if len(rows) != 3 || strings.Contains(x.Conditions, "public.keyless") {
		t.Errorf("after %q, the status is %q", cdc.Summaries(rows), x.Conditions)
	}
}

// TestGapsAndSignals reads signals as a backlog. Only one that follows a migration closes its gap.
func TestGapsAndSignals(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("early", plainTable)
	db.script("late", "CREATE TABLE @ (id int, a int); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1), (2)")
	x := db.watching(config{"skipped.operations": "d", "incremental.snapshot.chunk.size": 1})
	x.Stop()
	db.run("ALTER TABLE late RENAME a TO z")
	db.signal("execute-snapshot", `{"data-collections": ["public.early", "public.late"], "surrogate-key": "id"}`)
	db.run("ALTER TABLE early RENAME a TO z", "TRUNCATE done", "INSERT INTO done VALUES (-1)")
	x.mustStart().Next(5)
	x.readWhile(func() bool { return x.Offset["incremental_snapshot"] != nil })
	cdc.Equal(t, []string{fmt.Sprint(x.gaps())}, "map[early:column a was renamed to z]")

	x.Stop()
	db.script(db.name, "DROP TABLE early; ALTER PUBLICATION @ SET (publish = 'insert'); "+
		"ALTER PUBLICATION @ SET (publish = 'insert, update, delete')")
	x.mustStart().awaitNote("public.late (the publication was altered")
	if strings.Contains(x.Conditions, "early") {
		t.Errorf("the status is %q", x.Conditions)
	}
}

// TestBacklogHasItsOwnSchema reads changes after their table got a key, a default and NOT NULL.
func TestBacklogHasItsOwnSchema(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", "CREATE TABLE @ (id int, a int, b int); ALTER TABLE @ REPLICA IDENTITY FULL")
	x := db.watching(nil)
	x.Stop()
	db.script("a", "ALTER TABLE @ ADD c int DEFAULT 5; INSERT INTO @ VALUES (1, NULL, 2); ALTER TABLE @ ALTER c TYPE bigint; "+
		"ALTER TABLE @ ADD PRIMARY KEY (id), ALTER a SET DEFAULT 7, ALTER b SET NOT NULL; INSERT INTO @ VALUES (2, NULL, 2)")
	var got []string
	for _, r := range x.mustStart().drain() {
		after, _ := r.Value.Field("after")
		line := connecttext.Print(r.Key)
		for _, f := range after.Schema.Fields {
			line += fmt.Sprintf(" %s:%v:%v", f.Name, f.Schema.Optional, f.Schema.Default)
		}
		got = append(got, line)
	}
	cdc.Equal(t, got, "null id:true:<nil> a:true:<nil> b:true:<nil> c:true:<nil>", "Struct{id=2} id:false:<nil> a:true:7 b:false:<nil> c:true:5")
}

// TestRequiredFieldsStayRequired reads changes whose columns no check has seen as they were then. A registry would refuse the next schema
// if their fields were optional.
func TestRequiredFieldsStayRequired(t *testing.T) {
	t.Parallel()
	db := open(t)
	const create, write = "CREATE TABLE @ (id int PRIMARY KEY, at timestamp(3) NOT NULL, n int); ", "INSERT INTO @ VALUES (1, now()); "
	const added = "c int NOT NULL DEFAULT 5"
	db.script("swapped", create+"SELECT")
	x := db.watching(nil)
	x.Stop()
	db.script("retyped", create+write+"ALTER TABLE @ ALTER at TYPE timestamp(6); ALTER TABLE @ ALTER at TYPE timestamp(3)")
	db.script("unseen", create+write+"DROP TABLE @; "+create+"SELECT")
	db.script("whole", create+"ALTER TABLE @ REPLICA IDENTITY FULL; "+write+"DROP TABLE @; "+create+"SELECT")
	db.script("gone", "CREATE TABLE @ (id int PRIMARY KEY); INSERT INTO @ VALUES (1); DROP TABLE @")
	db.script("swapped", "ALTER TABLE @ ADD "+added+"; "+write+"DROP TABLE @; "+create+"ALTER TABLE @ ADD "+added)
	db.script("nulls", "CREATE TABLE @ (id int PRIMARY KEY, at timestamp(3)); INSERT INTO @ VALUES (1); DROP TABLE @; "+create+"SELECT")
	var got []string
	for _, r := range x.mustStart().drain() {
		after, _ := r.Value.Field("after")
		line := cdc.Field(r, "source.table")
		if r.Key.Schema == nil || r.Key.Schema.Fields[0].Schema.Optional {
			line += " without a required key"
		}
		for _, f := range after.Schema.Fields[1:] {
			line += fmt.Sprintf(" %s:%v:%v", f.Name, f.Schema.Optional, f.Schema.Default)
		}
		got = append(got, line)
	}
	const same = " at:false:<nil> n:true:<nil>"
	cdc.Equal(t, got, "retyped"+same, "unseen"+same, "whole"+same, "gone", "swapped"+same+" c:false:5", "nulls at:true:<nil>")
}

// TestNewRequiredFieldsHaveDefaults adds a column as Django does, and loses its value in the old rows before a check sees it. A registry
// would refuse a new field that is required and has no default.
func TestNewRequiredFieldsHaveDefaults(t *testing.T) {
	t.Parallel()
	db := open(t)
	const add, write = "ALTER TABLE @ ADD c int NOT NULL DEFAULT 5; ALTER TABLE @ ALTER c DROP DEFAULT; ", "INSERT INTO @ VALUES (2, 7)"
	const replace = "DROP TABLE @; CREATE TABLE @ (id int PRIMARY KEY, c int NOT NULL)"
	steps := map[string]string{
		"vacuumed": add + "VACUUM FULL @; " + write, "replaced": replace + "; " + write, "dropped": add + write + "; " + replace,
		"swapped": "DROP TABLE @; ALTER TABLE shadow RENAME TO @; " + write,
	}
	db.run("CREATE TABLE shadow (id int PRIMARY KEY, c int NOT NULL)")
	for name := range steps {
		db.script(name, newTable)
	}
	x := db.watching(nil)
	x.Stop()
	for name, statements := range steps {
		db.script(name, statements)
	}
	db.script("unseen", "CREATE TABLE @ (id int PRIMARY KEY); ALTER TABLE @ ADD c int NOT NULL DEFAULT 0; ALTER TABLE @ ALTER c DROP DEFAULT; "+write)
	all := x.mustStart().drain()
	for _, r := range all {
		after, _ := r.Value.Field("after")
		if c, _ := after.Field("c"); c.Schema.Optional || c.Schema.Default != int32(0) || c.Data != int32(7) {
			t.Errorf("%s has %v, with the schema %+v", r.Topic, c.Data, c.Schema)
		}
	}
	if len(all) != len(steps)+1 {
		t.Errorf("got %q", cdc.Summaries(all))
	}
}

// TestKeysThatDoNotIdentify deletes under a replica identity that is another index, and shifts a deferrable key.
func TestKeysThatDoNotIdentify(t *testing.T) {
	t.Parallel()
	db := open(t)
	for name, key := range map[string]string{"users": "PRIMARY KEY", "codes": "NOT NULL UNIQUE"} {
		db.script(name, "CREATE TABLE @ (id int "+key+", mail text NOT NULL UNIQUE); ALTER TABLE @ REPLICA IDENTITY USING INDEX @_mail_key; "+
			"INSERT INTO @ VALUES (1, 'a')")
	}
	db.script("steps", "CREATE TABLE @ (id int PRIMARY KEY DEFERRABLE); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1), (2)")
	x := db.watching(nil)
	db.run("DELETE FROM codes", "DELETE FROM users", "UPDATE steps SET id = id + 1")
	all := x.drain()
	if got := connecttext.Print(all[0].Key); got != "Struct{mail=a}" {
		t.Errorf("the key is %s", got)
	}
	cdc.WantError(t, all[1].Failed, "without the key column id", "message.key.columns")
	for _, text := range []string{"identity of public.users lacks", "public.steps (an update changed"} {
		x.awaitNote(text)
	}
}

// TestBitVarying expects the leading zeros in the schema where the column's length does not imply them.
func TestBitVarying(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (free varbit, bounded varbit(4))", "ALTER TABLE a REPLICA IDENTITY FULL")
	x := db.watching(nil)
	db.run("INSERT INTO a VALUES ('001', '01'), ('1', '0001'), ('', '1')")
	var got []string
	for _, r := range x.drain() {
		after, _ := r.Value.Field("after")
		got = append(got, after.Schema.Fields[0].Schema.Params["leading.zeros"]+","+after.Schema.Fields[1].Schema.Params["leading.zeros"])
	}
	cdc.Equal(t, got, "2,1", ",", "0,0")
	db.run("CREATE TABLE keyed (id varbit PRIMARY KEY)", "CREATE TABLE listed (id int PRIMARY KEY, v varbit[])",
		"INSERT INTO keyed VALUES ('01')", "INSERT INTO listed VALUES (1, '{01}')")
	x.drain()
	x.wantNotes(true, "of public.keyed has a bit string with leading zeros", "of public.listed has a bit string with leading zeros")
}

// TestRenamedIntoTheFilters renames a filled table whose partitions the server has already described.
func TestRenamedIntoTheFilters(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.watching(config{"publish.via.partition.root": true})
	db.script("hidden", partitions)
	x.drain()
	db.run("ALTER TABLE hidden RENAME TO a", "INSERT INTO a VALUES (2)")
	cdc.Equal(t, cdc.Summaries(x.drain()), created(2))
	// The cause names the table or a partition, depending on when it was first checked.
	x.readWhile(func() bool {
		return !strings.Contains(x.Conditions, "public.a (it had rows") && !strings.Contains(x.Conditions, "public.a (a partition had rows")
	})
	db.script("hidden_b", newTable+"ALTER TABLE @ RENAME TO b")
	x.awaitNote("public.b (it had rows")
}

// TestKeyOfDroppedTable reads a change that does not name its key, after its table was dropped.
func TestKeyOfDroppedTable(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", "CREATE TABLE @ (id int PRIMARY KEY); ALTER TABLE @ REPLICA IDENTITY FULL")
	x := db.watching(nil)
	x.Stop()
	db.run("INSERT INTO a VALUES (1)", "DROP TABLE a")
	cdc.Equal(t, cdc.Summaries(x.mustStart().drain()), created(1))
}

// TestFilledBeforePublished creates, fills and publishes a table in one transaction.
func TestFilledBeforePublished(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.watching(config{"publication.autocreate.mode": "filtered"})
	db.script("late", newTable+"ALTER PUBLICATION "+db.name+" ADD TABLE @;\nINSERT INTO @ VALUES (2)")
	x.readWhile(func() bool { return !strings.Contains(x.Conditions, "public.late (it had rows") })
}

// TestKeyChangeKeepsLongValues changes the keys of rows whose long values the server omits.
func TestKeyChangeKeepsLongValues(t *testing.T) {
	t.Parallel()
	db := open(t)
	for _, name := range []string{"kept", "deleted", "altered"} {
		db.script(name, "CREATE TABLE @ (id int PRIMARY KEY, s varchar); ALTER TABLE @ ALTER s SET STORAGE EXTERNAL; "+
			"INSERT INTO @ VALUES (1, repeat('x', 9000))")
	}
	x := db.watching(config{"unavailable.value.read": false})
	x.Stop()
	db.script("", "UPDATE kept SET id = 2; UPDATE deleted SET id = 2; DELETE FROM deleted; UPDATE altered SET id = 2; "+
		"ALTER TABLE altered ALTER s TYPE text")
	if got := cdc.Field(x.mustStart().drain()[1], "after.s"); len(got) != 9000 {
		t.Errorf("the new row has %.40q", got)
	}
	if x.awaitNote("public.altered (the long or generated values"); len(x.gaps()) > 1 {
		t.Errorf("the status is %q", x.Conditions)
	}
}

// TestLockedTableIsExaminedLater starts while the next step of a migration holds the table, which a check waits for.
func TestLockedTableIsExaminedLater(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	x := db.watching(nil)
	x.Stop()
	db.run("VACUUM FULL a")
	step, err := db.BeginTx(t.Context(), nil)
	if err == nil {
		_, err = step.ExecContext(t.Context(), "LOCK TABLE a")
	}
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(1500*time.Millisecond, func() { _ = step.Rollback() }) // a failure would block the insert
	x.mustStart()
	db.run("INSERT INTO a (id) VALUES (2)")
	if x.drain(); len(x.gaps()) > 0 {
		t.Errorf("the status is %q", x.Conditions)
	}
}

// TestCheckWithinAChunk lets a chunk meet a new column. The check that follows samples a rewritten table, and must not end the
// transaction that holds the chunk's lock and timeouts.
func TestCheckWithinAChunk(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE b (id int PRIMARY KEY)", "INSERT INTO a SELECT generate_series(1, 5)")
	x := db.watching(config{"incremental.snapshot.chunk.size": 1, "max.batch.size": 1, "status.update.interval.ms": 10000})
	db.signal("execute-snapshot", `{"data-collections": ["public.a"]}`)
	x.Next(1)
	db.run("ALTER TABLE a ADD note text", "VACUUM FULL b")
	x.Next(4)
	if log := x.Log.String(); strings.Contains(log, "transaction in progress") {
		t.Error(log)
	}
}

// TestCheckWithinAChunkYields has a migration hold the table that the check samples, and then ask for that of the chunk.
func TestCheckWithinAChunkYields(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE b (id int PRIMARY KEY)", "INSERT INTO a SELECT generate_series(1, 5)")
	x := db.watching(config{"incremental.snapshot.chunk.size": 1, "max.batch.size": 1, "status.update.interval.ms": 10000})
	db.signal("execute-snapshot", `{"data-collections": ["public.a"]}`)
	x.Next(1)
	db.run("ALTER TABLE a ADD note text", "VACUUM FULL b")
	step, err := db.BeginTx(t.Context(), nil)
	if err == nil { // the server aborts the first that looks for the deadlock
		_, err = step.ExecContext(t.Context(), "SET LOCAL deadlock_timeout = '800ms'; LOCK TABLE b")
	}
	if err != nil {
		t.Fatal(err)
	}
	migrated := make(chan error, 1)
	go func() {
		_, err := step.ExecContext(t.Context(), `DO $$ BEGIN FOR i IN 1..1000 LOOP
			EXIT WHEN EXISTS (SELECT FROM pg_locks WHERE relation = 'b'::regclass AND NOT granted); PERFORM pg_sleep(0.01); END LOOP; LOCK TABLE a; END $$`)
		_ = step.Rollback()
		migrated <- err
	}()
	x.Next(4)
	if err := <-migrated; err != nil {
		t.Error(err)
	}
}
