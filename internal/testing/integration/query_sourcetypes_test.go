//go:build integration

package integration_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

func TestLatestRowsKeepTheKeysOfARenamedTable(t *testing.T) {
	q := newQuerier(t)
	key := func(table string, id int) string {
		return fmt.Sprintf(`{"schema":{"type":"struct","name":"db.public.%s.Key","fields":[%s]},"payload":{"id":%d}}`, table, column("id", "int32", ""), id)
	}
	event := func(table string, id int) string {
		return key(table, id) + fmt.Sprintf(`={"op":"u","source":{"table":%q},"after":{"id":%d,"c":%[1]q}}`, table, id)
	}
	q.fill("t", append(pairs(event("old", 1), event("old", 2), event("new", 1)), &kgo.Record{Key: []byte(key("new", 2))})...)
	q.expect("select id, c from latest.t", "1 new")
}

func TestLatestRowsRefuseTypesThatDoNotCompareAsText(t *testing.T) {
	q := newQuerier(t)
	const refused = "error: …x::text…"
	for topic, c := range map[string]struct{ origin, more, want string }{
		"citext":   {`,"types":{"c":"citext"}`, "", refused},
		"unknown":  {`,"types":{"c":"semver"}`, "", refused},
		"named":    {"", `,"name":"io.debezium.data.Ltree"`, refused},
		"declared": {"", `,"parameters":{"__debezium.source.column.type":"CITEXT"}`, refused},
		"ranged":   {"", `,"parameters":{"__debezium.source.column.type":"INT4RANGE"}`, refused},
		"mysql":    {"", `,"parameters":{"__debezium.source.column.type":"MEDIUMTEXT"}`, "0"},
		"name":     {`,"types":{"c":"name"}`, "", "0"},
	} {
		q.fill(topic, pairs(capturedTable{"t", []string{column("c", "string", c.more)}}.event(0, `,"c":"Ab"`))...)
		if c.origin != "" {
			q.origin(topic, c.origin)
		}
		q.expect("select count(*) from latest."+topic+" where c = 'ab'", c.want, "select c, lower(c::text) from latest."+topic, "Ab ab")
	}
}

func TestLatestRowsLoseAndRegainAColumnOutsideOfTheSample(t *testing.T) {
	q := newQuerier(t)
	with, without := capturedTable{"t", []string{column("c", "int32", nullable)}}, capturedTable{name: "t"}
	fill := func(topic string, records ...string) { // the sample has only the first partitions
		rows := pairs(records...)
		for i, r := range rows {
			r.Partition, r.Timestamp = int32(i), time.Now().Add(time.Duration(i)*time.Second)
		}
		_, err := kafka.EnsureTopic(q.Context(), q.Client, kafka.Topic{Name: topic, Partitions: 4, Replicas: 1})
		q.must(err)
		q.fill(topic, rows...)
	}
	fill("dropped", with.event(0, `,"c":1`), with.event(2, `,"c":1`), with.event(4, `,"c":1`), without.event(6, ""))
	fill("again", with.event(0, `,"c":1`), without.event(2, ""), without.event(4, ""), with.event(6, `,"c":2`))
	q.expect("select count(c) from latest.dropped", "error: no such column: c…", "select count(c) from dropped", "3", "select sum(c) from latest.again", "2")
}

func TestQueryAppliesAvroDefaultsInUnions(t *testing.T) {
	q := newQuerier(t)
	write := q.avroWriter()
	const id = `{"name":"id","type":"int"}`
	union := func(more string) string {
		return "[" + avroRecord("Card", id+more) + "," + avroRecord("Cash", id) + "]"
	}
	first, second := union(""), union(`,{"name":"kind","type":"string","default":"visa"},{"name":"note","type":["null","string"],"default":null}`)
	order := func(union string) string { return avroRecord("Order", `{"name":"paid","type":`+union+`}`) }
	const card, cash, later = `{"Card":{"id":1}}`, `{"Cash":{"id":2}}`, `{"Card":{"id":3,"kind":"amex","note":null}}`
	q.fill("nested", slices.Concat(write(order(first), `{"paid":`+card+`}`, `{"paid":`+cash+`}`), write(order(second), `{"paid":`+later+`}`))...)
	q.fill("whole", slices.Concat(write(first, card, cash), write(second, later))...)
	q.expect(
		"select paid ->> 'kind', paid ? 'note' from nested order by paid ->> 'id'", "visa 1; NULL 0; amex 1",
		"select kind from whole order by id", "visa; NULL; amex",
	)
}
