package copies

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// otherMariaDB runs beside MySQL, so that each is copied to the other.
var otherMariaDB = rig.MariaDB()

// startOtherMariaDB must run before the tests do, because the rig chooses between the two by a variable.
func startOtherMariaDB() error {
	bin := os.Getenv("MYSQLBIN")
	defer os.Setenv("MYSQLBIN", bin)
	os.Unsetenv("MYSQLBIN")
	otherMariaDB.Settings = []string{"--server-id=4000", "--log-bin=binlog", "--binlog-format=ROW", "--binlog-row-metadata=FULL", "--max-connections=500"}
	return otherMariaDB.EnsureStarted()
}

// TestCommandCopyEqualsSource plays the same administrator and applications against weir copy run, which gets no settings.
func TestCommandCopyEqualsSource(t *testing.T) {
	pairs := [][2]string{{"postgres", "mysql"}, {"mysql", "postgres"}}
	if testkit.Full() {
		pairs = append(pairs, [][2]string{{"postgres", "postgres"}, {"postgres", "sqlite"}, {"mysql", "mysql"}, {"mysql", "sqlite"}}...)
	}
	if testkit.Full() && rig.IsMySQL() {
		if err := startOtherMariaDB(); err != nil {
			t.Fatal(err)
		}
		pairs = append(pairs, [][2]string{{"mysql", "mariadb"}, {"mariadb", "mysql"}}...)
	}
	serverOf := func(kind string, n uint64) *rig.Server {
		if all := servers[kind]; len(all) > 0 {
			return all[n%uint64(len(all))]
		}
		return map[string]*rig.Server{"mariadb": otherMariaDB}[kind]
	}
	count := newCounter(t)
	for i, pair := range pairs {
		for seed := *first; seed < *first+*seeds; seed++ {
			t.Run(fmt.Sprint(pair[0], "-", pair[1], "/", seed), func(t *testing.T) {
				t.Parallel()
				own := 1000*uint64(i+1) + seed // each pair has other histories
				drawn := newRoute(own)
				r := route{mode: capture, capitals: drawn.capitals, unattended: drawn.unattended, otherTarget: pair[0] != pair[1]}
				d := newDatabase(t, serverOf(pair[0], seed), own, r, count)
				u := startCommand(d, copycmd.Create(t, serverOf(pair[1], seed/2), d.name+"_target"))
				play(d, u.process, u.awaitEqual, func() string { d.write(); return "write" })
				u.verifyUnderWrites()
				u.finish()
			})
		}
	}
}

// commandUser reads the status of the copy. No migration may need a repair, so every problem must end by itself.
type commandUser struct {
	*database
	command *copycmd.Copy
	process *rig.Process
	target  *copycmd.Database
}

func startCommand(d *database, target *copycmd.Database) *commandUser {
	d.addFirstRows()
	u := &commandUser{database: d, command: copycmd.New(d.t, copycmd.URL(d.server, d.name), target.URL), target: target}
	u.process = u.command.Run()
	return u
}

// awaitEqual waits until the copy equals the source, its status has no problem, and its verification agrees.
func (u *commandUser) awaitEqual() {
	u.t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for deadline := time.Now().Add(*patience); ; {
		differences, status := u.differences(), u.command.Status()
		if len(differences) == 0 && len(status.Problems) == 0 && status.State == "following" {
			if u.checkVerification(); len(u.command.Status().Problems) == 0 {
				u.unchecked = nil
				return
			}
		}
		if now := <-tick.C; now.After(deadline) {
			u.t.Fatalf("%v\nstatus: %+v", differences, status)
		}
	}
}

func (u *commandUser) tableNamed(qualified string) *table {
	name := qualified[strings.LastIndexByte(qualified, '.')+1:]
	if i := slices.IndexFunc(u.tables, func(t *table) bool { return strings.EqualFold(t.name, name) }); i >= 0 {
		return u.tables[i]
	}
	return nil
}

