package history

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

func parse(script string) (all []ddl.Statement) {
	for text := range strings.SplitSeq(script, "; ") {
		all = append(all, ddl.Parse(text, ddl.Session{Database: "d"}))
	}
	return all
}

// run applies statements to a table t with rows, each to a history that an offset has stored. It returns the open gaps.
func run(t *testing.T, script string) (h *History, gaps map[string]string) {
	t.Helper()
	h, gaps = New(), map[string]string{}
	for i, s := range parse("CREATE TABLE t (id int PRIMARY KEY, a int, m decimal(8,2), s varchar(5) CHARSET latin1, " +
		"e enum('x','y') CHARSET latin1, w datetime(3), KEY (a), CHECK (a > 0)); " + script) {
		for _, e := range h.Apply(&s, func(_, name string) bool { return name[0] != '_' || strings.Contains(name, "t_") }) {
			if gaps[e.Table] += e.Cause; e.Cause == "" {
				delete(gaps, e.Table)
			} else if e.Followed {
				gaps[e.Table] += ", followed"
			}
		}
		if i == 0 {
			h.SetKey(s.Tables[0], []string{"id"})
			h.Complete(&table.Table{Database: "d", Name: "t"})
		}
		offset := map[string]any{}
		h.AddTo(offset)
		var err error
		if h, err = Parse(offset); err != nil {
			t.Fatal(err)
		}
	}
	return h, gaps
}

func TestMigrationsThatKeepTheRows(t *testing.T) {
	for _, script := range []string{
		"ALTER TABLE t ADD b int, ADD (c int DEFAULT NULL, period text), ADD UNIQUE KEY u (b, c), DROP INDEX i",
		"ALTER TABLE t ADD COLUMN IF NOT EXISTS a int NOT NULL, DROP IF EXISTS b, ALTER a SET DEFAULT 1; ALTER TABLE t ADD b int",
		"ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 2; ALTER TABLE t REMOVE PARTITIONING",
		"ALTER TABLE t REORGANIZE PARTITION p, q INTO (PARTITION r VALUES LESS THAN (5)); ALTER TABLE t RENAME INDEX a TO b",
		"CREATE TABLE u LIKE t; ALTER TABLE u RENAME COLUMN a TO b; RENAME TABLE u TO v; DROP TABLE v; CREATE TABLE v (a int)",
		"CREATE TABLE IF NOT EXISTS t (a int)",
		"ALTER TABLE t ADD c int AFTER serial, ADD d int CONSTRAINT serial REFERENCES d.auto_increment (id)",
		"RENAME TABLE t TO _t_del", "RENAME TABLE t TO __t_old", "RENAME TABLE t TO _t_20240101000000_del",
		"ALTER TABLE t RENAME COLUMN a TO b; DROP DATABASE d",
	} {
		if _, gaps := run(t, script); len(gaps) > 0 {
			t.Errorf("%s: got %v", script, gaps)
		}
	}
}

