package incidents

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// columns has the tables, parents first, with an expression that is the same text on every server.
var columns = []struct{ table, text string }{
	{"customers", "concat(id, ' ', name, ' ', version, ' ', login)"},
	{"orders", "concat(id, ' ', customer, ' ', amount)"},
	{"prices", "concat(id, ' ', amount, ' ', coalesce(concat(valid), ''))"},
	{"events", "concat(id, ' ', region, ' ', amount)"},
}

// database is one side of the copy.
type database struct {
	t      *testing.T
	server *rig.Server
	name   string
	db     *sql.DB
	script *[]string
}

func newDatabase(t *testing.T, server *rig.Server, name string, script *[]string) *database {
	t.Helper()
	server.Use(t)
	if _, err := cdc.Connect(t, server, "").ExecContext(t.Context(), "CREATE DATABASE "+name); err != nil {
		t.Fatal(err)
	}
	db := cdc.Connect(t, server, name)
	db.SetMaxOpenConns(1) // settings of the session last
	return &database{t, server, name, db, script}
}

func (d *database) isPostgres() bool { return d.server.Scheme == "postgresql" }

func (d *database) either(postgres, mysql string) string {
	if d.isPostgres() {
		return postgres
	}
	return mysql
}

func (d *database) run(format string, args ...any) {
	d.t.Helper()
	statement := fmt.Sprintf(format, args...)
	*d.script = append(*d.script, d.name+": "+statement)
	if _, err := d.db.ExecContext(d.t.Context(), statement); err != nil {
		d.t.Fatal(err)
	}
}

// rows returns the rows of a table as text, or the error, as for a copy that does not exist yet.
func (d *database) rows(table, text string) string {
	var all sql.NullString
	query := d.either("SELECT string_agg(%s, ', ' ORDER BY id, %[1]s) FROM %s", "SELECT group_concat(%s ORDER BY id, %[1]s SEPARATOR ', ') FROM %s")
	if err := d.db.QueryRowContext(d.t.Context(), fmt.Sprintf(query, text, table)).Scan(&all); err != nil {
		return err.Error()
	}
	return all.String
}

func (d *database) createSchema() {
	d.run("CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data varchar(2048))")
	d.run("CREATE TABLE customers (id int PRIMARY KEY, name varchar(40) NOT NULL, version int NOT NULL DEFAULT 0, login int NOT NULL UNIQUE)")
	d.run("CREATE TABLE orders (id int PRIMARY KEY, customer int NOT NULL, amount decimal(8,2) NOT NULL, " +
		"FOREIGN KEY (customer) REFERENCES customers (id) ON UPDATE CASCADE ON DELETE CASCADE)")
	d.run("CREATE TABLE prices (id int PRIMARY KEY, amount decimal(8,2) NOT NULL, valid %s)", d.either("interval", "date"))
	const events = "CREATE TABLE events (id int, region int, amount int NOT NULL, PRIMARY KEY (id, region)) PARTITION BY LIST (region)"
	if !d.isPostgres() {
		d.run(events + " (PARTITION events_1 VALUES IN (1), PARTITION events_2 VALUES IN (2))")
		d.run("CREATE TRIGGER stamp BEFORE UPDATE ON customers FOR EACH ROW SET NEW.version = OLD.version + 1")
		return
	}
	d.run(events)
	d.run("CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1)")
	d.run("CREATE TABLE events_2 PARTITION OF events FOR VALUES IN (2)")
	d.run("CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.version = OLD.version + 1; RETURN NEW; END'")
	d.run("CREATE TRIGGER stamp BEFORE UPDATE ON customers FOR EACH ROW EXECUTE FUNCTION stamp()")
}

// copySchema gives the database the tables, constraints and triggers of another on the same kind of server.
func (d *database) copySchema(from *database) {
	d.t.Helper()
	if !d.isPostgres() { // its dump program comes with the client, which may be missing
		d.createSchema()
		return
	}
	command := func(program string, on *database, args ...string) *exec.Cmd {
		return exec.CommandContext(d.t.Context(), rig.PostgresBin()+program, append(args, "-h", "127.0.0.1", "-p", on.server.Port, "-U", on.server.Admin, on.name)...)
	}
	dump, err := command("pg_dump", from, "--schema-only").Output()
	if err != nil {
		d.t.Fatal(err)
	}
	restore := command("psql", d, "-X", "-v", "ON_ERROR_STOP=1")
	restore.Stdin = strings.NewReader(string(dump))
	if out, err := restore.CombinedOutput(); err != nil {
		d.t.Fatalf("%v: %s", err, out)
	}
}

// empty deletes the rows of a table. That cascades to others, unless a remedy says how to prevent it.
func (d *database) empty(table, remedies string) {
	setting := d.either("session_replication_role=replica", "foreign_key_checks=0")
	if strings.Contains(remedies, setting) {
		d.run("SET %s", setting)
	}
	d.run("DELETE FROM %s", table)
	d.run("SET %s", d.either("session_replication_role=origin", "foreign_key_checks=1"))
}

// shop is the application that writes the source.
type shop struct {
	*database

	rand   *rand.Rand
	lastID int
}

func (s *shop) newID() int {
	s.lastID++
	return s.lastID
}

// insert adds a row to each table, and returns their id.
func (s *shop) insert() int {
	id := s.newID()
	s.run("INSERT INTO customers (id, name, login) VALUES (%d, 'new', %[1]d)", id)
	s.run("INSERT INTO orders VALUES (%d, %[1]d, 1.5)", id)
	s.run("INSERT INTO prices VALUES (%d, 2.25, NULL)", id)
	s.run("INSERT INTO events VALUES (%d, %d, 0)", id, 1+s.rand.IntN(2))
	return id
}

// write inserts, updates and deletes some rows, without a cascade.
func (s *shop) write() {
	for range 1 + s.rand.IntN(4) {
		s.insert()
	}
	some := func() string { return fmt.Sprintf("WHERE mod(id, 3) = %d", s.rand.IntN(3)) }
	s.run("UPDATE customers SET name = 'name %d' %s", s.rand.IntN(1000), some())
	for _, table := range []string{"orders", "prices", "events"} {
		s.run("UPDATE %s SET amount = amount + 1 %s", table, some())
		s.run("DELETE FROM %s WHERE id = %d", table, 1+s.rand.IntN(s.lastID))
	}
}
