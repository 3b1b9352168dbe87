package sink

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// changeLog has the partitions that a source would write. Each source table has a topic of its name.
type changeLog struct {
	partitions map[plugin.Place][]*plugin.Record
	sent       []*plugin.Record // in the order that the worker restores
	clock      int64
	keyKind    plugin.Kind
}

func newChangeLog() *changeLog {
	return &changeLog{partitions: map[plugin.Place][]*plugin.Record{}, keyKind: plugin.Int32}
}

// add appends an event, and a tombstone after a deletion. All records have the same timestamp, as when the source has a backlog.
func (l *changeLog) add(table string, partition int, op string, id int, v string) *plugin.Record {
	l.clock++
	number := plugin.Value{Schema: &plugin.Schema{Kind: l.keyKind}, Data: int64(id)}
	row, part := structOf("x.Value", "id", number, "v", v), map[bool]string{true: "before", false: "after"}[op == "d"]
	place := plugin.Place{Topic: "db." + table, Partition: int32(partition)}
	r := &plugin.Record{
		Topic: place.Topic, Partition: place.Partition, Offset: int64(len(l.partitions[place])), Time: time.UnixMilli(1000),
		Origin: plugin.Origin{Place: place, SourceTopic: place.Topic},
		Value: structOf("x.Envelope", "op", op, part, row, "source", structOf("", "table", table),
			"ts_ns", plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int64}, Data: l.clock}),
	}
	if op != "t" {
		r.Key = structOf("x.Key", "id", number)
	}
	l.partitions[place], l.sent = append(l.partitions[place], r), append(l.sent, r)
	return r
}

// resume starts a task with the conditions and the state of the earlier ones, and assigns it all partitions.
func (e *eventSink) resume(l *changeLog, settings ...string) {
	e.t.Helper()
	if e.state == nil {
		e.state, e.conditions = &memoryState{values: map[string]string{}}, &conditiontest.Set{Types: codes.Types()}
	}
	useState(e.t, e.start(settings...).Sink, e.state)
	if _, err := e.Sink.(plugin.Keeper).Kept(e.t.Context(), slices.Collect(maps.Keys(l.partitions))); err != nil {
		e.t.Fatal(err)
	}
}

// codes returns the codes of the conditions of a sink that was resumed.
func (e *eventSink) codes() string {
	var all []string
	for _, c := range e.conditions.All() {
		all = append(all, c.Code)
	}
	return strings.Join(all, " ")
}

// randomChanges returns the rows that the source has in the end.
func randomChanges(random *rand.Rand, l *changeLog, tables []string, truncates bool) map[int]string {
	rows, partitions := map[int]string{}, 1+random.IntN(2) // a row's value begins with its table
	home := func(id int) int { return (id*7 + int(l.keyKind)) % partitions }
	for step := range 60 {
		id, table := random.IntN(8), tables[random.IntN(len(tables))]
		switch n := random.IntN(30); {
		case n == 0:
			partitions++
		case n == 1:
			l.keyKind = plugin.Int64
		case n < 4 && truncates:
			l.add(table, random.IntN(partitions), "t", 0, "")
			maps.DeleteFunc(rows, func(_ int, v string) bool { return v[:1] == table })
		default:
			if old, exists := rows[id]; exists && (n < 10 || old[:1] != table) {
				deletion := l.add(old[:1], home(id), "d", id, "")
				tombstone := l.add(old[:1], home(id), "d", id, "")
				tombstone.Value, tombstone.Key = plugin.Value{}, deletion.Key
				delete(rows, id)
			}
			if n >= 10 {
				rows[id] = fmt.Sprint(table, step)
				l.add(table, home(id), "u", id, rows[id])
			}
		}
	}
	for _, table := range tables { // the task is also assigned a partition without records
		last := plugin.Place{Topic: "db." + table, Partition: int32(partitions - 1)}
		l.partitions[last] = slices.Clip(l.partitions[last])
	}
	return rows
}

func TestTableWithSeveralSourcesEqualsThem(t *testing.T) {
	t.Parallel()
	for seed := range uint64(24) {
		random, l := rand.New(rand.NewPCG(seed, 0)), newChangeLog()
		tables, truncates := []string{"a", "b"}[:1+seed%2], seed%4 < 2
		rows := randomChanges(random, l, tables, truncates)
		e := newEventSink(t)
		e.url += "?synchronous=off"
		settings := []string{"topics.to.tables.mapping=db.a:t,db.b:t", fmt.Sprint("truncate.enabled=", truncates)}
		e.resume(l, settings...)
		for unread := l.sent; len(unread) > 0; {
			n := min(1+random.IntN(12), len(unread))
			e.mustWrite(unread[:n]...)
			if unread = unread[n:]; random.IntN(3) == 0 {
				e.resume(l, settings...)
			}
		}
		var want []string
		for _, id := range slices.Sorted(maps.Keys(rows)) {
			want = append(want, fmt.Sprint(id, " ", rows[id]))
		}
		if got := strings.TrimPrefix(e.dump(), "t(id,v): "); got != strings.Join(want, "; ") || e.codes() != "" {
			t.Errorf("seed %d: got %s with the conditions %q, want %s", seed, got, e.codes(), want)
		}
	}
}

