package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// lastField describes the last field of a record's row: whether it is optional, its default, and its fill if it states one.
func lastField(r *plugin.Record) string {
	after, _ := r.Value.Field("after")
	s := after.Schema.Fields[len(after.Schema.Fields)-1].Schema
	return strings.TrimSpace(fmt.Sprint(s.Optional, " ", s.Default, " ", s.Params["weir.default"]))
}

// TestFills adds columns while the task is stopped. The schema tells what the older rows got, also after a rewrite and a restart, and
// in a snapshot.
func TestFills(t *testing.T) {
	t.Parallel()
	const alter, zero = "; ALTER TABLE @ ", "00000000-0000-0000-0000-000000000000"
	cases := map[string]struct{ statements, want string }{
		"plain":    {"ADD c int DEFAULT 5", "true 5"},
		"empty":    {"ADD c int", "true <nil>"},
		"dropped":  {"ADD c varchar(9) DEFAULT 'x' NOT NULL;\nALTER TABLE @ ALTER c DROP DEFAULT", `false x "x"`},
		"changed":  {"ADD c int DEFAULT 1" + alter + "ALTER c SET DEFAULT 2", "true 2 1"},
		"late":     {"ADD c int" + alter + "ALTER c SET DEFAULT 2", "true 2 null"},
		"epoch":    {"ADD c date DEFAULT '1970-01-01'", "true 0 0"},
		"zero":     {"ADD c uuid DEFAULT '" + zero + "'", "true " + zero + ` "` + zero + `"`},
		"list":     {"ADD c text[] NOT NULL DEFAULT ARRAY['a b']", `true <nil> ["a b"]`},
		"no_items": {"ADD c text[] NOT NULL DEFAULT '{}'", "false [] []"},
		"address":  {"ADD c inet DEFAULT '::1'", `true <nil> "::1"`},
		"number":   {"ADD c numeric DEFAULT 2.5", `true <nil> {"scale":1,"value":"GQ=="}`},
		"document": {"ADD c jsonb DEFAULT '{}'", "true {}"},
		"computed": {"ADD c timestamp NOT NULL DEFAULT now()", "false 0 null"},
	}
	db := open(t)
	for name := range cases {
		db.script(name, "CREATE TABLE @ (id int PRIMARY KEY, a int); INSERT INTO @ VALUES (1), (2), (3)")
	}
	x := db.watching(nil)
	check := func(when string, all []*plugin.Record) {
		t.Helper()
		for _, r := range all {
			if name := cdc.Field(r, "source.table"); lastField(r) != cases[name].want {
				t.Errorf("%s %s: %s, want %s", name, when, lastField(r), cases[name].want)
			}
		}
	}
	x.Stop()
	for name, c := range cases {
		db.script(name, "ALTER TABLE @ "+c.statements+"; UPDATE @ SET a = 1 WHERE id = 3")
	}
	check("at first", x.mustStart().drain())
	if x.awaitNote("public.computed"); len(x.gaps()) > 1 {
		t.Errorf("the status is %q", x.Conditions)
	}
	x.Stop()
	for name := range cases {
		db.script(name, "ALTER TABLE @ ALTER id TYPE bigint; UPDATE @ SET a = 2 WHERE id = 3")
	}
	check("after a rewrite", x.mustStart().drain())
	db.signal("execute-snapshot", `{"data-collections": ["public.dropped"]}`)
	check("in a snapshot", x.Next(3))
}

// TestDefaultOfOwnTransaction writes with an XID that is older than that of the migration before it.
func TestDefaultOfOwnTransaction(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	x := db.watching(nil)
	db.run("BEGIN; SAVEPOINT p; ALTER TABLE a DROP n, ADD c int NOT NULL DEFAULT 5; RELEASE p; UPDATE a SET b = 1; COMMIT")
	cdc.Equal(t, []string{lastField(x.drain()[0])}, "false 5")
}

// TestKeySchemaStays changes the defaults of keys. The schema is part of a key's bytes, which choose the partition.
func TestKeySchemaStays(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("", "CREATE SEQUENCE s; CREATE TABLE a (id serial PRIMARY KEY); "+
		"CREATE TABLE b (id text PRIMARY KEY DEFAULT 'A' || nextval('s'))")
	x := db.watching(nil)
	x.Stop()
	const write = "INSERT INTO a DEFAULT VALUES; INSERT INTO b DEFAULT VALUES; "
	db.script("", write+"ALTER TABLE a ALTER id SET DEFAULT nextval('s'); ALTER TABLE b ALTER id SET DEFAULT md5(random()::text); "+write+
		"DROP TABLE a")
	var got []string
	for _, r := range x.mustStart().drain() {
		got = append(got, fmt.Sprint(r.Key.Schema.Fields[0].Schema.Default))
	}
	cdc.Equal(t, got, "0", "A", "0", "A")
}
