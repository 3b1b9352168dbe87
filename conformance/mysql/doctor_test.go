package mysql

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// followAdvice runs the statements at the end of a finding.
func (d *database) followAdvice(finding string) {
	d.t.Helper()
	_, statements, ok := strings.Cut(finding, "Run: ")
	if !ok {
		d.t.Fatalf("no statement in %q", finding)
	}
	d.run(strings.Split(statements, "; ")...)
}

// restartAsAdvised restarts a server with and without the options that a finding names.
func restartAsAdvised(t *testing.T, s *rig.Server, finding string) {
	t.Helper()
	for _, m := range regexp.MustCompile(`(with|without) (--\S+)`).FindAllStringSubmatch(finding, -1) {
		if s.Settings = slices.DeleteFunc(s.Settings, func(option string) bool { return option == m[2] }); m[1] == "with" {
			s.Settings = append(s.Settings, m[2])
		}
	}
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
}

// withFirstRow creates the table that wantHealthy reads.
func (d *database) withFirstRow() *database {
	d.t.Helper()
	d.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1)")
	return d
}

// wantHealthy checks that the doctor finds nothing, and that the task takes a snapshot and streams.
func (d *database) wantHealthy(x *cdc.Task) {
	d.t.Helper()
	x.WantNoFinding(false)
	x.WantNoFinding(true)
	cdc.Equal(d.t, cdc.Summaries(x.MustStart().Next(1)), "Struct{id=1} r after Struct{id=1}")
	d.run("INSERT INTO a VALUES (2)")
	cdc.Equal(d.t, cdc.Summaries(x.Next(1)), "Struct{id=2} c after Struct{id=2}")
	x.Stop()
}

func TestDoctorFixesVariables(t *testing.T) {
	t.Parallel()
	db := openOn(t, startServer(t, "--binlog-format=MIXED", "--binlog-row-image=MINIMAL", "--binlog-row-metadata=MINIMAL",
		"--binlog-expire-logs-seconds=3600", byFlavor("--gtid-mode=OFF", "--binlog-annotate-row-events=OFF"))).withFirstRow()
	x := db.task(config{"include.query": true})
	cdc.WantError(t, x.Failure(), "binlog_format is MIXED")
	for _, name := range []string{"binlog_format", "binlog_row_image", "binlog_row_metadata"} {
		db.followAdvice(x.WantFinding(false, name))
	}
	db.followAdvice(x.WantFinding(true, "purges its binlog after 1h"))
	db.followAdvice(x.WantFinding(true, "source.query is null"))
	if rig.IsMySQL() {
		db.followAdvice(x.WantFinding(true, "gtid_mode is OFF"))
	}
	db.wantHealthy(x)
}

func TestDoctorFixesOptions(t *testing.T) {
	testkit.Soak(t, "restarts a server three times")
	t.Parallel()
	s := startServer(t, "--skip-log-bin", "--binlog-ignore-db=own")
	db := openOn(t, s).withFirstRow()
	x := db.task(nil)
	restartAsAdvised(t, s, x.WantFinding(false, "writes no binlog"))
	cdc.WantError(t, x.Failure(), "out of its binlog")
	db.task(config{"table.exclude.list": "own.a"}).WantNoFinding(false)
	s.Settings = append(s.Settings, "--binlog-do-db=other")
	restartAsAdvised(t, s, x.WantFinding(false, "binlog-ignore-db"))
	restartAsAdvised(t, s, x.WantFinding(false, "binlog-do-db"))
	db.wantHealthy(x)
}

func TestDoctorFixesReplica(t *testing.T) {
	testkit.Soak(t, "starts two servers")
	t.Parallel()
	db := openOn(t, startServer(t)).withFirstRow()
	replica := startReplica(t, db.server, byFlavor("--log-replica-updates=OFF", "--log-slave-updates=OFF"))
	catchUp(t, replica, db.server)
	x := db.task(config{"database.port": replica.Port})
	const finding = "replicates from others"
	x.WantFinding(false, finding)
	cdc.WantError(t, x.Failure(), finding)
	connectTo(t, replica, "").run("STOP REPLICA")
	restartAsAdvised(t, replica, x.WantFinding(true, finding))
	db.wantHealthy(x)
}