func (e *eventSink) count(query string) (n int) {
	e.t.Helper()
	if err := e.db.QueryRow(query).Scan(&n); err != nil {
		e.t.Fatal(err)
	}
	return n
}

func TestTableWithOneSourceStoresNoPositions(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t)
	records := []*plugin.Record{l.add("a", 0, "c", 1, "x"), l.add("a", 1, "t", 0, ""), l.add("a", 2, "c", 2, "y")}
	e.resume(l, "truncate.enabled=true")
	if e.mustWrite(records...); e.dump() != "db_a(id,v): 2 y" || e.count("SELECT count(*) FROM sqlite_master WHERE name = 'weir_positions'") != 0 {
		t.Errorf("got %s, or positions", e.dump())
	}
}

// The positions are as release e07592e2 has stored them, after it has read partition 1 and not partition 0.
func TestRowsThatAreAheadOfOtherPartitionsStay(t *testing.T) {
	t.Parallel()
	position := func(id int, created int64, key string) string {
		sum := sha256.Sum256(fmt.Append(nil, id, "\x00"))
		return fmt.Sprintf(`INSERT INTO weir_positions VALUES ('c', '"db_a"', '%x', 'db.a:1', 'a', 1000, %d, 0, 0, 0, '%s')`, sum[:16], created, key)
	}
	l := newChangeLog()
	older := []*plugin.Record{
		l.add("a", 0, "u", 1, "old"), l.add("a", 0, "c", 3, "old"), l.add("a", 0, "t", 0, ""), l.add("a", 0, "c", 2, "old"), l.add("a", 0, "c", 4, "only"),
	}
	l.clock = 20
	e := newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT)", "INSERT INTO db_a VALUES (1, 'new')",
		positionsStatement(&dbtable.Conn{DB: &database.DB{Kind: database.SQLite}}),
		position(1, 10, roworder.EncodeKey(map[string]string{"id": roworder.EncodeParam(int64(1))})), position(2, 11, ""))
	e.state, e.conditions = &memoryState{values: map[string]string{`sources of "db_a"`: `{"partitions":{"db.a":2},"tables":["a"]}`}}, &conditiontest.Set{Types: codes.Types()}
	for _, r := range older {
		e.resume(l, "truncate.enabled=true")
		e.mustWrite(r)
	}
	if e.dump() != "db_a(id,v): 1 new; 4 only" || e.codes() != "" {
		t.Errorf("got %s with the conditions %q", e.dump(), e.codes())
	}
	later := l.add("a", 1, "u", 1, "later")
	later.Time = later.Time.Add(time.Hour)
	if e.mustWrite(later); e.count("SELECT count(*) FROM weir_positions WHERE row_key <> 'truncation'") != 0 {
		t.Error("positions stay after the records have passed them")
	}
}

func TestTruncationThatCannotBeExact(t *testing.T) {
	t.Parallel()
	t.Run("without a key", func(t *testing.T) {
		l, e := newChangeLog(), newEventSink(t)
		records := []*plugin.Record{l.add("a", 0, "c", 1, "x"), l.add("b", 0, "c", 2, "y"), l.add("a", 0, "t", 0, "")}
		e.resume(l, "truncate.enabled=true", "insert.mode=insert", "primary.key.mode=none", "delete.enabled=false", "table.name.format=t")
		if e.mustWrite(records...); e.dump() != "t(id,v): 1 x; 2 y" || e.codes() != codes.TruncationInexact {
			t.Errorf("got %s with the conditions %q", e.dump(), e.codes())
		}
	})
	t.Run("merged rows of an earlier release", func(t *testing.T) {
		l, e := newChangeLog(), newEventSink(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)", "INSERT INTO t VALUES (1, 'a'), (2, 'b')")
		a, newer, b := l.add("a", 0, "t", 0, ""), l.add("a", 0, "c", 3, "a"), l.add("b", 0, "t", 0, "")
		e.resume(l, "truncate.enabled=true", "table.name.format=t")
		if e.mustWrite(a, newer); e.dump() != "t(id,v): 1 a; 2 b; 3 a" || e.codes() != codes.TruncationInexact {
			t.Errorf("got %s with the conditions %q", e.dump(), e.codes())
		}
		if e.mustWrite(b); e.dump() != "t(id,v): 3 a" || e.codes() != "" {
			t.Errorf("after both truncations, got %s with the conditions %q", e.dump(), e.codes())
		}
	})
}

func TestTablesOfTwoSchemasShareATableOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setting, route, ddl string
		stops               bool
		codes               string
	}{
		"by the format":  {setting: "table.name.format=${source.table}", stops: true},
		"by a transform": {route: "users", codes: codes.TableShared},
		"on request":     {setting: "topics.to.tables.mapping=db.auth:users,db.public:users"},
		"as before": {
			setting: "table.name.format=${source.table}", codes: codes.TableShared,
			ddl: "CREATE TABLE weir_offsets (connector, topic, topic_partition, next_offset); INSERT INTO weir_offsets VALUES ('c', 'db.auth', 0, 1)",
		},
	} {
		l, e := newChangeLog(), newEventSink(t, c.ddl)
		e.resume(l, c.setting)
		var err error
		for id, schema := range []string{"public", "auth"} {
			r := l.add(schema, 0, "c", id, "x")
			setSource(r, "schema", schema, "table", "users")
			if c.route != "" {
				r.Topic = c.route
			}
			err = e.Write(t.Context(), []*plugin.Record{r})
		}
		if (err != nil) != c.stops || c.stops && !strings.Contains(err.Error(), "of both public/users and auth/users") || e.codes() != c.codes {
			t.Errorf("%s: got %v and the conditions %q", name, err, e.codes())
		}
	}
}

// setSource replaces the source of an event.
func setSource(r *plugin.Record, fields ...any) *plugin.Record {
	source := structOf("", fields...)
	r.Value.Schema.Fields[2].Schema, r.Value.Data.(plugin.Struct)[2] = source.Schema, source.Data
	return r
}

func TestOrderKeepsWhatArrivalHasGotRight(t *testing.T) {
	t.Parallel()
	const merged, truncating = "topics.to.tables.mapping=db.a:t,db.b:t,db.s.a:t", "truncate.enabled=true"
	for name, c := range map[string]struct {
		settings []string
		records  func(l *changeLog) []*plugin.Record
		want     string
	}{
		"topics with different columns": {[]string{merged}, func(l *changeLog) []*plugin.Record {
			older, newer := l.add("a", 0, "c", 1, "x"), l.add("b", 0, "c", 1, "y")
			newer.Value.Schema.Fields[1].Schema.Fields[1].Name = "w"
			return []*plugin.Record{newer, older}
		}, "t(id,w,v): 1 y x"},
		"a database with another name": {[]string{merged, truncating}, func(l *changeLog) []*plugin.Record {
			in := func(db string, r *plugin.Record) *plugin.Record {
				return setSource(r, "db", db, "schema", "s", "table", "a")
			}
			return []*plugin.Record{in("old", l.add("s.a", 0, "c", 1, "x")), in("new", l.add("s.a", 0, "t", 0, "")), in("new", l.add("s.a", 0, "c", 2, "y"))}
		}, "t(id,v): 2 y"},
		"all sources of a table without a key": {
			[]string{merged, truncating, "insert.mode=insert", "primary.key.mode=none", "delete.enabled=false"}, func(l *changeLog) []*plugin.Record {
				return []*plugin.Record{l.add("a", 0, "c", 1, "x"), l.add("b", 0, "c", 2, "x"), l.add("a", 0, "t", 0, ""), l.add("b", 0, "t", 0, ""), l.add("a", 0, "c", 3, "y")}
			}, "t(id,v): 3 y",
		},
	} {
		l, e := newChangeLog(), newEventSink(t)
		records := c.records(l)
		if strings.Contains(c.want, "w,") {
			e = newEventSink(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, w TEXT, v TEXT)")
		}
		e.resume(l, c.settings...)
		for _, r := range records {
			e.mustWrite(r)
		}
		if e.dump() != c.want || e.codes() != "" {
			t.Errorf("%s: got %s with the conditions %q", name, e.dump(), e.codes())
		}
	}
}

func TestClockThatGoesBackAfterATruncation(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t)
	l.clock = int64(time.Hour)
	before := []*plugin.Record{l.add("a", 1, "c", 1, "x"), l.add("a", 0, "t", 0, "")}
	l.clock = 0
	e.resume(l, "truncate.enabled=true", "table.name.format=t")
	e.mustWrite(before...)
	e.resume(l, "truncate.enabled=true", "table.name.format=t")
	if e.mustWrite(l.add("a", 1, "c", 2, "y"), l.add("a", 0, "c", 3, "z")); e.dump() != "t(id,v): 2 y; 3 z" || e.codes() != "" {
		t.Errorf("got %s with the conditions %q", e.dump(), e.codes())
	}
}