// checkVerification compares the verdict on each table with the oracle's, unless the copy has changed meanwhile.
func (u *commandUser) checkVerification() {
	u.t.Helper()
	before, report, after := u.differences(), u.command.Verify(), u.differences()
	seen := 0
	for _, r := range report.Tables {
		t := u.tableNamed(r.Table)
		if t == nil {
			continue
		}
		if seen++; before[t] != after[t] {
			continue
		}
		if u.count("verified " + r.Result); (r.Result == "equal") != (after[t] == "") {
			u.t.Fatalf("weir copy verify says %+v, but the oracle: %s", r, after[t])
		}
	}
	if seen != len(u.tables) {
		u.t.Fatalf("weir copy verify has compared %d of %d tables: %+v", seen, len(u.tables), report)
	}
}

// verifyUnderWrites checks that a verification finds one planted row and nothing else while the applications write, and repairs it.
func (u *commandUser) verifyUnderWrites() {
	u.t.Helper()
	const planted = 999_999
	t := u.tables[0]
	u.insert(t)
	u.awaitEqual()
	u.inTarget(fmt.Sprintf("INSERT INTO `%[1]s` (id, %[2]s) SELECT %[3]d, %[2]s FROM `%[1]s` LIMIT 1", t.name, names(t.written()[1:]), planted))
	report := u.command.Parse(u.whileWriting("verify", "-o", "json"))
	var found []string
	for _, r := range report.Tables {
		for _, row := range r.Different {
			found = append(found, fmt.Sprint(u.tableNamed(r.Table) == t, " ", row.Kind, " ", strings.HasSuffix(row.Key, fmt.Sprint("id=", planted))))
		}
		if len(r.Undecided) > 0 {
			u.count("undecided under writes")
		}
	}
	if !slices.Equal(found, []string{"true extra true"}) {
		u.t.Fatalf("want only the planted row, got %+v", report)
	}
	if report := u.command.Parse(u.whileWriting("verify", "--repair", "--yes", "-o", "json")); report.Result == "different" {
		u.t.Fatalf("after the repair: %+v", report)
	}
	u.awaitEqual()
}

func (u *commandUser) whileWriting(command string, flags ...string) copycmd.Result {
	poll, tick := u.command.Start(command, flags...), time.NewTicker(40*time.Millisecond)
	defer tick.Stop()
	for length := len(u.script); ; <-tick.C {
		if r, ended := poll(); ended {
			u.script = append(u.script[:length], "-- writes during "+command)
			return r
		}
		u.write()
	}
}

// finish accepts only the expressions, which another kind of server does not get, the settings of a MySQL server that was started
// with others, in SQLite a key that ignores case, and the limits of MySQL.
func (u *commandUser) finish() {
	u.t.Helper()
	var flags []string
	if u.target.IsMySQL() && u.server != u.target.Server {
		flags = []string{"--accept", "setting *"}
	} else if u.target.Server == nil && !u.isPostgres() {
		flags = []string{"--accept", "case-insensitive key *"}
	}
	for _, t := range u.tables {
		for _, c := range t.columns {
			isComputed := strings.Contains(c.defaultValue, "(") && !strings.HasPrefix(c.defaultValue, "CURRENT_TIMESTAMP")
			if u.otherTarget && (c.generated != "" || isComputed) {
				flags = append(flags, "--accept", "*."+c.name)
			}
		}
	}
	if u.isPostgres() && u.target.IsMySQL() {
		flags = append(flags, u.checkRefusalOfLimits()...)
	}
	u.command.Must("finish", flags...)
	if differences := u.differences(); len(differences) > 0 {
		u.t.Fatal(differences)
	}
	if !u.otherTarget {
		copycmd.CheckSchemasEqual(u.t, u.command.Source, u.command.Target, u.asStored)
	}
}