// TestDoctorFixesPrivileges begins with an account that has none, and a name that needs quoting.
func TestDoctorFixesPrivileges(t *testing.T) {
	t.Parallel()
	db := open(t).withFirstRow()
	user := db.name + "@a`b"
	db.run("CREATE USER '"+user+"'@'%' IDENTIFIED BY 'p'", "CREATE TABLE b (id int PRIMARY KEY, n int)", "GRANT SELECT (id) ON b TO '"+user+"'@'%'")
	x := db.task(config{"database.user": user, "database.password": "wrong", "table.include.list": db.name + ".a," + db.name + ".b"})
	x.WantFinding(false, "check database.user and database.password")
	x.Values["database.password"] = "p"
	for _, words := range []string{"REPLICATION SLAVE", "REPLICATION CLIENT", "cannot see", "all columns of"} {
		db.followAdvice(x.WantFinding(false, words))
	}
	if rig.IsMySQL() {
		db.followAdvice(x.WantFinding(true, "to lock tables"))
	}
	db.wantHealthy(x)
	for _, list := range []string{"table.include.list", "database.include.list"} {
		delete(x.Values, list)
		db.followAdvice(x.WantFinding(true, "cannot see"))
		if found := strings.Join(x.Check(true), "\n"); strings.Contains(found, "cannot see") {
			t.Error(found)
		}
	}
}

func TestDoctorSeesRoles(t *testing.T) {
	t.Parallel()
	db := open(t).withFirstRow()
	user, role := db.name+"_user", db.name+"_role"
	db.run("CREATE USER "+user, "CREATE ROLE "+role, "GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+role,
		"GRANT "+role+" TO "+user)
	x := db.task(config{"database.user": user})
	x.WantFinding(false, "REPLICATION SLAVE")
	db.run("SET DEFAULT ROLE " + role + byFlavor(" TO ", " FOR ") + user)
	db.wantHealthy(x)
}

func TestDoctorChecksTables(t *testing.T) {
	t.Parallel()
	db := open(t).withFirstRow()
	db.run("CREATE TABLE old (id int PRIMARY KEY) ENGINE = MyISAM",
		"CREATE TABLE child (id int PRIMARY KEY, CONSTRAINT parent FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE)")
	const overrides = "snapshot.select.statement.overrides"
	for words, c := range map[string]config{
		"no table matches":  {"table.include.list": db.name + ".typo"},
		"hides nothing":     {"column.mask.with.3.chars": "a.id"},
		"their own keys":    {"message.key.columns": db.name + ".a:typo"},
		"sees no table":     {"signal.data.collection": db.name + ".signals"},
		"match 3 tables":    {"guardrail.collections.max": 2},
		"does not list":     {overrides + "." + db.name + ".a": "SELECT 1"},
		"is not used":       {overrides: "x.a", overrides + ".x.a": "SELECT 1"},
		"no such parameter": {"driver.typo": 1},
		"jmx has no effect": {"signal.enabled.channels": "jmx"},
	} {
		db.task(c).WantFinding(true, words)
	}
	for words, c := range map[string]config{
		"mutually exclusive":          {"database.exclude.list": "other"},
		"as database.table":           {"signal.data.collection": "signals"},
		"message.key.columns":         {"column.exclude.list": db.name + ".a.id"},
		"database.initial.statements": {"database.initial.statements": "SET typo = 1"},
	} {
		db.task(c).WantFinding(false, words)
	}
	x := db.task(config{"table.exclude.list": db.name + ".child"})
	db.followAdvice(x.WantFinding(true, "engine MyISAM"))
	db.wantHealthy(x)
}
