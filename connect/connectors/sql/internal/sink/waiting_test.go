package sink

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

const uniqueTable = "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT UNIQUE)"

// bisect writes records as the worker does.
func (e *eventSink) bisect(records []*plugin.Record) {
	e.t.Helper()
	switch err := e.Write(e.t.Context(), records); {
	case plugin.BadRecords(err) != nil && len(records) > 1:
		e.bisect(records[:len(records)/2])
		e.bisect(records[len(records)/2:])
	case err != nil:
		e.t.Fatal(err)
	}
}

func (e *eventSink) tick() {
	e.t.Helper()
	if err := e.Sink.(sinkstate.Ticker).Tick(e.t.Context()); err != nil {
		e.t.Fatal(err)
	}
}

// passValuesRound lets six rows compete for five values, and returns those that the source has in the end.
func passValuesRound(random *rand.Rand, l *changeLog, truncates bool) (want []string) {
	rows := map[int]string{}
	for range 60 {
		id, value := random.IntN(6), fmt.Sprint("v", random.IntN(5))
		switch n := random.IntN(20); {
		case n == 0 && truncates:
			l.add("a", random.IntN(3), "t", 0, "")
			clear(rows)
		case n < 5:
			l.add("a", id%3, "d", id, "")
			delete(rows, id)
		case !slices.Contains(slices.Collect(maps.Values(rows)), value):
			l.add("a", id%3, "u", id, value)
			rows[id] = value
		}
	}
	for _, id := range slices.Sorted(maps.Keys(rows)) {
		want = append(want, fmt.Sprint(id, " ", rows[id]))
	}
	return want
}

func TestReplicaWithAUniqueIndexIsEqualInAnyOrderOfRows(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		random, l, e := rand.New(rand.NewPCG(seed, 1)), newChangeLog(), newEventSink(t, uniqueTable)
		e.url += "?synchronous=off"
		want := passValuesRound(random, l, seed%2 == 0)
		settings := []string{"write.as.replica=true", fmt.Sprint("truncate.enabled=", seed%2 == 0)}
		e.resume(l, settings...)
		for unread := l.sent; len(unread) > 0; {
			n := min(1+random.IntN(24), len(unread))
			if i := slices.IndexFunc(unread[:n], func(r *plugin.Record) bool { return r.Key.IsNull() }); i >= 0 { // a truncation keeps its place
				n = max(i, 1)
			}
			slices.SortStableFunc(unread[:n], func(a, b *plugin.Record) int { return int(a.Partition - b.Partition) })
			e.bisect(unread[:n])
			unread = unread[n:]
			if n := random.IntN(4); n == 0 {
				e.resume(l, settings...)
			} else if n == 1 {
				e.tick()
			}
		}
		e.tick()
		if got := strings.TrimPrefix(e.dump(), "db_a(id,v): "); got != strings.Join(want, "; ") || e.codes() != "" {
			t.Errorf("seed %d: got %s with the conditions %q, want %s", seed, got, e.codes(), want)
		}
	}
}

func TestIndexThatTheSourceLacksLosesNoRow(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT); CREATE UNIQUE INDEX i ON db_a (v)")
	e.resume(l, "write.as.replica=true")
	e.bisect([]*plugin.Record{l.add("a", 0, "c", 1, "x"), l.add("a", 0, "c", 2, "x"), l.add("a", 0, "c", 3, "x")})
	for range quietRetries {
		if e.codes() != "" {
			t.Fatalf("got %s too early", e.codes())
		}
		e.tick()
	}
	if e.codes() != codes.RowsWaiting {
		t.Errorf("got the conditions %q", e.codes())
	}
	if _, err := e.db.Exec("DROP INDEX i"); err != nil {
		t.Fatal(err)
	}
	e.resume(l)
	e.mustWrite(l.add("a", 0, "d", 3, ""))
	if e.tick(); e.dump() != "db_a(id,v): 1 x; 2 x" || e.codes() != "" {
		t.Errorf("got %s with the conditions %q", e.dump(), e.codes())
	}
}

