//go:build integration

package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/kafka"
)

// withKey gives a record of a [capturedTable] the key that a connector writes.
func withKey(record string) string {
	key, value, _ := strings.Cut(record, "=")
	id := strings.TrimPrefix(key, "1/")
	return fmt.Sprintf(`%s{"schema":{"type":"struct","fields":[%s]},"payload":{"id":%s}}=%s`, strings.TrimSuffix(key, id), column("id", "int32", ""), id, value)
}

func TestLatestRowsHaveTheColumnsOfTheirTable(t *testing.T) {
	q := newQuerier(t)
	text := func(name string) string { return column(name, "string", nullable) }
	a, b := capturedTable{"a", []string{text("c")}}, capturedTable{"b", []string{text("value")}}
	q.fill("a", pairs(a.event(0, `,"c":"x"`), a.event(2, `,"c":"y"`), a.event(1, `,"c":"y"`))...)
	q.fill("b", pairs(b.event(2, `,"value":"y"`), b.event(3, `,"value":"z"`))...)
	q.origin("flat", "")
	q.fill("flat", pairs(a.flat(2, `,"c":"y"`))...)
	q.fill("plain", pairs(`2={"op":"c","source":{"table":"a"},"before":null,"after":{"id":2,"c":"y"}}`)...)
	before, after := capturedTable{"m", []string{text("old"), text("c"), text("gone")}}, capturedTable{"m", []string{text("new"), text("c")}}
	q.fill("m", pairs(before.event(0, `,"old":"o","c":"x","gone":"g"`), after.event(0, `,"new":"o","c":"x"`))...)
	q.expect(
		"select * from latest.a intersect select * from latest.b", "2 y",
		"select * from latest.a except select * from latest.flat order by 1", "0 x; 1 y",
		"select * from latest.a intersect select * from latest.plain", "2 y",
		"select * from latest.a order by 2 desc, 1 limit 1", "1 y",
		"select x, y from latest.a t(x, y) where x = 0", "0 x",
		"select * from latest.a natural join latest.b", "2 y y",
		"select * from latest.m", "0 o x",
		"select c as key, count(*) from latest.a group by key order by 1", "x 1; y 2",
		"select value from latest.a join latest.b using (id)", "y",
		"select a.*, partition, a.offset from latest.a a where key = 2", "2 y 0 1",
		"select a.*, b.* from latest.a a join latest.b b using (key)", "2 y 2 y",
		"select key from (select *, key from latest.b) b order by 1", "2; 3",
		"select key from (select * from latest.b) b",
		"error: no such column: key; * has only the columns of a captured table, so a subquery of latest.b must select *, key…",
		"select id from latest.b where exists (select from latest.a where c = value)", "error: value may be the record's, or a column of the outer query…",
		"select key from latest.a, latest.b", "error: the column key is ambiguous…",
		"select * from flat", "0 0 … 2 y",
	)
}

func TestLatestRowsFollowAMigrationOutsideOfTheSample(t *testing.T) {
	q := newQuerier(t)
	before, after := capturedTable{"t", []string{column("c", "int32", nullable)}}, capturedTable{name: "t"}
	records := []string{before.event(0, `,"c":1`), before.event(2, `,"c":1`), before.event(4, `,"c":1`), after.event(6, "")}
	rows := pairs(records...)
	for i, r := range rows {
		r.Partition, r.Timestamp = int32(i), time.Now().Add(time.Duration(i)*time.Second)
	}
	_, err := kafka.EnsureTopic(q.Context(), q.Client, kafka.Topic{Name: "t", Partitions: 4, Replicas: 1})
	q.must(err)
	q.fill("t", rows...)
	q.expect("select * from latest.t order by id", "0; 2; 4; 6")
}

func TestGroupByTheKeyOfACapturedTable(t *testing.T) {
	q := newQuerier(t)
	a := capturedTable{"a", []string{column("c", "string", nullable), column("ok", "boolean", nullable)}}
	q.fill("a", pairs(withKey(a.event(0, `,"c":"x","ok":true`)), withKey(a.event(1, `,"c":null,"ok":false`)), withKey(a.event(2, `,"c":"x","ok":null`)))...)
	const loose = "error: the column c must be in GROUP BY…"
	q.expect(
		"select a.*, count(b.id) from latest.a a left join latest.a b using (c) group by a.id order by a.id", "0 x true 2; 1 NULL false 0; 2 x NULL 2",
		"select upper(c), (select c || '!') from latest.a group by id having c = 'x' and ok order by c", "X x!",
		"select b.c from latest.a a, latest.a b group by a.id", loose,
		"select c from latest.a group by id + 1", loose,
		"select c from latest.a group by rollup (id)", loose,
		"select c from a group by id", loose,
	)
	_, other, _ := strings.Cut(a.event(0, `,"c":"y","ok":true`), "=")
	key, _, _ := strings.Cut(withKey(a.event(4, "")), "=")
	q.fill("a", pairs(key+"="+other)...)
	q.expect("select c from latest.a group by id", "error: the column c has several values for one key of its table…")
}

func TestAnEnumOfACapturedTableSortsByItsLabels(t *testing.T) {
	q := newQuerier(t)
	with := func(labels string) capturedTable {
		return capturedTable{"t", []string{column("e", "string", nullable+`,"name":"io.debezium.data.Enum","parameters":{"allowed":"`+labels+`"}`)}}
	}
	two, three := with("low,high"), with("low,mid,high")
	q.fill("t", pairs(two.event(0, `,"e":"high"`), two.event(1, `,"e":"low"`), three.event(2, `,"e":"mid"`), three.event(3, `,"e":null`))...)
	q.fill("commas", pairs(with("x,a,m,a").event(0, `,"e":"a"`))...)
	const unknown = "error: the order of this enum's labels is unknown here…"
	q.expect(
		"select e from latest.t order by e", "low; mid; high; NULL",
		"select e::text from latest.t order by 1", "high; low; mid; NULL",
		"with c as (select e, count(*) n from latest.t group by e) select * from c order by e desc", "NULL 1; high 1; mid 1; low 1",
		"select distinct on (e) id from latest.t order by e", "1; 2; 0; 3",
		"select rank() over (order by e) from latest.t order by id", "3; 1; 2; 4",
		"select string_agg(e::text, ' ' order by e), jsonb_agg(distinct e) ->> 0 from latest.t where e <> 'x'", "low mid high low",
		"select e > 'low', 'mid' >= e, e between 'low' and 'mid', e in ('low', 'x') from latest.t where id = 0", "1 0 0 0",
		"select a.id from latest.t a where e >= all (select e from latest.t where e is not null)", "0",
		"select e || '!', upper(e), concat(e, 1), coalesce(e, 'low'), to_jsonb(e)::text from latest.t join latest.t b using (e) where b.id = 0",
		`high! HIGH high1 high "high"`,
		"select id from latest.t where e < 'x'", `error: "x" is not among the known labels of its enum…`,
		"select id from latest.t order by coalesce(e, 'low')", unknown,
		"select e from latest.commas order by e", unknown,
		"select max(e) from latest.t", "error: max of an enum is not supported…",
		"select least(e, 'mid') from latest.t", "error: least of an enum is not supported…",
		"select mode() within group (order by e) from latest.t", "error: mode of an enum is not supported…",
	)
}
