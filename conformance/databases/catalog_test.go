package databases

import (
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// readRows returns the first n rows of a table, as a source reads them.
func (d *database) readRows(table string, n int) []string {
	d.t.Helper()
	s, err := d.source(map[string]string{"mode": "bulk", "table.whitelist": table, "poll.interval.ms": "600000"})
	if err != nil {
		d.t.Fatal(err)
	}
	defer s.Close()
	return read(d.t, s, n)
}

func TestDomainsAreReadAsTheirBaseTypes(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE DOMAIN amount AS numeric(9,2)", "CREATE DOMAIN price AS amount", "CREATE DOMAIN sale AS price",
		"CREATE DOMAIN whole AS int", "CREATE DOMAIN counter AS whole",
		"CREATE TABLE t (id counter, price sale)", "INSERT INTO t VALUES (1, 2.5)")
	s, err := db.source(map[string]string{"mode": "bulk"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var b plugin.Batch
	for len(b.Records) == 0 {
		if b, err = s.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	fields := b.Records[0].Value.Schema.Fields
	if id, price := fields[0].Schema, fields[1].Schema; id.Kind != plugin.Int32 || price.Params[plugin.ScaleParam] != "2" {
		t.Errorf("id is %+v, price is %+v", id, price)
	}
}

func TestNegativeScale(t *testing.T) {
	db := open(t, "postgresql")
	if len(db.rows("SELECT 1 WHERE current_setting('server_version_num')::int < 150000")) > 0 {
		t.Skip("PostgreSQL has negative scales from version 15")
	}
	db.run("CREATE TABLE t (n numeric(5,-2))")
	db.run("INSERT INTO t VALUES (12300)")
	if got := db.readRows("t", 1)[0]; got != "Struct{n=12300}" && got != "Struct{n=1.23E+4}" {
		t.Errorf("%.100s", got)
	}
}

// Rows with the same timestamp are paged by primary key. The INCLUDE column has a type that cannot be ordered.
func TestIncludedColumnsAreNotPartOfTheKey(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (label json, b int, a int, at timestamp NOT NULL, PRIMARY KEY (a, b) INCLUDE (label))",
		"INSERT INTO t SELECT NULL, n % 2, n / 2, '2020-01-01' FROM generate_series(0, 9) n")
	s, err := db.source(map[string]string{"mode": "timestamp", "timestamp.column.name": "at", "batch.max.rows": "1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	seen := map[string]bool{}
	for _, row := range read(t, s, 10) {
		seen[row] = true
	}
	if len(seen) != 10 {
		t.Errorf("%d different rows: %v", len(seen), seen)
	}
}

func TestTablesWhoseNamesDifferInCase(t *testing.T) {
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		upper := quoteName(db.kind, "T")
		db.run("CREATE TABLE t (id int PRIMARY KEY, price double precision)",
			"CREATE TABLE "+upper+" (other int PRIMARY KEY, id varchar(9))")
		config := map[string]string{"table.name.format": "T", "auto.evolve": "true"}
		db.sink(config).mustWrite(&plugin.Record{Value: object("other", kind(plugin.Int32), int32(1), "id", kind(plugin.String), "x",
			"price", kind(plugin.Int32), int32(2))})
		equal(t, db.rows("SELECT * FROM "+upper), "other=1 id=x price=2")
		equal(t, db.rows("SELECT * FROM t"))
	})
}

func TestDatabaseInLatin1(t *testing.T) {
	db := open(t, "postgresql")
	latin := db.name + "_latin"
	db.run("CREATE DATABASE " + latin + " ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0")
	db = connect(t, &database{t: t, kind: db.kind, url: strings.Replace(db.url, db.name, latin, 1)},
		db.server.Driver, db.server.DSN(db.server.Admin, latin))
	db.run("CREATE TABLE t (item text)")
	s := db.sink(nil)
	s.mustWrite(&plugin.Record{Value: object("item", kind(plugin.String), "äö")})
	if err := s.write(&plugin.Record{Value: object("item", kind(plugin.String), "€")}); plugin.BadRecords(err) == nil {
		t.Errorf("a character that LATIN1 lacks: %v", err)
	}
	equal(t, db.rows("SELECT length(item) FROM t"), "length=2")
	equal(t, db.readRows("t", 1), "Struct{item=äö}")
}

func TestGrantsForTheCurrentSchemaAndASequence(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE USER "+db.name, "CREATE SCHEMA shop", "CREATE TABLE shop.t (n serial, id int, price float8)")
	config := map[string]string{"connection.url": db.url + "&currentSchema=Shop&user=" + db.name}
	for range 10 {
		s, err := db.trySink(config)
		if err == nil {
			err = s.write(numbered(1))
		}
		if err == nil {
			return
		}
		match := regexp.MustCompile(`database administrator to run: ([^;\n]*)`).FindStringSubmatch(err.Error())
		if match == nil {
			t.Fatal(err)
		}
		if _, err := db.Exec(match[1]); err != nil {
			t.Fatal(match[1], err)
		}
	}
	t.Error("ten grants were not enough")
}

// A unique index that could not be built stays in the catalog, although the table has duplicates.
func TestInvalidIndexIsNotAKeyOfTheSink(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (n int PRIMARY KEY, id int NOT NULL, v int)", "INSERT INTO t VALUES (1, 1, 1), (2, 1, 2)")
	if _, err := db.Exec("CREATE UNIQUE INDEX CONCURRENTLY ON t (id)"); err == nil {
		t.Fatal("the index was built")
	}
	var e events
	wantWords(t, db.sink(debeziumSink(nil)).write(e.row("t", 0, "d", 1, 1)), "need a unique index")
	equal(t, db.rows("SELECT n FROM t ORDER BY n"), "n=1", "n=2")
}

// The server sorts such a key as citext, but compares it as text.
func TestKeyOfATypeOutsideTheSearchPathSkipsNoRows(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE SCHEMA extensions", "CREATE EXTENSION citext SCHEMA extensions",
		`CREATE TABLE t (name extensions.citext COLLATE "C" PRIMARY KEY, at timestamp NOT NULL DEFAULT '2020-01-01')`,
		"INSERT INTO t VALUES ('a'), ('B'), ('c'), ('D')", "INSERT INTO t VALUES ('e', '2020-01-02')")
	db.poller("mode=timestamp", "batch.max.rows=1").want(true, "a", "B", "c", "D", "e")
}
