package databases

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql"
	"github.com/weirstream/weir/connect/plugin/plugintest"

	"github.com/weirstream/weir/conformance/rig"
)

func TestSourceContract(t *testing.T) {
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE orders (id int PRIMARY KEY, item varchar(9), changed timestamp(0) NOT NULL)", `INSERT INTO orders VALUES
			(1, 'a', '2026-01-01 00:00:00'), (2, 'b', '2026-01-01 00:00:00'), (3, NULL, '2026-01-01 00:00:00'), (4, 'd', '2026-01-02 00:00:00'), (5, 'e', '2026-01-03 00:00:00')`)
		row := func(id int, item, day string) string {
			return fmt.Sprintf("Struct{id=%d%s,changed=Thu Jan %s 00:00:00 UTC 2026}", id, item, day)
		}
		want := []string{row(1, ",item=a", "01"), row(2, ",item=b", "01"), row(3, "", "01"), "Struct{id=4,item=d,changed=Fri Jan 02 00:00:00 UTC 2026}", "Struct{id=5,item=e,changed=Sat Jan 03 00:00:00 UTC 2026}"}
		for _, mode := range []string{"incrementing", "timestamp", "timestamp+incrementing"} {
			t.Run(mode, func(t *testing.T) {
				config := map[string]string{
					"connection.url": db.url, "mode": mode, "timestamp.column.name": "changed", "incrementing.column.name": "id", "topic.prefix": "x-", "batch.max.rows": "1", "poll.interval.ms": "10",
					"db.timezone": "UTC",
				}
				plugintest.Source(t, plugintest.SourceCase{Connector: sql.Source(), Want: want, Config: config})
				config["query"] = "SELECT * FROM (SELECT id, item, changed FROM orders WHERE id < 6) AS q"
				plugintest.Source(t, plugintest.SourceCase{Connector: sql.Source(), Want: want, Config: config})
			})
		}
	})
}

// TestBulk reads a table without a key repeatedly, and skips the sink's offsets table.
func TestBulk(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE plain (a int, b varchar(9))", "INSERT INTO plain VALUES (1, 'x'), (1, 'x')")
		db.sink(nil)
		s, err := db.source(map[string]string{"mode": "bulk"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		one := "Struct{a=1,b=x}"
		equal(t, read(t, s, 4), one, one, one, one)
		db.run("ALTER TABLE plain ADD COLUMN c int")
		rig.Wait(t, "row with the new column", func() bool { return strings.HasPrefix(read(t, s, 2)[1], one[:len(one)-1]) })
	})
}

// TestRowsThatCommitLate commits a transaction after rows with later IDs and timestamps are already visible.
func TestRowsThatCommitLate(t *testing.T) {
	for _, mode := range []string{"incrementing", "timestamp", "timestamp+incrementing"} {
		forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
			serial := map[string]string{"postgresql": "bigserial", "mariadb": "bigint AUTO_INCREMENT"}[db.kind]
			db.run("CREATE TABLE t (id "+serial+" PRIMARY KEY, item varchar(9), changed timestamp(6) NOT NULL DEFAULT current_timestamp(6))", "CREATE TABLE other (id "+serial+" PRIMARY KEY)", "INSERT INTO other VALUES (1), (2), (3)")
			s, err := db.source(map[string]string{"mode": mode, "timestamp.column.name": "changed", "query": "SELECT * FROM t", "incrementing.column.name": "id"})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			late, err := db.Begin()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := late.Exec("INSERT INTO t (item) VALUES ('late')"); err != nil {
				t.Fatal(err)
			}
			db.run("INSERT INTO t (item) VALUES ('early')")
			shortCtx, stop := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer stop()
			for shortCtx.Err() == nil {
				if b, err := s.Read(shortCtx); err == nil && len(b.Records) > 0 {
					t.Error("a row was read while an earlier one was uncommitted")
				}
			}
			if err := late.Commit(); err != nil {
				t.Fatal(err)
			}
			got := read(t, s, 2)
			if !strings.Contains(got[0], "item=late") || !strings.Contains(got[1], "item=early") {
				t.Errorf("%q", got)
			}
		})
	}
}

// TestPreparedTransactions waits for the rows of a prepared transaction, which no longer belongs to a connection.
func TestPreparedTransactions(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (id bigserial PRIMARY KEY, item text)")
	s, err := db.source(map[string]string{"mode": "incrementing"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	late, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer late.Close()
	for _, statement := range []string{"BEGIN", "INSERT INTO t (item) VALUES ('late')"} {
		if _, err := late.ExecContext(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	db.run("INSERT INTO t (item) VALUES ('early')")
	wantNoRows := func() {
		shortCtx, stop := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer stop()
		for shortCtx.Err() == nil {
			if b, err := s.Read(shortCtx); err == nil && len(b.Records) > 0 {
				t.Error("a row was read while an earlier one was uncommitted")
			}
		}
	}
	wantNoRows()
	if _, err := late.ExecContext(t.Context(), "PREPARE TRANSACTION 'x'"); err != nil {
		t.Fatal(err)
	}
	wantNoRows()
	db.run("COMMIT PREPARED 'x'")
	equal(t, read(t, s, 2), "Struct{id=1,item=late}", "Struct{id=2,item=early}")
}

// TestTablesDoNotWaitForEachOther reads tables with more rows than fit in a batch. An unfinished read of one table must
// not block another.
func TestTablesDoNotWaitForEachOther(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		for _, table := range []string{"a", "b", "c", "d", "e", "f"} { // more than there are connections
			db.run("CREATE TABLE "+table+" (id int PRIMARY KEY, changed timestamp(0) NOT NULL)", "INSERT INTO "+table+" VALUES (1, '2026-01-01 00:00:00'), (2, '2026-01-02 00:00:00'), (3, '2026-01-03 00:00:00')")
		}
		s, err := db.source(map[string]string{"mode": "timestamp", "timestamp.column.name": "changed", "batch.max.rows": "1"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if got := read(t, s, 18); len(got) != 18 {
			t.Errorf("%q", got)
		}
	})
}

// TestRowsInTheCurrentSecond reads timestamps that the database stores in whole seconds.
func TestRowsInTheCurrentSecond(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (id int PRIMARY KEY, changed timestamp(0) NOT NULL DEFAULT current_timestamp)")
		zone := map[string]string{"postgresql": "America/New_York"}[db.kind] // the server's time zone
		s, err := db.source(map[string]string{"mode": "timestamp", "timestamp.column.name": "changed", "db.timezone": cmp.Or(zone, "UTC")})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		const n = 60
		go func() {
			for i := range n {
				if _, err := db.Exec(fmt.Sprintf("INSERT INTO t (id) VALUES (%d)", i)); err != nil {
					t.Error(err)
				}
				time.Sleep(30 * time.Millisecond)
			}
		}()
		if got := read(t, s, n); len(got) != n {
			t.Errorf("%d rows", len(got))
		}
	})
}

func TestTextDoesNotDependOnDateStyle(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (id int PRIMARY KEY, days date[], shift interval)", "INSERT INTO t VALUES (1, '{2026-03-04}', '-1 day -2 hours')",
		"ALTER DATABASE "+db.name+" SET DateStyle = 'SQL, DMY'", "ALTER DATABASE "+db.name+" SET IntervalStyle = sql_standard")
	s, err := db.source(map[string]string{"mode": "incrementing", "incrementing.column.name": "id"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	equal(t, read(t, s, 1), "Struct{id=1,days={2026-03-04},shift=-1 days -02:00:00}")
}

// TestUnrepresentableDates expects such dates as failed records, in order among the other records.
func TestUnrepresentableDates(t *testing.T) {
	t.Run("postgresql", func(t *testing.T) {
		db := open(t, "postgresql")
		db.run("CREATE TABLE t (id int PRIMARY KEY, day date, price numeric(9,2), at time)", "INSERT INTO t VALUES (1, '2026-01-31', 1, '10:00'), (2, 'infinity', 1, NULL), (3, NULL, 'NaN', NULL), (4, NULL, 1, '24:00'), (5, NULL, NULL, NULL)")
		s, err := db.source(map[string]string{"mode": "incrementing", "incrementing.column.name": "id"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		got := read(t, s, 5)
		for _, i := range []int{1, 2, 3} {
			if !strings.HasPrefix(got[i], "failed: column ") {
				t.Errorf("%q", got[i])
			}
		}
		if got[4] != "Struct{id=5}" {
			t.Errorf("%q", got[4])
		}
	})
	t.Run("mariadb", func(t *testing.T) {
		db := open(t, "mariadb")
		db.run("CREATE TABLE t (id int PRIMARY KEY, day date, at datetime, span time)")
		c, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, statement := range []string{"SET sql_mode = ''", "INSERT INTO t VALUES (1, '0000-00-00', NULL, NULL), (2, '2026-01-00', NULL, NULL), (3, NULL, '0000-00-00 00:00:00', NULL), (4, NULL, NULL, '-838:59:59'), (5, '0001-01-01', NULL, NULL)"} {
			if _, err := c.ExecContext(t.Context(), statement); err != nil {
				t.Fatal(err)
			}
		}
		for _, null := range []bool{false, true} {
			url := db.url
			if null {
				url += "&zeroDateTimeBehavior=CONVERT_TO_NULL"
			}
			s, err := db.source(map[string]string{"mode": "incrementing", "incrementing.column.name": "id", "connection.url": url})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			got := read(t, s, 5)
			for i := range 3 {
				if null != (got[i] == fmt.Sprintf("Struct{id=%d}", i+1)) || !null && !strings.Contains(got[i], "zeroDateTimeBehavior") {
					t.Errorf("%q", got[i])
				}
			}
			if !strings.HasPrefix(got[3], "failed") || !strings.Contains(got[4], "day=") {
				t.Errorf("%q", got)
			}
		}
	})
}

// TestPartitions reads the rows of a partitioned table once.
func TestPartitions(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE TABLE days (id int, day date) PARTITION BY RANGE (day)", "CREATE TABLE days_2026 PARTITION OF days FOR VALUES FROM ('2026-01-01') TO ('2027-01-01')",
		"INSERT INTO days VALUES (1, '2026-01-31'), (2, '2026-12-31')")
	for list, want := range map[string]int{"": 2, "days_2026": 2, "days,days_2026": 4} {
		s, err := db.source(map[string]string{"mode": "bulk", "table.whitelist": list, "poll.interval.ms": "60000"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		read(t, s, want)
		shortCtx, stop := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer stop()
		if b, err := s.Read(shortCtx); err == nil {
			t.Errorf("table.whitelist=%s: %d rows too many", list, len(b.Records))
		}
	}
}

// TestUnsignedNumbers reads MariaDB's unsigned BIGINT both as an int64, like the Java connectors, which cannot represent
// the upper half of the range, and as an exact decimal.
func TestUnsignedNumbers(t *testing.T) {
	db := open(t, "mariadb")
	db.run("CREATE TABLE t (id bigint unsigned AUTO_INCREMENT PRIMARY KEY, n bigint unsigned)", "INSERT INTO t VALUES (1, 9223372036854775807), (2, 9223372036854775808), (3, 7)")
	for mode, want := range map[string][]string{
		"long":    {"Struct{id=1,n=9223372036854775807}", "failed: column n: 9223372036854775808 does not fit an int64; bigint.unsigned.handling.mode=precise sends it as a Decimal", "Struct{id=3,n=7}"},
		"precise": {"Struct{id=1,n=9223372036854775807}", "Struct{id=2,n=9223372036854775808}", "Struct{id=3,n=7}"},
	} {
		s, err := db.source(map[string]string{"mode": "incrementing", "bigint.unsigned.handling.mode": mode})
		if err != nil {
			t.Fatal(err)
		}
		equal(t, read(t, s, 3), want...)
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}
