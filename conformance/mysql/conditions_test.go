package mysql

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/connecttext"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

func awaitNote(task *cdc.Task, text string) {
	task.ReadUntil(text+" in the status", func() bool { return strings.Contains(task.Conditions, text) })
}

// TestKeyStaysWithItsIndex relies on the server, which keeps the first unique index in place of a primary key.
func TestKeyStaysWithItsIndex(t *testing.T) {
	d := open(t)
	d.run("CREATE TABLE a (mail int NOT NULL, old int, n int NOT NULL, UNIQUE b (old), UNIQUE z (n))", "INSERT INTO a VALUES (2, 3, 1)")
	task := d.task(nil).MustStart()
	task.Next(1)
	for _, clause := range []string{"ADD UNIQUE a (mail)", "MODIFY old int NOT NULL", "FORCE"} {
		task.Stop()
		d.run("ALTER TABLE a "+clause, "UPDATE a SET mail = mail + 1")
		if key := connecttext.Print(task.MustStart().Next(1)[0].Key); key != "Struct{n=1}" || strings.Contains(task.Conditions, "key") {
			t.Errorf("after %s, the key is %s, and the status %q", clause, key, task.Conditions)
		}
	}
}

func TestCascadesThatNoRepairMayFollow(t *testing.T) {
	d := open(t)
	user := d.name + "_reader"
	d.createTens("a")
	d.run("CREATE TABLE b (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE)", "INSERT INTO b VALUES (10)",
		"CREATE USER "+user, "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+user, "GRANT SELECT ON b TO "+user)
	task := d.task(config{"snapshot.mode": "no_data", "database.user": user, "table.include.list": d.name + ".b", "repair.mode": "archive"}).MustStart()
	if awaitNote(task, "cannot read the foreign keys of "+d.name+".a"); strings.Contains(task.Conditions, "differ") {
		t.Errorf("the status is %q", task.Conditions)
	}
	d.run("DELETE FROM a")
	awaitNote(task, d.name+".b (a foreign key has cascaded to it). It is not repaired, because snapshot.mode is no_data")
}

// TestParentsMustBeReadable captures c, to which a cascades through b.
func TestParentsMustBeReadable(t *testing.T) {
	d := open(t)
	user := d.name + "_reader"
	child := func(name, parent string) string {
		return "CREATE TABLE " + name + " (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES " + parent + " (id) ON DELETE CASCADE)"
	}
	d.run("CREATE TABLE a (id int PRIMARY KEY)", child("b", "a"), child("c", "b"), "CREATE TABLE later (id int PRIMARY KEY)",
		"CREATE USER "+user, "GRANT RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+user)
	task := d.task(config{"database.user": user, "table.include.list": d.name + ".c"})
	for _, step := range [][2]string{{"SELECT ON c", "b"}, {"SELECT (id) ON b", "b"}, {"SELECT ON b", "a"}} {
		d.run("GRANT " + step[0] + " TO " + user)
		missing := "SELECT ON `" + d.name + "`.`" + step[1] + "`"
		task.WantFinding(false, "GRANT "+missing)
		cdc.WantError(t, task.Start(), "cascades", strings.Replace(missing, "ON", "on", 1))
	}
	d.run("GRANT SELECT ON a TO " + user)
	task.WantNoFinding(false)
	task.MustStart()
	d.run("ALTER TABLE a ADD FOREIGN KEY (id) REFERENCES later (id) ON DELETE CASCADE")
	cdc.WantError(t, task.Failure(), "SELECT on `"+d.name+"`.`later`")
}

func TestTablesThatAreLeftOut(t *testing.T) {
	d := open(t)
	d.createTens("a", "b")
	user := d.name + "_reader"
	d.run("CREATE USER "+user, "GRANT RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+user, "GRANT SELECT ON a TO "+user)
	task := d.task(config{"database.user": user}).MustStart()
	task.Next(6)
	d.run("DELETE FROM b WHERE id = 10")
	if task.Next(1); !strings.Contains(task.Conditions, d.name+".b (the user lacks the privilege") || strings.Contains(task.Conditions, ".a (") {
		t.Errorf("the status is %q", task.Conditions)
	}
	task.Stop()
	task = d.task(config{"snapshot.mode": "no_data"}).MustStart()
	d.run("CREATE TABLE part (id int) ENGINE = MyISAM", "CREATE TABLE whole (id int) ENGINE = MERGE UNION = (part)")
	awaitNote(task, d.name+".whole has the engine")
}

func TestSnapshotModeOfAConnectorThatTookNone(t *testing.T) {
	d := open(t)
	d.createTens("a")
	task := d.task(config{"snapshot.mode": "no_data"}).MustStart()
	task.ReadUntil("an offset", func() bool { return task.Offset != nil })
	task.Stop()
	task.Values["snapshot.mode"] = "initial"
	awaitNote(task.MustStart(), d.name+".a (the connector started without a snapshot")
}

func TestColumnThatEntersTheFilters(t *testing.T) {
	d := open(t)
	d.createTens("a")
	task := d.task(config{"column.exclude.list": `.*\.v`}).MustStart()
	task.Next(6)
	task.Stop()
	if task.MustStart().Stop(); task.Conditions != "" {
		t.Errorf("the status is %q", task.Conditions)
	}
	delete(task.Values, "column.exclude.list")
	awaitNote(task.MustStart(), d.name+".a (column v was omitted")
}

func TestChosenKeyWithoutAUniqueIndex(t *testing.T) {
	d := open(t)
	d.run("CREATE TABLE a (id int PRIMARY KEY, n int NOT NULL UNIQUE)", "CREATE TABLE b (id int PRIMARY KEY, n int UNIQUE)",
		"CREATE TABLE c (id int, n int, PRIMARY KEY (id, n))")
	task := d.task(config{"snapshot.mode": "no_data", "message.key.columns": d.name + `\..:n`}).MustStart()
	for table, want := range map[string]bool{"a": false, "b": true, "c": true} {
		if strings.Contains(task.Conditions, "key (n) of "+d.name+"."+table) != want {
			t.Errorf("table %s: the status is %q", table, task.Conditions)
		}
	}
}

func TestTableThatJoinsTheSnapshotListLate(t *testing.T) {
	d := open(t)
	d.createTens("a", "b")
	task := d.task(config{"snapshot.include.collection.list": d.name + ".a"}).MustStart()
	task.Next(6)
	d.run("DELETE FROM a WHERE id = 10")
	task.Next(1)
	task.Stop()
	delete(task.Values, "snapshot.include.collection.list")
	if awaitNote(task.MustStart(), d.name+".b (it was added to snapshot.include"); strings.Contains(task.Conditions, ".a (") {
		t.Errorf("the status is %q", task.Conditions)
	}
}
