package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/convert"
)

// isVersion reports whether the server has at least the given major version.
func (d *database) isVersion(major int) bool {
	return d.list(fmt.Sprintf("SELECT (current_setting('server_version_num')::int >= %d0000)::text", major))[0] == "true"
}

// wantFinding returns the doctor's finding that contains words, and fails the test if there is none.
func (t *task) wantFinding(warning bool, words string) string {
	t.d.t.Helper()
	found := t.check(warning)
	for _, text := range found {
		if strings.Contains(text, words) {
			return text
		}
	}
	t.d.t.Fatalf("the doctor found %q, and nothing with %q", found, words)
	return ""
}

func (t *task) wantNoFinding(warning bool) {
	t.d.t.Helper()
	if found := t.check(warning); len(found) > 0 {
		t.d.t.Fatalf("the doctor found %q", found)
	}
}

// TestGuardAgreesWithServer publishes each kind of table manually and checks whether the server then rejects an update.
// The doctor must predict the same result, and the fix that it suggests must work.
func TestGuardAgreesWithServer(t *testing.T) {
	t.Parallel()
	db := open(t)
	const (
		keyed       = "CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL); "
		keyless     = "CREATE TABLE t (id int NOT NULL, n int); "
		full        = "ALTER TABLE t REPLICA IDENTITY FULL; "
		indexed     = "CREATE UNIQUE INDEX i ON t (id); ALTER TABLE t REPLICA IDENTITY USING INDEX i; "
		partitioned = " PARTITION BY LIST (id); CREATE TABLE p PARTITION OF t DEFAULT; "
		generated   = "CREATE TABLE t (id int, n int, g int GENERATED ALWAYS AS (id + 1) "
		root        = " WITH (publish_via_partition_root)"
	)
	for _, c := range []struct {
		since        int
		ddl, options string
	}{
		{13, keyed, ""},
		{13, keyed + "ALTER TABLE t REPLICA IDENTITY NOTHING", ""},
		{13, keyless, ""},
		{13, keyless, " WITH (publish = 'insert')"},
		{13, keyless + full, ""},
		{13, keyless + indexed, ""},
		{13, keyless + indexed + "DROP INDEX i", ""},
		{13, "CREATE TABLE t (id int PRIMARY KEY DEFERRABLE, n int)", ""},
		{13, "CREATE TABLE t (id int PRIMARY KEY, n int)" + partitioned, root},
		{13, "CREATE TABLE t (id int, n int)" + partitioned + full, root},
		{13, "CREATE TABLE t (id int, n int)" + partitioned, ""},
		{13, keyed + "CREATE TABLE child () INHERITS (t)", ""},
		{13, generated + "STORED PRIMARY KEY)", ""},
		{13, generated + "STORED); " + full, ""},
		{15, keyed, " (id, n) WHERE (id > 0)"},
		{15, keyed, " WHERE (n > 0)"},
		{15, keyed, " (n)"},
		{15, keyed + full, " (id, n)"},
		{18, generated + "VIRTUAL); " + full, ""},
		{18, generated + "VIRTUAL, PRIMARY KEY (id))", ""},
		{18, generated + "STORED PRIMARY KEY)", " (id, n, g)"},
	} {
		if !db.isVersion(c.since) {
			continue
		}
		db.run(c.ddl, "INSERT INTO t (id, n) VALUES (1, 1)", "CREATE PUBLICATION "+db.name+" FOR TABLE t"+c.options)
		_, updateErr := db.Exec("UPDATE t SET n = 2")
		finding := ""
		for _, text := range db.task(nil).check(true) {
			if strings.Contains(text, "refuses UPDATE") {
				finding = text
			}
		}
		if (updateErr != nil) != (finding != "") {
			t.Errorf("%s%s: the server returns %v, the doctor reports %q", c.ddl, c.options, updateErr, finding)
		}
		if strings.Contains(finding, "Run: ") {
			db.run(suggestedSQL(finding), "UPDATE t SET n = 3")
		}
		db.run("DROP PUBLICATION "+db.name, "DROP TABLE t CASCADE")
	}
}

// TestPublicationBlocksNothing uses tables without a replica identity that the include lists do not select.
func TestPublicationBlocksNothing(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE child () INHERITS (a)", "CREATE UNLOGGED TABLE a_cache (id int)",
		"CREATE TABLE b (id int PRIMARY KEY) PARTITION BY LIST (id)", "CREATE TABLE b1 PARTITION OF b FOR VALUES IN (1)")
	x := db.task(config{"table.include.list": "public.[ab].*", "replica.identity.autoset.values": "public.a:FULL"})
	x.wantFinding(false, "public.child has no replica identity")
	wantError(t, x.start(), "public.child", "publication.autocreate.mode=filtered")
	x.values["publication.autocreate.mode"] = "filtered"
	x.wantNoFinding(false)
	x.mustStart()
	db.run("UPDATE child SET id = 1", "CREATE TABLE b2 PARTITION OF b FOR VALUES IN (2)", "INSERT INTO b VALUES (2)")
	equal(t, summaries(x.read(1)), "Struct{id=2} c after Struct{id=2}")
	x.stop()

	db.run("CREATE TABLE a_later (id int)")
	x.mustStart()
	db.run("UPDATE a_later SET id = 1")
	if !strings.Contains(x.log.String(), "public.a_later has no replica identity") {
		t.Errorf("the log is %s", x.log)
	}
	x.stop()
	db.run(suggestedSQL(x.wantFinding(false, "a_later")))
	x.mustStart()
	db.run("INSERT INTO a_later VALUES (3)")
	equal(t, summaries(x.read(1)), "null c after Struct{id=3}")
}

