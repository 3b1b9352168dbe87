package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/connecttext"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// isVersion reports whether the server has at least the given major version.
func (d *database) isVersion(major int) bool {
	return d.list(fmt.Sprintf("SELECT (current_setting('server_version_num')::int >= %d0000)::text", major))[0] == "true"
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
		for _, text := range db.task(nil).Check(true) {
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
	x.WantFinding(false, "public.child has no replica identity")
	cdc.WantError(t, x.Start(), "public.child", "publication.autocreate.mode=filtered")
	x.Values["publication.autocreate.mode"] = "filtered"
	x.WantNoFinding(false)
	x.mustStart()
	db.run("UPDATE child SET id = 1", "CREATE TABLE b2 PARTITION OF b FOR VALUES IN (2)", "INSERT INTO b VALUES (2)")
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "Struct{id=2} c after Struct{id=2}")
	x.Stop()

	db.run("CREATE TABLE a_later (id int)")
	x.mustStart()
	db.run("UPDATE a_later SET id = 1")
	if !strings.Contains(x.Log.String(), "public.a_later has no replica identity") {
		t.Errorf("the log is %s", x.Log)
	}
	x.Stop()
	db.run(suggestedSQL(x.WantFinding(false, "a_later")))
	x.mustStart()
	db.run("INSERT INTO a_later VALUES (3)")
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "null c after Struct{id=3}")
}

// TestUsersPublication uses an existing insert-only publication by partition root, with a name that the server truncates.
func TestUsersPublication(t *testing.T) {
	t.Parallel()
	db := open(t)
	name := strings.Repeat("p", 70)
	db.run("CREATE TABLE a (id int PRIMARY KEY) PARTITION BY LIST (id)", "CREATE TABLE a1 PARTITION OF a DEFAULT", "INSERT INTO a VALUES (1)",
		"CREATE PUBLICATION "+name+" FOR TABLE a WITH (publish_via_partition_root, publish = 'insert')")
	db.task(config{"publication.name": name, "table.include.list": "public.a1"}).WantFinding(true, "are sent under the name of public.a,")
	db.task(config{"table.include.list": "public.a", "publish.via.partition.root": false}).WantFinding(true, "names of its partitions")
	x := db.task(config{"publication.name": name, "schema.include.list": "public", "publication.autocreate.mode": "disabled"})
	x.WantNoFinding(false)
	db.run(suggestedSQL(x.WantFinding(true, "does not publish update, delete.")))
	got := x.mustStart().Next(1)
	db.run("DELETE FROM a")
	cdc.Equal(t, cdc.Summaries(append(got, x.Next(2)...)), rows(1)[0], "Struct{id=1} d before Struct{id=1}", "Struct{id=1} tombstone")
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
	x.WantFinding(true, "identity of public.d lacks columns of its key")
	want := []string{"Struct{id=1}", "Struct{id=1}", "Struct{id=1,g=2}", "Struct{id=1,g=4}", "Struct{tenant_id=7}"}
	if !db.isVersion(18) {
		want[2], want[3] = "null", "null"
		x.WantFinding(true, "public.c (id, g), so its records have no key")
	}
	got := x.mustStart().Next(5)
	db.run("UPDATE a SET n = 2; UPDATE b SET n = 2; UPDATE c SET n = 2; UPDATE d SET n = 2")
	var keys []string
	for _, r := range append(got, x.Next(5)...) {
		keys = append(keys, connecttext.Print(r.Key))
	}
	cdc.Equal(t, keys, append(want, want...)...)
}

// TestProtectiveConfigKeys checks that each such key stops the task, which continues after the suggested change.
func TestProtectiveConfigKeys(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, n int, hidden int)", "ALTER TABLE a REPLICA IDENTITY FULL",
		"CREATE TABLE b (id int PRIMARY KEY)")
	cdc.WantError(t, db.task(config{"driver.ssl": true}).Start(), "TLS")
	cdc.WantError(t, db.task(config{"driver.channelBinding": "require"}).Start(), "channel binding")
	x := db.task(config{
		"guardrail.collections.max": 1, "guardrail.collections.limit.action": "fail", "driver.options": "-c work_mem=5MB",
		"column.blacklist": "public.a.hidden", "skip.messages.without.change": true,
	})
	x.WantFinding(false, "guardrail.collections.max")
	cdc.WantError(t, x.Start(), "guardrail.collections.max")
	x.Values["table.whitelist"] = "public.a"
	x.mustStart()
	db.run("INSERT INTO b VALUES (1); INSERT INTO a VALUES (1, 1, 1); UPDATE a SET hidden = 2; UPDATE a SET n = 2")
	cdc.Equal(t, cdc.Summaries(x.Next(2)), "Struct{id=1} c after Struct{id=1,n=1}", "Struct{id=1} u before Struct{id=1,n=1} after Struct{id=1,n=2}")
}
