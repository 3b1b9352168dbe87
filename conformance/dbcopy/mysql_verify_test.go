package dbcopy

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMySQLVerifySeesTheTypesInDocuments(t *testing.T) {
	t.Parallel()
	if !rig.IsMySQL() {
		t.Skip("it needs MYSQLBIN")
	}
	source, target := create(t, mysql), create(t, mysql)
	for i, d := range []database{source, target} {
		d.run("CREATE TABLE t (id int PRIMARY KEY, doc json)", "INSERT INTO t VALUES (1, json_array("+[]string{"19.99", "19.99e0"}[i]+")), "+
			"(2, json_array(date'2026-01-02', "+[]string{"date", ""}[i]+"'2026-01-02')), (3, json_array(CAST(7 AS "+[]string{"un", ""}[i]+"signed)))")
	}
	says(t, copyOf(t, source, target).Do("verify", "--max-lag", "1s"), 1, "id=1: differs", "id=2: differs", "id=3: differs")
}

func TestMySQLVerifySeesTheBytesOfAKey(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	for i, d := range []database{source, target} {
		twin := []string{"x'ED40'", "x'FA5C'"}[i]
		d.run("CREATE TABLE t (id varchar(9) PRIMARY KEY, u varchar(9) UNIQUE, v varchar(9)) CHARACTER SET cp932",
			"INSERT INTO t VALUES ("+twin+", 'a', 'a'), ('u', "+twin+", 'a'), ('v', 'b', "+twin+"), ('same', x'ED4041', x'ED40')")
	}
	r := copyOf(t, source, target).Do("verify", "--max-lag", "1s")
	if says(t, r, 1); strings.Count(r.Out, ": differs") != 3 {
		t.Errorf("three rows differ:\n%s", r.Out)
	}
}