func TestMigrationsThatLeaveAGap(t *testing.T) {
	for script, want := range map[string]string{
		"ALTER TABLE t CHANGE a m int, RENAME COLUMN m TO a":          "d.t:column a was renamed to m",
		"ALTER TABLE t DROP a, ADD A int":                             "added again]",
		"ALTER TABLE t DROP a":                                        "dropped, followed",
		"ALTER TABLE t DROP id":                                       "dropped]",
		"ALTER TABLE t ADD b int NOT NULL":                            "with values, followed",
		"ALTER TABLE t ADD b text DEFAULT ('a')":                      "with values, followed",
		"ALTER TABLE t ADD b int DEFAULT 1, MODIFY a bigint":          "changed to bigint]",
		"ALTER TABLE t ADD b datetime DEFAULT CURRENT_TIMESTAMP(3)":   "with values]",
		"ALTER TABLE t ADD b int DEFAULT (1 + a)":                     "with values]",
		"ALTER TABLE t ADD b int GENERATED ALWAYS AS (a) STORED":      "with values]",
		"ALTER TABLE t ADD b serial":                                  "with values]",
		"ALTER TABLE t ADD b timestamp":                               "with values]",
		"ALTER TABLE t MODIFY COLUMN t.s varchar(500) CHARSET latin1": "column s was changed",
		"ALTER TABLE t MODIFY unknown text":                           "changed to text",
		"ALTER TABLE t CONVERT TO CHARSET ascii":                      "converted",
		"ALTER TABLE t DROP SYSTEM VERSIONING":                        "moved rows",
		"RENAME TABLE _u TO u; DROP TABLE u; CREATE TABLE u (a int)":  "d.u:it was created",
		"ALTER TABLE u DROP PRIMARY KEY":                              "d.u:its primary key",
		"RENAME TABLE t TO _at_old":                                   "renamed",
		"ALTER TABLE t DROP PARTITION p":                              "removed rows",
		"ALTER TABLE _u EXCHANGE PARTITION p WITH TABLE t":            "d.t:ALTER TABLE moved rows",
		"ALTER TABLE t CHANGE a b int; RENAME TABLE t TO u":           "map[d.u:it was renamed from d.t",
		"RENAME TABLE t TO _del, _gho TO t":                           "d.t:it was replaced by d._gho",
		"DROP TABLE t; CREATE TABLE t (a int)":                        "in place of",
		"CREATE OR REPLACE TABLE t (a int)":                           "in place of",
		"TRUNCATE \xe7\xe0":                                           "d.t:a statement was not understood",
	} {
		if _, gaps := run(t, script); len(gaps) != 1 || !strings.Contains(fmt.Sprint(gaps), want) {
			t.Errorf("%s: got %v, want %s", script, gaps, want)
		}
	}
}

func TestStrictModeRefusesToClip(t *testing.T) {
	for clause, followed := range map[string]bool{
		"a int unsigned": true, "a tinyint": true, "s varchar(9)": true, "s text": true, "m decimal(5,2)": true, "e enum('x','y','z')": true,
		"a float": false, "a serial": false, "m decimal(9,1)": false, "m bigint": false, "s char(5)": false, "s varchar(2)": false,
		"e enum('y','x')": false, "w datetime": false, "unknown bigint": false,
	} {
		h, _ := run(t, "DO 0")
		s := ddl.Parse("ALTER TABLE t MODIFY "+clause, ddl.Session{Database: "d", Strict: true})
		if effects := h.Apply(&s, func(string, string) bool { return true }); len(effects) != 1 || effects[0].Followed != followed {
			t.Errorf("%s: got %v", clause, effects)
		}
	}
}

// In sjis, the bytes 0x95 0x5c are one character, and 0x5c alone is a backslash.
func TestStatementsThatAreNotUnderstood(t *testing.T) {
	for text, want := range map[string]int{
		"ALTER TABLE t COMMENT '\x95\x5c', DROP a": 1, "ALTER TABLE u COMMENT '\x95\x5c', RENAME TO t": 1,
		"ALTER TABLE t COMMENT 'x'": 0, "ALTER TABLE _u COMMENT '\x95\x5c', DROP a": 0, "CREATE TABLE u (a int COMMENT '\x95\x5c')": 0,
	} {
		h, _ := run(t, "DO 0")
		s := ddl.Parse(text, ddl.Session{Database: "d", Ambiguous: true})
		effects := h.Apply(&s, func(_, name string) bool { return name != "_u" })
		if got := len(slices.DeleteFunc(effects, func(e Effect) bool { return e.Table != "d.t" })); got != want {
			t.Errorf("%q: got %d gaps", text, got)
		}
	}
}

