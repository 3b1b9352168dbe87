package dbcopy

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
)

// A copy of another tool has other names and types, keys that sort differently, and perhaps no key at all.
func TestVerifyOfAnotherToolsCopy(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, mysql)
	c := copyOf(t, source, target)
	c.Flags = []string{"--target-name", "db_${schema}_${table}", "--max-lag", "0", "--rate", "400"}
	source.run(`CREATE TABLE "People" ("Name" text, born date, paid boolean, sum numeric, PRIMARY KEY ("Name", born))`, "CREATE TABLE log (line text, n int)",
		`INSERT INTO "People" SELECT chr(65 + n % 26 + n / 26 % 2 * 32) || n / 7, date '2000-01-01' + n, n % 2 = 0, n / 4.0 FROM generate_series(1, 500) n`,
		"INSERT INTO log VALUES ('a', 1), ('a', 1), ('b', NULL)")
	target.run("CREATE TABLE db_public_people (name varchar(20), born datetime, paid varchar(5), sum double, __deleted text, PRIMARY KEY (born, name))",
		"CREATE TABLE db_public_log (line text, n bigint)", "INSERT INTO db_public_log VALUES ('b', NULL), ('a', 1), ('a', 1)",
		"INSERT INTO db_public_people VALUES "+source.value(`SELECT format('(%L, %L, %L, %s, NULL)', "Name", born, paid::text, sum) FROM "People"`))
	says(t, c.Do("verify"), 0, "503 rows in 2 tables", "only the copy has the column __deleted")

	target.run("DELETE FROM db_public_log WHERE line = 'a' LIMIT 1", "UPDATE db_public_people SET born = born + INTERVAL 1 SECOND WHERE born = '2000-01-02'")
	says(t, c.Do("verify"), 1, "line='a', n=1: not as often", "Name='B0', born='2000-01-02': missing from the copy", "born='2000-01-02 00:00:01': only in the copy")
	target.run("DROP TABLE db_public_log", "ALTER TABLE db_public_people DROP paid")
	says(t, c.Do("verify"), 1, "the target has no table", "the copy has no column paid")
	says(t, c.Do("verify", "--repair"), 1, "was not found")
}

// The test itself is the tool here. It applies each change two seconds late, and one row changes faster than it can be read.
func TestVerifyTellsLagFromLoss(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, nil)
	for _, d := range []database{source, target} {
		d.run("CREATE TABLE stock (id int PRIMARY KEY, n int)", "INSERT INTO stock VALUES (0, 0), (-1, 0)")
	}
	target.run("UPDATE stock SET n = 1 WHERE id = -1")
	type change struct {
		due       time.Time
		statement string
	}
	var queue []change
	c, n := copyOf(t, source, target), 0
	step := func() {
		n++
		statement := fmt.Sprintf("INSERT INTO stock VALUES (%d, 0)", n)
		source.run(statement, "UPDATE stock SET n = n + 2 WHERE id = 0")
		for queue = append(queue, change{time.Now().Add(2 * time.Second), statement}); len(queue) > 0 && time.Now().After(queue[0].due); queue = queue[1:] {
			target.run(queue[0].statement)
		}
	}
	step()
	verify := c.Start("verify", "--max-lag", "5s", "-o", "json")
	rig.Wait(t, "weir copy verify", func() bool {
		step()
		r, ended := verify()
		if ended {
			got := c.Parse(r).Tables[0]
			if want := "[{id=-1 changed [{n}]}] [{id=0 changed [{n}]}] the rows keep changing"; fmt.Sprint(got.Different, got.Undecided, " ", got.Reason) != want {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
		return ended
	})
}

func TestVerifyFindsAKeyInTwoSpellings(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, nil)
	source.run("CREATE TABLE t (at timestamp PRIMARY KEY)", "INSERT INTO t VALUES ('2026-01-01 10:00')")
	target.run("CREATE TABLE t (at text PRIMARY KEY)", "INSERT INTO t VALUES ('2026-01-01T10:00:00')")
	c := copyOf(t, source, target)
	says(t, c.Do("verify"), 0)
	target.run("INSERT INTO t VALUES ('2026-01-01 10:00:00'), (x'ff00')")
	says(t, c.Do("verify", "--max-lag", "0"), 1, "not as often", "only in the copy")
}
