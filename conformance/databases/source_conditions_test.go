package databases

import "testing"

func TestSourceReportsValuesThatChange(t *testing.T) {
	t.Parallel()
	for kind, timestamp := range map[string]string{"postgresql": "timestamp", "mariadb": "datetime(6)"} {
		db := open(t, kind)
		db.run("CREATE TABLE t (id int NOT NULL, taken "+timestamp+" NOT NULL, amount decimal(20,2), PRIMARY KEY (id, taken))",
			"INSERT INTO t VALUES (1, '2026-11-01 01:30:00.001', 0.1)")
		p := db.poller("mode=incrementing", "incrementing.column.name=id", "numeric.mapping=best_fit", "db.timezone=America/New_York")
		p.want(false, "1")
		p.wantNote("")
		db.run("INSERT INTO t VALUES (2, '2026-03-08 02:30:00', 9007199254740993)")
		p.want(false, "2")
		p.wantNote("numeric.mapping=none")
		p.wantNote("db.timezone skip, which is sent as another. It is in the key")
	}
}

func TestSourceReportsInvisibleColumns(t *testing.T) {
	t.Parallel()
	db := open(t, "mariadb")
	db.run("CREATE TABLE t (id int PRIMARY KEY, secret int INVISIBLE)")
	db.poller("mode=bulk").wantNote("Column secret of t is invisible")
}