// limitsQuery names what MySQL cannot do as PostgreSQL does: keep a value of any length in a key of several columns, and convert an
// instant for a session. No server of these tests is in UTC.
const limitsQuery = `WITH columns AS (SELECT attrelid, attnum, atttypid, concat_ws('.', nspname, relname, attname) AS name
		FROM pg_attribute JOIN pg_class c ON c.oid = attrelid JOIN pg_namespace n ON n.oid = relnamespace
		WHERE c.oid >= 16384 AND relkind IN ('r', 'p') AND NOT relispartition AND NOT attisdropped)
	SELECT 'key length ' || name FROM columns JOIN pg_index ON indrelid = attrelid AND attnum = ANY (indkey)
	WHERE indisunique AND atttypid IN ('bytea'::regtype, 'text'::regtype)
	UNION SELECT 'time zone of ' || current_database() FROM columns WHERE atttypid = 'timestamptz'::regtype`

// checkRefusalOfLimits requires that finish names each of those, and returns the flags that accept them.
func (u *commandUser) checkRefusalOfLimits() (flags []string) {
	u.t.Helper()
	limits := cdc.Column(u.t, cdc.Connect(u.t, u.server, u.name), limitsQuery)
	if len(limits) == 0 {
		return nil
	}
	refusal := u.command.Do("finish")
	for _, limit := range limits {
		if flags = append(flags, "--accept", limit); refusal.Code != 1 || !strings.Contains(refusal.Err, limit+": ") {
			u.t.Fatalf("finish has not refused for the %s: %+v", limit, refusal)
		}
	}
	return flags
}

var tableInDump = regexp.MustCompile("(EXISTS|TABLE|REFERENCES) `\\w+`")

// asStored gives the names in a line of a dump the case that the target's server stores.
func (u *commandUser) asStored(line string) string {
	if !slices.Contains(u.target.Server.Settings, "--lower-case-table-names=1") {
		return line
	}
	return tableInDump.ReplaceAllStringFunc(line, func(found string) string {
		keyword, name, _ := strings.Cut(found, " ")
		return keyword + " " + strings.ToLower(name)
	})
}

func (u *commandUser) forTarget(statement string) string {
	if slices.Contains(u.server.Settings, "--lower-case-table-names=1") { // the source has stored the name so
		statement = strings.ReplaceAll(statement, "`T", "`t")
	}
	if u.target.IsMySQL() {
		return statement
	}
	return strings.ReplaceAll(statement, "`", `"`)
}

func (u *commandUser) inTarget(statement string) {
	u.t.Helper()
	_, err := u.target.ExecContext(u.t.Context(), u.forTarget(statement))
	u.must(err)
}

// differences describes how each table differs from its copy. The two may be on different kinds of server.
func (u *commandUser) differences() map[*table]string {
	conn, err := u.target.Conn(u.t.Context())
	u.must(err)
	defer conn.Close()
	if u.target.IsPostgres() {
		_, err = conn.ExecContext(u.t.Context(), "SET IntervalStyle = 'iso_8601'")
		u.must(err)
	}
	differences := map[*table]string{}
	for _, t := range u.tables {
		if rows, err := u.query(conn, u.forTarget(fmt.Sprintf("SELECT * FROM `%s`", t.name))); err != nil {
			differences[t] = fmt.Sprintf("table %s: %v", t.name, err)
		} else if difference := u.differenceOf(t, "copy", rows); difference != "" {
			differences[t] = difference
		} else if _, err := conn.ExecContext(u.t.Context(), u.forTarget(fmt.Sprintf("SELECT %s FROM `%s`", qualified(t), t.name))); err != nil {
			differences[t] = fmt.Sprintf("table %s: %v", t.name, err) // this copy must have even the columns without values
		}
	}
	return differences
}

// qualified returns the columns of a table with its name, or SQLite would take an unknown one for a string.
func qualified(t *table) string {
	return strings.ReplaceAll(" "+names(t.columns), " `", " `"+t.name+"`.`")
}
