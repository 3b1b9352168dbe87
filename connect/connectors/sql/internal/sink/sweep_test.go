package sink

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

func sequenceOf(records ...*plugin.Record) iter.Seq2[*plugin.Record, error] {
	return func(yield func(*plugin.Record, error) bool) {
		for i := 0; i < len(records) && yield(records[i], nil); i++ {
		}
	}
}

func sweepOf(records ...*plugin.Record) *sinkstate.Sweep {
	return &sinkstate.Sweep{
		Topic: "db.a", Passed: true, Deletions: []*plugin.Record{{Topic: "db.a", Origin: plugin.Origin{SourceTopic: "db.a"}}},
		Records: sequenceOf(records...), Earlier: sequenceOf(),
	}
}

func (e *eventSink) sweep(s *sinkstate.Sweep) error {
	_, err := e.Sink.(sinkstate.Copy).Sweep(e.t.Context(), s)
	return err
}

func TestSweep(t *testing.T) {
	t.Parallel()
	const all, unknown = "1 x; 2 x; 3 y", "cannot tell which"
	const filled = "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT); INSERT INTO db_a VALUES (1, 'own')"
	sent := func(ids ...int) func(*sinkstate.Sweep) {
		var earlier []*plugin.Record
		for _, id := range ids {
			earlier = append(earlier, newChangeLog().add("a", 0, "c", id, "x"))
		}
		return func(s *sinkstate.Sweep) { s.Earlier = sequenceOf(earlier...) }
	}
	scope := func(field string) func(*sinkstate.Sweep) {
		return func(s *sinkstate.Sweep) {
			s.Scope = &sourcestate.Scope{Fields: []plugin.Field{{Name: field, Schema: &plugin.Schema{Kind: plugin.String}}}, Values: []plugin.Struct{{"x"}, {nil}}}
		}
	}
	for name, c := range map[string]struct {
		setting, ddl string
		change       func(*sinkstate.Sweep)
		want, err    string
	}{
		"the whole table":       {want: "2 x"},
		"an empty table":        {change: func(s *sinkstate.Sweep) { *s = *sweepOf() }},
		"named by its source":   {setting: "table.name.format=${source.table}", change: func(s *sinkstate.Sweep) { *s = *sweepOf() }},
		"a cascade":             {change: scope("v"), want: "2 x; 3 y"},
		"a renamed foreign key": {change: scope("w"), want: all, err: unknown},
		"without deletes":       {setting: "delete.enabled=false", want: all},
		"another table":         {change: func(s *sinkstate.Sweep) { sent(1, 3)(s); s.Mixed = true }, want: all, err: "also has those of other"},
		"filled, all sent":      {ddl: filled, change: sent(1, 2, 3), want: "2 x"},
		"filled, one sent":      {ddl: filled, change: sent(3), want: "1 x; 2 x", err: "had rows before"},
		"filled, now empty":     {ddl: filled, change: func(s *sinkstate.Sweep) { *s = *sweepOf(); sent(1, 2, 3)(s) }},
		"filled, a cascade":     {ddl: filled, change: scope("v"), want: "2 x; 3 y"},
		"a skipped record": {want: all, err: sinkstate.ErrRecordFailed.Error(), change: func(s *sinkstate.Sweep) {
			keyless := newChangeLog().add("a", 0, "r", 1, "x")
			keyless.Key = plugin.Value{}
			*s = *sweepOf(newChangeLog().add("a", 0, "r", 2, "x"), keyless)
		}},
		"by the user's decision": {change: func(s *sinkstate.Sweep) { s.Mixed, s.Forced = true, true }, want: "2 x"},
		"rows from before":       {ddl: filled, want: all, err: "had rows before"},
		"a row that is about to fail": {want: all, err: sinkstate.ErrTooEarly.Error(), change: func(s *sinkstate.Sweep) {
			keyless := newChangeLog().add("a", 0, "r", 1, "x")
			keyless.Key = plugin.Value{}
			*s = *sweepOf(keyless)
			s.Passed = false
		}},
		"records that fail": {want: all, err: "lost", change: func(s *sinkstate.Sweep) {
			first := s.Records
			s.Records = func(yield func(*plugin.Record, error) bool) {
				more := true
				if first(func(r *plugin.Record, _ error) bool { more = yield(r, nil); return more }); more {
					yield(nil, errors.New("lost"))
				}
			}
		}},
	} {
		l, e := newChangeLog(), newEventSink(t, c.ddl)
		e.resume(l, "truncate.enabled=true", c.setting)
		e.mustWrite(l.add("a", 0, "c", 1, "x"), l.add("a", 0, "c", 2, "x"), l.add("a", 0, "c", 3, "y"))
		e.resume(l, "truncate.enabled=true", c.setting)
		s := sweepOf(l.add("a", 0, "r", 2, "x"), l.add("a", 0, "r", 9, "not yet written"))
		if c.change != nil {
			c.change(s)
		}
		for range 2 {
			err := e.sweep(s)
			if _, rows, _ := strings.Cut(e.dump(), ": "); rows != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: got %q and %v", name, rows, err)
			}
		}
	}
}