func TestChangeOfKeyLeavesANewRowWithTheOldKey(t *testing.T) {
	t.Parallel()
	l := newChangeLog()
	e := newEventSink(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)", "INSERT INTO t VALUES (1, 'one'), (2, 'two')",
		"CREATE TABLE child (parent INTEGER REFERENCES t ON UPDATE CASCADE)")
	freed, left, arrived, reused := l.add("a", 1, "d", 2, ""), l.add("a", 0, "d", 1, ""), l.add("a", 1, "c", 2, "one"), l.add("a", 0, "c", 1, "new")
	left.Headers, arrived.Headers = []plugin.Header{{Name: "__debezium.newkey", Value: arrived.Key}}, []plugin.Header{{Name: "__debezium.oldkey", Value: left.Key}}
	e.url += "?foreign_keys=on"
	e.resume(l, "table.name.format=t", "write.as.replica=false")
	if e.mustWrite(freed, left, arrived, reused); !strings.Contains(e.dump(), "1 new; 2 one") {
		t.Errorf("got %s", e.dump())
	}
}

// rerouted adds an event that a transform has routed to the topic t.
func (l *changeLog) rerouted(table, op string, id int, v string) *plugin.Record {
	r := setSource(l.add("s."+table, 0, op, id, v), "schema", "s", "table", table)
	r.Topic = "t"
	return r
}

func TestTopicsThatATransformMerges(t *testing.T) {
	t.Parallel()
	const old = "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT); INSERT INTO t VALUES (9, 'old')"
	for name, c := range map[string]struct {
		records func(l *changeLog) []*plugin.Record
		want    string
	}{
		"a row has moved": {func(l *changeLog) []*plugin.Record {
			left := l.rerouted("b", "d", 1, "")
			return []*plugin.Record{l.rerouted("a", "c", 1, "x"), left}
		}, codes.RowsUncertain},
		"the other is quiet": {func(l *changeLog) []*plugin.Record {
			l.rerouted("b", "c", 9, "old")
			return []*plugin.Record{l.rerouted("a", "t", 0, "")}
		}, codes.RowsUncertain},
		"only a shorter name": {func(l *changeLog) []*plugin.Record {
			l.rerouted("b", "c", 9, "old")
			return []*plugin.Record{l.rerouted("t", "t", 0, "")}
		}, ""},
	} {
		l, e := newChangeLog(), newEventSink(t, old)
		records := c.records(l)
		e.resume(l, "truncate.enabled=true")
		if e.mustWrite(records...); !strings.Contains(e.codes(), c.want) || c.want == "" && e.codes() != "" {
			t.Errorf("%s: got the conditions %q", name, e.codes())
		}
	}
}

func TestFailedTruncationResolvesNothing(t *testing.T) {
	t.Parallel()
	l := newChangeLog()
	e := newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT); INSERT INTO db_a VALUES (1, 'x')",
		"CREATE TABLE child (parent INTEGER REFERENCES db_a); INSERT INTO child VALUES (1)")
	deleted, truncated := l.add("a", 0, "d", 1, ""), l.add("a", 0, "t", 0, "")
	e.resume(l, "truncate.enabled=true", "delete.enabled=false")
	e.mustWrite(deleted)
	if err := e.Write(t.Context(), []*plugin.Record{truncated}); err == nil || !strings.Contains(e.codes(), codes.RowsNotDeleted) {
		t.Errorf("got %v and the conditions %q", err, e.codes())
	}
}

func TestRebuiltTableIsTruncatedExactly(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)", "INSERT INTO t VALUES (1, 'a')")
	records := []*plugin.Record{l.add("a", 0, "t", 0, ""), l.add("a", 0, "r", 2, "a"), l.add("b", 0, "r", 3, "b"), l.add("a", 0, "t", 0, "")}
	e.resume(l, "truncate.enabled=true", "table.name.format=t")
	e.mustWrite(records[0])
	if _, err := e.db.Exec("DROP TABLE t"); err != nil {
		t.Fatal(err)
	}
	if e.mustWrite(records[1:]...); e.dump() != "t(id,v): 3 b" || e.codes() != "" {
		t.Errorf("got %s with the conditions %q", e.dump(), e.codes())
	}
}

func TestRecordThatFailsBesideATruncationIsFoundAfterIt(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v INTEGER) STRICT")
	truncated, bad := l.add("a", 0, "t", 0, ""), l.add("a", 0, "c", 1, "text")
	e.resume(l, "truncate.enabled=true", "errors.tolerance=all")
	if err := e.Write(t.Context(), []*plugin.Record{truncated, bad}); plugin.BadRecords(err)[-1] == nil {
		t.Fatalf("got %v, want the batch bisected", err)
	}
	e.mustWrite(truncated)
	if err := e.Write(t.Context(), []*plugin.Record{bad}); err == nil || e.codes() != codes.ChangesSkipped {
		t.Errorf("got %v and the conditions %q", err, e.codes())
	}
}