func TestTooManyWaitingRowsStopTheTask(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, uniqueTable)
	e.resume(l, "write.as.replica=true")
	e.bisect([]*plugin.Record{l.add("a", 0, "c", 1, "x"), l.add("a", 0, "c", 2, "x")})
	waiting := e.Sink.(*logIDSink).ledger.waiting
	for table := range waiting {
		waiting[table] = waitingRows{count: maxWaiting}
	}
	if err := e.Write(t.Context(), []*plugin.Record{l.add("a", 0, "c", 3, "x")}); err == nil || !strings.Contains(err.Error(), "Drop that index") {
		t.Errorf("got %v", err)
	}
}

func TestRowWithOtherColumnsDoesNotWait(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT UNIQUE, own TEXT); "+
		"INSERT INTO db_a VALUES (1, 'x', 'a'), (2, 'y', 'b')")
	e.resume(l, "write.as.replica=true")
	err := e.Write(t.Context(), []*plugin.Record{l.add("a", 0, "u", 2, "x")})
	if err == nil || !strings.Contains(err.Error(), "Drop that index") || e.dump() != "db_a(id,v,own): 1 x a; 2 y b" {
		t.Errorf("got %v and %s", err, e.dump())
	}
}

func TestTopicWithANewPrefixIsReported(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t)
	for _, step := range [][2]string{{"old.public.a", ""}, {"old.public.b", ""}, {"old.public.a", ""}, {"new.public.a", codes.RowsUncertain}} {
		r := l.add(step[0], 0, "c", 1, "x")
		e.resume(newChangeLog(), "topics.to.tables.mapping=db.old.public.a:t,db.old.public.b:t,db.new.public.a:t")
		if e.mustWrite(r); e.codes() != step[1] {
			t.Errorf("%s: got the conditions %q", step[0], e.codes())
		}
	}
}

func TestEmptiedTableGetsNoWaitingRowBack(t *testing.T) {
	t.Parallel()
	for _, statement := range []string{"DELETE FROM db_a", "DROP TABLE db_a"} {
		for _, restarts := range []bool{false, true} {
			l, e := newChangeLog(), newEventSink(t, uniqueTable)
			e.resume(l, "write.as.replica=true")
			e.bisect([]*plugin.Record{l.add("a", 0, "c", 1, "x"), l.add("a", 0, "c", 2, "x")})
			if _, err := e.db.Exec(statement); err != nil {
				t.Fatal(err)
			}
			if restarts {
				e.resume(l, "write.as.replica=true")
			}
			e.mustWrite(l.add("a", 0, "r", 7, "z"))
			if e.tick(); e.dump() != "db_a(id,v): 7 z" {
				t.Errorf("%s, restart %v: got %s", statement, restarts, e.dump())
			}
		}
	}
}

func TestWaitingRowKeepsItsLongValue(t *testing.T) {
	t.Parallel()
	for _, constraint := range []string{"", "NOT NULL"} {
		l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT UNIQUE, body TEXT "+constraint+")")
		write := func(id int, v, body string) *plugin.Record {
			r := l.add("a", id%2, "u", id, v)
			key, _ := r.Key.Field("id")
			created, _ := r.Value.Field("ts_ns")
			r.Value = structOf("x.Envelope", "op", "u", "after", structOf("x.Value", "id", key, "v", v, "body", body),
				"source", structOf("", "table", "a"), "ts_ns", created)
			return r
		}
		e.resume(l, "write.as.replica=true")
		e.bisect([]*plugin.Record{write(1, "x", "one"), write(2, "x", "two")})
		e.mustWrite(write(1, "w", toast.DefaultPlaceholder), write(2, "y", toast.DefaultPlaceholder), write(2, "z", toast.DefaultPlaceholder))
		if e.tick(); e.dump() != "db_a(id,v,body): 1 w one; 2 z two" || e.codes() != "" {
			t.Errorf("%s: got %s with the conditions %q", constraint, e.dump(), e.codes())
		}
	}
}