// TestUsersPublication uses an existing insert-only publication by partition root, with a name that the server truncates.
func TestUsersPublication(t *testing.T) {
	t.Parallel()
	db := open(t)
	name := strings.Repeat("p", 70)
	db.run("CREATE TABLE a (id int PRIMARY KEY) PARTITION BY LIST (id)", "CREATE TABLE a1 PARTITION OF a DEFAULT", "INSERT INTO a VALUES (1)",
		"CREATE PUBLICATION "+name+" FOR TABLE a WITH (publish_via_partition_root, publish = 'insert')")
	db.task(config{"publication.name": name, "table.include.list": "public.a1"}).wantFinding(true, "are sent under the name of public.a,")
	db.task(config{"table.include.list": "public.a"}).wantFinding(true, "names of its partitions")
	x := db.task(config{"publication.name": name, "schema.include.list": "public", "publication.autocreate.mode": "disabled"})
	x.wantNoFinding(false)
	db.run(suggestedSQL(x.wantFinding(true, "does not publish update, delete.")))
	got := x.mustStart().read(1)
	db.run("DELETE FROM a")
	equal(t, summaries(append(got, x.read(2)...)), rows(1)[0], "Struct{id=1} d before Struct{id=1}", "Struct{id=1} tombstone")
}

// TestKeyColumns checks that a row has the same key in the snapshot and in the stream, and that paging loses no row.
func TestKeyColumns(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int, n int, PRIMARY KEY (id) INCLUDE (n))",
		"CREATE TABLE b (id int NOT NULL, n int, UNIQUE (id) INCLUDE (n))", "ALTER TABLE b REPLICA IDENTITY FULL",
		"CREATE TABLE c (id int, n int, k int, g int GENERATED ALWAYS AS (k * 2) STORED, PRIMARY KEY (id, g))",
		"CREATE TABLE d (id int PRIMARY KEY, n int, tenant_id int DEFAULT 7)",
		"INSERT INTO a VALUES (1, 1); INSERT INTO b VALUES (1, 1); INSERT INTO c VALUES (1, 1, 1), (1, 1, 2); INSERT INTO d VALUES (1, 1)")
	x := db.task(config{"snapshot.fetch.size": 1, "max.batch.size": 1, "message.key.columns": "(.*):tenant.*"})
	x.wantFinding(true, "identity of public.d lacks columns of its key")
	want := []string{"Struct{id=1}", "Struct{id=1}", "Struct{id=1,g=2}", "Struct{id=1,g=4}", "Struct{tenant_id=7}"}
	if !db.isVersion(18) {
		want[2], want[3] = "null", "null"
		x.wantFinding(true, "public.c (id, g), so its records have no key")
	}
	got := x.mustStart().read(5)
	db.run("UPDATE a SET n = 2; UPDATE b SET n = 2; UPDATE c SET n = 2; UPDATE d SET n = 2")
	var keys []string
	for _, r := range append(got, x.read(5)...) {
		keys = append(keys, convert.Print(r.Key))
	}
	equal(t, keys, append(want, want...)...)
}

// TestProtectiveConfigKeys checks that each such key stops the task, which continues after the suggested change.
func TestProtectiveConfigKeys(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, n int, hidden int)", "ALTER TABLE a REPLICA IDENTITY FULL",
		"CREATE TABLE b (id int PRIMARY KEY)")
	wantError(t, db.task(config{"driver.ssl": true}).start(), "TLS")
	wantError(t, db.task(config{"driver.channelBinding": "require"}).start(), "channel binding")
	x := db.task(config{
		"guardrail.collections.max": 1, "guardrail.collections.limit.action": "fail", "driver.options": "-c work_mem=5MB",
		"column.blacklist": "public.a.hidden", "skip.messages.without.change": true,
	})
	x.wantFinding(false, "guardrail.collections.max")
	wantError(t, x.start(), "guardrail.collections.max")
	x.values["table.whitelist"] = "public.a"
	x.mustStart()
	db.run("INSERT INTO b VALUES (1); INSERT INTO a VALUES (1, 1, 1); UPDATE a SET hidden = 2; UPDATE a SET n = 2")
	equal(t, summaries(x.read(2)), "Struct{id=1} c after Struct{id=1,n=1}", "Struct{id=1} u before Struct{id=1,n=1} after Struct{id=1,n=2}")
}
