package dbcopy

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

var record = flag.String("record", "", "write a running copy of this tree to testdata/released/VERSION.tar.gz")

// releasedSource gets the same statements in each run, so that its tables and GTIDs match the recorded binlog.
var releasedSource = rig.BinlogServer("--server-id=1000")

func firstBinlog() string { return filepath.Join(releasedSource.Dir, "data", "binlog.000001") }

// releasedHistory has the statements of the source. The recorded copy has written the first part. It was killed while it
// wrote the second, and has not read the third.
func releasedHistory() [3][]string {
	return [3][]string{
		{orders, "INSERT INTO orders VALUES (1, 'tea', 'a'), (2, 'salt', 'b'), (3, 'rice', 'c')", "CREATE TABLE other (id int)"},
		{"UPDATE orders SET item = 'green tea' WHERE id = 1", "DELETE FROM orders WHERE id = 2", "INSERT INTO orders VALUES (4, 'milk', 'd')"},
		{"DELETE FROM orders WHERE id = 3", "INSERT INTO orders VALUES (5, 'oil', 'e')"},
	}
}

// TestReleasedCopy continues a copy that an earlier version was running when it was killed, from its data directory, the
// source's binlog and a dump of the target. It keeps its selection and its names, takes no new snapshot, and can be finished.
func TestReleasedCopy(t *testing.T) {
	if rig.IsMySQL() {
		t.Skip("the recorded positions are MariaDB's")
	}
	t.Parallel()
	if *record != "" {
		t.Run("record", recordCopy)
	}
	archives, err := filepath.Glob("testdata/released/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no recorded copy: %v", err)
	}
	for _, archive := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), func(t *testing.T) {
			source, target, c := releasedPair(t)
			for _, statements := range releasedHistory() {
				source.run(statements...)
			}
			dir := filepath.Dir(c.Dir)
			execute(t, "tar", "-xzf", archive, "-C", dir)
			source.run("FLUSH BINARY LOGS") // closes the file
			execute(t, "cp", filepath.Join(dir, "binlog"), firstBinlog())
			execute(t, rig.PostgresBin()+"psql", "-v", "ON_ERROR_STOP=1", "-f", filepath.Join(dir, "target.sql"), target.URL)
			// A snapshot would send this row, which the binlog lacks.
			source.run("SET sql_log_bin = 0", "INSERT INTO orders VALUES (9, 'unlogged', '')", "SET sql_log_bin = 1")
			c.Run()
			target.await("SELECT string_agg(item, ',' ORDER BY id) FROM old_orders", "green tea,milk,oil")
			target.has("SELECT row_to_json(o)::text FROM old_orders o WHERE id = 5", `{"id":5,"item":"oil"}`)
			source.run("DELETE FROM orders WHERE id = 9")
			says(t, c.Do("verify"), 0, "3 rows in 1 table")
			// The repair of this gap has no row that could name the copy.
			source.run("CREATE TABLE other2 LIKE orders", "RENAME TABLE orders TO other3, other2 TO orders", "DROP TABLE other3")
			says(t, c.Do("finish"), 0, "0 rows in 1 table")
		})
	}
}

// releasedPair returns empty databases with the recorded names. The source's binlog starts anew.
func releasedPair(t *testing.T) (source, target database, c *copycmd.Copy) {
	t.Helper()
	for server, statements := range map[*rig.Server][]string{
		releasedSource: {"DROP DATABASE IF EXISTS released", "RESET MASTER"}, postgres: {"DROP DATABASE IF EXISTS released WITH (FORCE)"},
	} {
		create(t, server).run(statements...)
	}
	source, target = createNamed(t, releasedSource, "released"), createNamed(t, postgres, "released")
	c = copycmd.New(t, source.URL, target.URL)
	c.Flags = append(c.Flags, "--name", "released")
	return source, target, c
}

func recordCopy(t *testing.T) {
	if host, err := os.Hostname(); host != "localhost" {
		t.Fatalf("the host name is %q (%v); record under the name localhost, as CONTRIBUTING.md shows", host, err)
	}
	source, target, c := releasedPair(t)
	history, dir := releasedHistory(), filepath.Dir(c.Dir)
	source.run(history[0]...)
	run := c.Run("-T", "other", "--exclude-column", "orders.secret", "--target-name", "old_${table}")
	says(t, c.Do("verify"), 0, "3 rows in 1 table")
	execute(t, rig.PostgresBin()+"pg_dump", "--no-owner", "-f", filepath.Join(dir, "target.sql"), target.URL)

	// The lock keeps the sink from committing what the source has sent.
	target.run("BEGIN", "LOCK TABLE old_orders")
	source.run(history[1]...)
	target.await("SELECT count(*) FROM pg_locks WHERE NOT granted AND database = (SELECT oid FROM pg_database WHERE datname = 'released')", "1")
	run.Kill()
	target.run("ROLLBACK")
	source.run(append(history[2], "FLUSH BINARY LOGS")...)
	execute(t, "cp", firstBinlog(), filepath.Join(dir, "binlog"))
	execute(t, "tar", "--owner=0", "--group=0", "--numeric-owner", "--sparse", "--exclude=.weir_reserve", "-C", dir,
		"-czf", fmt.Sprintf("testdata/released/%s.tar.gz", *record), "copy", "binlog", "target.sql")
}

func execute(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// TestUpgradeOfARunningCopy finishes a copy that the last release has begun. Its bare tables get the source's schema.
func TestUpgradeOfARunningCopy(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"postgres", "mysql"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, servers[kind], servers[kind])
			source.run("CREATE TABLE carts (id int PRIMARY KEY)", "INSERT INTO carts VALUES (1)",
				"CREATE TABLE orders (id serial PRIMARY KEY, item varchar(9) UNIQUE, n int DEFAULT 7, cart int, FOREIGN KEY (cart) REFERENCES carts (id) ON DELETE CASCADE)",
				"INSERT INTO orders (item, cart) VALUES ('tea', 1)", "CREATE VIEW items AS SELECT item FROM orders")
			run := c.Spawn("status", func() bool { return true }) // its process is used again, with another program
			run.Kill()
			run.Program, run.Args[1] = rig.ReleasedBinary(t, rig.LastRelease), "run"
			run.Start()
			target.await("SELECT count(*) FROM orders", "1")
			rig.Wait(t, "the copy to follow", func() bool { return run.Printed("following the changes") > 0 })
			run.Kill()
			source.run("ALTER TABLE orders ADD note varchar(9)", "INSERT INTO orders (item, note) VALUES ('salt', 'new')")
			c.Run()
			target.await("SELECT max(note) FROM orders", "new")
			says(t, c.Do("finish"), 0, "3 rows in 2 tables")
			target.run("INSERT INTO orders (item) VALUES ('rice')", "DELETE FROM carts")
			target.has("SELECT concat(id, item, n) FROM orders JOIN items USING (item) ORDER BY id", "2salt7,3rice7")
		})
	}
}