func TestHiddenDefaultsAreNotStored(t *testing.T) {
	h, _ := run(t, "ALTER TABLE t ADD b int DEFAULT 1, ADD c int DEFAULT 2")
	h.Hide(func(_, _, column string) bool { return column == "b" })
	offset := map[string]any{}
	h.AddTo(offset)
	stored, err := Parse(offset)
	if err != nil {
		t.Fatal(err)
	}
	b, c := stored.Tables["d.t"].column("b"), stored.Tables["d.t"].column("c")
	if b.Default.Set || b.Fill != nil || !c.Default.Set || !h.Tables["d.t"].column("b").Default.Set {
		t.Errorf("got %+v and %+v", b, c)
	}
}

func TestDefaultsOfStatements(t *testing.T) {
	for definition, want := range map[string]string{
		`varchar(9) DEFAULT _utf8mb4'a''b\n' "c" NOT NULL`: "a'b\nc", "double DEFAULT -1e-300": "-1e-300", "bool DEFAULT true": "1",
		"bit(3) DEFAULT b'101'": "5", "varbinary(2) DEFAULT 0x61": "a", "char(3) DEFAULT 'a '": "a",
		"date DEFAULT '1970-01-01'": "1970-01-01", "enum('x','y') NOT NULL": "x",
		"decimal(4,1) DEFAULT 1.55": "?", "timestamp DEFAULT '2020-01-01 00:00:00'": "?", "enum('a') DEFAULT 'A'": "?",
	} {
		h, _ := run(t, "ALTER TABLE t ADD b "+definition)
		fill := *h.Tables["d.t"].column("b").Fill
		unknown := h.HasUnknownFill(ddl.Name{Database: "d", Table: "t"})
		if unknown != (want == "?") || !unknown && string(fill.Text) != want {
			t.Errorf("%s: got %q, %v", definition, fill.Text, unknown)
		}
	}
}

func TestRewindLeavesOutWhatChangedLater(t *testing.T) {
	name := ddl.Name{Database: "d", Table: "t"}
	later := parse("ALTER TABLE t ALTER a SET DEFAULT 1, RENAME u; ALTER TABLE u MODIFY b int; CREATE TABLE t (a int)")
	last, alters, ok := Trace(name, later)
	today, details := &table.Table{}, table.Details{Default: &table.Cell{Number: 1}}
	for _, column := range []string{"a", "b", "c"} {
		today.Columns = append(today.Columns, table.Column{Name: column, Type: table.Int, Details: details})
	}
	got := Rewind(today, alters)
	if !ok || last.Table != "u" || !got.column("a").Default.Unknown || got.column("b") != nil || !got.column("c").Default.Set {
		t.Errorf("got %v, %+v", last, got)
	}
	for _, script := range []string{"DROP TABLE t", "CREATE TABLE t (a int)", "RENAME TABLE u TO t", "DROP DATABASE d"} {
		if _, _, ok := Trace(name, parse(script)); ok {
			t.Errorf("%s: the table is found", script)
		}
	}
}

func TestDetailsNeedTheSameType(t *testing.T) {
	for length, want := range map[int]table.Type{16: table.UUID, 8: table.Binary} {
		h, _ := run(t, "ALTER TABLE t ADD b uuid")
		logged := &table.Table{Database: "d", Name: "t", Columns: []table.Column{{Name: "b", Type: table.Binary, Length: length}}}
		if h.Complete(logged); logged.Columns[0].Type != want {
			t.Errorf("got %+v, want %s", logged.Columns[0], want)
		}
	}
}

func TestDamagedHistoryIsRejected(t *testing.T) {
	if _, err := Parse(map[string]any{OffsetKey: "x"}); err == nil {
		t.Error("no error")
	}
}

func TestIncompleteStatementsDoNotPanic(*testing.T) {
	const text = `ALTER TABLE t ADD (a enum('a\'') DEFAULT ((b'1')), b int), CHANGE c d float(30) COMMENT 'x', ALTER a SET DEFAULT _x''`
	for n := range text {
		New().Apply(&parse(text[:n])[0], func(string, string) bool { return true })
	}
}