func TestSweepSparesRowsFromBeforeTheConnector(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{
		"without truncations": {"truncate.enabled=false"},
		"flat rows":           nil,
		"Confluent's class":   {"connector.class=JdbcSinkConnector", "table.name.format=db_a"},
	} {
		for ddl, want := range map[string]string{"": "2 x", "INSERT INTO db_a VALUES (7, 'own')": "1 x; 2 x; 7 own"} {
			l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT);"+ddl)
			for id := 1; id <= 2; id++ {
				r := l.add("a", 0, "c", id, "x")
				if name != "without truncations" {
					r.Value, _ = r.Value.Field("after")
				}
				e.resume(l, settings...)
				e.mustWrite(r)
			}
			if err := e.sweep(sweepOf(l.sent[1])); e.dump() != "db_a(id,v): "+want || (err == nil) != (ddl == "") {
				t.Errorf("%s: got %s and %v, want %s", name, e.dump(), err, want)
			}
		}
	}
}

func TestSweepWaitsForANewKey(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER, v TEXT PRIMARY KEY); INSERT INTO db_a VALUES (1, 'x')")
	e.resume(l)
	s := sweepOf(l.add("a", 0, "r", 2, "y"))
	if s.Passed = false; !errors.Is(e.sweep(s), sinkstate.ErrTooEarly) || e.dump() != "db_a(id,v): 1 x" {
		t.Errorf("got %s", e.dump())
	}
}

func TestSweepForgetsStaleWaitingRows(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, uniqueTable)
	e.resume(l, "write.as.replica=true")
	e.bisect([]*plugin.Record{l.add("a", 0, "c", 1, "x"), l.add("a", 0, "c", 2, "x"), l.add("a", 0, "c", 3, "y"), l.add("a", 0, "c", 4, "y")})
	if err := e.sweep(sweepOf(l.add("a", 0, "r", 4, "y"))); err != nil {
		t.Fatal(err)
	}
	if e.tick(); e.dump() != "db_a(id,v): 4 y" {
		t.Errorf("got %s", e.dump())
	}
}

func TestSweepFindsARowByItsExactKey(t *testing.T) {
	t.Parallel()
	e, day := newEventSink(t), plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int32, Name: "io.debezium.time.Date"}, Data: int32(0)}
	r := &plugin.Record{Topic: "db.a", Origin: plugin.Origin{SourceTopic: "db.a"}, Key: structOf("x.Key", "day", day), Value: structOf("x.Value", "day", day)}
	r.SetExact(map[string]string{"day": "0000-00-00"}, nil)
	e.resume(newChangeLog())
	e.mustWrite(r)
	if err := e.sweep(sweepOf(r)); err != nil || e.dump() != "db_a(day): 0000-00-00" {
		t.Errorf("got %q and %v", e.dump(), err)
	}
}

func TestSweepComparesKeysByTheCollationOfTheTarget(t *testing.T) {
	t.Parallel()
	spelled := func(name, v string) *plugin.Record {
		text := func(s string) plugin.Value { return plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: s} }
		return &plugin.Record{
			Topic: "db.a", Origin: plugin.Origin{SourceTopic: "db.a"},
			Key: structOf("x.Key", "id", text(name)), Value: structOf("x.Value", "id", text(name), "v", text(v)),
		}
	}
	e := newEventSink(t, "CREATE TABLE db_a (id TEXT COLLATE NOCASE PRIMARY KEY, v TEXT)")
	e.resume(newChangeLog())
	renamed := spelled("A", "new")
	for i, r := range []*plugin.Record{spelled("a", "old"), spelled("b", "gone"), renamed} {
		r.Origin.Offset = int64(i)
		e.mustWrite(r)
	}
	if err := e.sweep(sweepOf(renamed)); err != nil || strings.ToLower(e.dump()) != "db_a(id,v): a new" {
		t.Errorf("got %q and %v", e.dump(), err)
	}
}

func TestEffectOfARecord(t *testing.T) {
	t.Parallel()
	e := newEventSink(t).start()
	for line, want := range map[string]string{
		"u *id=1 v=a w=b": "false [v w]", "d *id=1 v=a": "false []", "u *id=1 v=a w=__debezium_unavailable_value": "true [v]",
	} {
		if effect := e.Sink.(sinkstate.Copy).EffectOf(script(line)[0]); effect.Row == "" || fmt.Sprint(effect.Partial, effect.Sets) != want {
			t.Errorf("%s: got %+v, want %s", line, effect, want)
		}
	}
	if effect := e.Sink.(sinkstate.Copy).EffectOf(schemaless(t, `{"id":1}`, `{"v":null}`)); fmt.Sprint(effect.Partial, effect.Sets) != "true [v]" {
		t.Errorf("without a schema: got %+v", effect)
	}
}
