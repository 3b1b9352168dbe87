package dbcopy

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/load"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMySQLSlowTargetBlocksNoWriterOfMyISAM(t *testing.T) {
	t.Parallel()
	p := newPiped(t, mysql, "CREATE TABLE t (id int PRIMARY KEY, v text)")
	p.source.run("ALTER TABLE t ENGINE=MyISAM", "INSERT INTO t WITH RECURSIVE c (n) AS (SELECT 1 UNION SELECT n + 1 FROM c WHERE n < 300) "+
		"SELECT n, repeat('x', 50000) FROM c", "ANALYZE TABLE t") // more than the sockets hold
	p.target.run("CREATE TRIGGER slow BEFORE INSERT ON t FOR EACH ROW DO get_lock(database(), 60), release_lock(database())", "DO get_lock(database(), 0)")
	j, done := p.job(), make(chan error, 1)
	go func() {
		_, err := load.Whole(t.Context(), p.loader.Source, p.loader.Progress.Target, j.Table, "")
		done <- err
	}()
	p.target.await("SELECT count(*) FROM information_schema.processlist WHERE db = database() AND state = 'User lock'", "1")
	p.source.run("SET lock_wait_timeout = 5", "UPDATE t SET v = 'y' WHERE id = 1")
	p.target.run("DO release_lock(database())")
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	p.loader.RangeBytes = load.RangeBytes
	if j := p.load(); len(j.Plan.Bounds) < 3 {
		t.Errorf("15 MB are read under %d locks", len(j.Plan.Bounds)+1)
	}
	p.agree("SELECT concat(id, md5(v)) FROM t ORDER BY id")
}

func TestMySQLNamesCommitsWithoutGTIDs(t *testing.T) {
	t.Parallel()
	if !rig.IsMySQL() {
		t.Skip("it needs MYSQLBIN")
	}
	d := create(t, otherMySQL(t, "--gtid-mode=OFF"))
	d.run("CREATE TABLE t (id int PRIMARY KEY)", "CREATE USER reader", "GRANT SELECT ON *.* TO reader",
		"SET GLOBAL sync_binlog = 1, GLOBAL binlog_group_commit_sync_delay = 1000000", "BEGIN", "INSERT INTO t VALUES (0)") // which stays open
	for id, c := range [][2]string{{d.Server.Admin, "transaction "}, {"reader", "PROCESS"}} {
		db := compareMySQL(t, d.URL, strings.Replace(d.URL, d.Server.Admin+"@", c[0]+"@", 1), sqldb.Selection{}).target
		done := make(chan error, 1)
		go func() {
			_, err := d.ExecContext(t.Context(), "INSERT INTO t VALUES (?)", id+1)
			done <- err
		}()
		commits := func() []string {
			names, err := db.Commits(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return names
		}
		rig.Wait(t, "one commit is named", func() bool { return slices.EqualFunc(commits(), c[1:], strings.Contains) })
		if err := <-done; err != nil || commits() != nil {
			t.Errorf("%v; %q are left", err, commits())
		}
	}
}
