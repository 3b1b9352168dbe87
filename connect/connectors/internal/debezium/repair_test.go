package debezium

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// bench is a source with the tables s.t, s.u and s.keyless, and the worker's side of its repairs.
type bench struct {
	*Repairer
	t      *testing.T
	q      Queue
	status *Status
	now    time.Time

	table sourcestate.Table // of the last Begin
	calls []string
	step  sourcestate.Step
	err   error
}

func newBench(t *testing.T, settings ...string) *bench {
	t.Helper()
	values := map[string]string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		values[key] = value
	}
	keys := slices.Concat(RecordKeys(), SnapshotKeys(), []plugin.Key{{Name: "snapshot.mode", Default: "initial"}})
	task := &plugin.Task{Config: plugin.NewConfig(keys, values), Log: slog.New(slog.DiscardHandler), Conditions: &conditiontest.Set{Types: ConditionTypes()}}
	b := &bench{t: t, status: NewStatus(task, Naming{}), now: time.Now(), step: sourcestate.Step{Action: sourcestate.ReadChunk}}
	b.Repairer = NewRepairer(task, &b.q, func(table string) (Captured, bool) {
		return Captured{Topic: "db." + table, Keyed: table != "s.keyless"}, table != "s.dropped"
	})
	b.UseRepairs(b)
	return b
}

type benchRepair struct{ *bench }

func (b *bench) Begin(t sourcestate.Table) sourcestate.Repair {
	b.table, b.calls, b.step.After = t, append(b.calls, "begin "+t.Name), nil
	return benchRepair{b}
}

func (r benchRepair) Next() (sourcestate.Step, error) { return r.step, r.err }
func (r benchRepair) Close()                          { r.calls = append(r.calls, "close") }
func (r benchRepair) Rows(records []*plugin.Record, end sourcestate.Cursor) {
	r.calls, r.step.After = append(r.calls, fmt.Sprint("rows ", len(records), " ", end == nil)), end
}

func (b *bench) restart() {
	offset := map[string]any{}
	b.q.AddTo(offset)
	b.q, b.handle = ParseQueue(offset), nil
}

// schedule returns the running request, the error or the condition.
func (b *bench) schedule() string {
	if _, err := b.Schedule(b.now); err != nil {
		failure, _ := errors.AsType[*plugin.TaskError](err)
		return failure.Code
	}
	b.status.ShowQueue(&b.q)
	var state []string
	for _, r := range b.q.Requests {
		state = append(state, fmt.Sprintf("read %s, blocking %v, truncates %v", r.Table, r.Blocking, r.Truncates()))
	}
	for _, c := range b.status.All() {
		state = append(state, c.Text)
	}
	return strings.Join(state, "; ")
}

func (b *bench) next() Step {
	b.t.Helper()
	step, err := b.Next(b.now, func(r Request) (sourcestate.Table, error) { return sourcestate.Table{Name: r.Table}, nil })
	if err != nil {
		b.t.Fatal(err)
	}
	return step
}

func (b *bench) want(got, want string) {
	b.t.Helper()
	if !strings.Contains(got, want) || (got == "") != (want == "") {
		b.t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhichGapsAreRepaired(t *testing.T) {
	const repaired, outbox = "read s.t, blocking false", "transforms=o transforms.o.type=io.debezium.transforms.outbox.EventRouter"
	const only = outbox + " transforms.o.predicate=p predicates.p.type=TopicNameMatches predicates.p.pattern=db.s.u"
	for _, c := range []struct {
		table          string
		kind           GapKind
		settings, want string
	}{
		{"s.t", Changed, "", repaired},
		{"s.t", Minor, "skipped.operations=none", repaired},
		{"s.t", Lost, "snapshot.mode=when_needed", repaired},
		{"s.t", Lost, "", "is not when_needed"},
		{"s.t", Minor, "repair.mode=archive", ""},
		{"s.t", Lost, "snapshot.mode=when_needed skipped.operations=none repair.mode=auto", "repair.mode is not when_needed"},
		{"s.t", Lost, "snapshot.mode=when_needed repair.mode=archive", "repair.mode is not when_needed"},
		{"s.t", Lost, "repair.mode=when_needed", repaired},
		{"s.t", Changed, "repair.mode=archive", repaired},
		{"s.t", Lost, "snapshot.mode=always", "is not when_needed"},
		{"s.t", Changed, "snapshot.mode=no_data", "snapshot.mode is no_data"},
		{"s.t", Minor, "snapshot.mode=no_data", ""},
		{"s.t", Changed, "skipped.operations=t", "skipped.operations is set"},
		{"s.t", Changed, SnapshotListKey + "=s.u", "omits it"},
		{"s.t", Changed, OverridesKey + "=s.t " + OverridesKey + ".s.t=select", "chooses its rows"},
		{"s.t", Lost, outbox + " snapshot.mode=when_needed", "outbox"},
		{"s.t", Changed, only, repaired},
		{"s.t", Changed, only + " transforms.o.negate=true", "outbox"},
		{"s.u", Changed, only, "outbox"},
		{"s.dropped", Changed, "", ""},
		{"s.keyless", Changed, "", "keyless_table_changed"},
		{"s.keyless", Minor, "", ""},
		{"s.t", Suspected, "", repaired},
		{"s.t", Suspected, "snapshot.mode=no_data", "snapshot.mode is no_data"},
		{"s.keyless", Suspected, "", "it has no key"},
		{"s.keyless", Suspected, "skipped.operations=none", "blocking true, truncates true"},
		{"s.keyless", Unread, "", "blocking true, truncates false"},
		{"s.keyless", Changed, "skipped.operations=none", "blocking true, truncates true"},
		{"s.keyless", Changed, "repair.mode=archive", "it has no key"},
		{"s.keyless", Changed, SnapshotListKey + "=s.t", "omits it"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			b := newBench(t, strings.Fields(c.settings)...)
			b.q.AddGap(b.log, Gap{Table: c.table, Cause: "why", Kind: c.kind})
			b.restart()
			b.want(b.schedule(), c.want)
		})
	}
}

func TestTopicsThatKeepRows(t *testing.T) {
	keyed := Captured{Topic: "db.s.t", Keyed: true}
	for settings, want := range map[string]bool{"": true, "skipped.operations=none": false, "transforms=o transforms.o.type=EventRouter": false} {
		if b := newBench(t, strings.Fields(settings)...); b.KeepsRows(keyed) != want || b.KeepsRows(Captured{}) {
			t.Errorf("%q: want %v with a key, and false without", settings, want)
		}
	}
}

func TestTablesThatAreSentAgainAfterAMigration(t *testing.T) {
	keyed := Captured{Topic: "db.s.t", Keyed: true}
	for settings, want := range map[string]bool{"": true, "snapshot.mode=no_data": false, "transforms=o transforms.o.type=EventRouter": false} {
		b := newBench(t, strings.Fields(settings)...)
		if b.Resends("s.t", keyed) != want || b.Resends("s.keyless", Captured{}) {
			t.Errorf("%q: want %v with a key, and false without", settings, want)
		}
		if b.q.AddGap(b.log, Gap{Table: "s.t", Kind: Lost}); b.Resends("s.t", keyed) || b.Resends("s.u", keyed) != want {
			t.Errorf("%q: want false only for the table with a gap that is not repaired", settings)
		}
	}
}

func TestGapsOfATableMerge(t *testing.T) {
	b := newBench(t)
	add := func(table, column string, values ...string) {
		s := &Scope{Columns: []string{column}}
		for _, v := range values {
			s.Values = append(s.Values, []string{v})
		}
		b.q.AddGap(b.log, Gap{Table: table, Scope: s})
		b.restart()
	}
	add("s.t", "a", "2", "1")
	add("s.u", "a", "9")
	add("s.t", "a", "2", "3")
	add("s.t", "b", "4")
	if len(b.q.Gaps) != 3 || !reflect.DeepEqual(b.q.Gaps[0].Scope.Values, [][]string{{"1"}, {"2"}, {"3"}}) {
		t.Fatalf("got %+v", b.q.Gaps)
	}
	many := make([]string, maxScopeBytes/4)
	for i := range many {
		many[i] = strconv.Itoa(i)
	}
	add("s.t", "b", many...)
	b.q.AddGap(b.log, Gap{Table: "s.t", Cause: "lost", Kind: Lost, Since: 7})
	b.restart()
	b.q.AddGap(b.log, Gap{Table: "s.t", Cause: "later"})
	if len(b.q.Gaps) != 2 || b.q.Gaps[0] != (Gap{Table: "s.t", Cause: "lost", Kind: Lost, Since: 7}) {
		t.Fatalf("got %+v", b.q.Gaps)
	}
	b.schedule()
	if b.next().Read.Repair.Scope == nil {
		t.Error("the scope is lost")
	}
	if b.step.Whole = true; b.next().Read.Repair.Scope != nil {
		t.Error("the worker wants the whole table")
	}
}

func TestRepairRunsUntilTheWorkerIsDone(t *testing.T) {
	b, rows := newBench(t), []*plugin.Record{{}, {}}
	chunk := func(signature string, final bool, want int) {
		t.Helper()
		b.next()
		if n, finished := b.Advance(rows, ChunkEnd{Last: []string{"2"}, Columns: []string{signature}, Final: final}); n != want || finished {
			t.Fatalf("%d records, finished: %v", n, finished)
		}
	}
	b.q.AddGap(b.log, Gap{Table: "s.t"})
	b.schedule()
	chunk("id", false, 2)
	if b.restart(); b.next().Read.Key != nil {
		t.Error("a restart does not begin with the first row")
	}
	chunk("id", false, 2)
	chunk("another key", false, 0)
	b.q.AddGap(b.log, Gap{Table: "s.t"})
	chunk("another key", true, 2)
	b.step = sourcestate.Step{Delay: time.Second, Records: rows}
	if first, second := b.next(), b.next(); len(first.Records) != 2 || first.Read != nil || second.Records != nil {
		t.Errorf("got %+v and %+v", first, second)
	}
	b.now, b.step = b.WaitEnd(), sourcestate.Step{Action: sourcestate.Done}
	if !b.next().Finished {
		t.Error("it has not ended")
	}
	b.want(strings.Join(b.calls, ","), "begin s.t,rows 2 false,begin s.t,rows 2 false,begin s.t,rows 2 true")
	b.want(b.schedule(), "read s.t") // for the gap that arose meanwhile

	b.err = errors.New("denied")
	if _, err := b.Next(b.now, func(Request) (sourcestate.Table, error) { return sourcestate.Table{}, nil }); !errors.Is(err, b.err) {
		t.Errorf("got %v", err)
	}
}

func TestRepairIsRepeatedIfTheWorkerAsks(t *testing.T) {
	b := newBench(t)
	b.q.AddGap(b.log, Gap{Table: "s.t"})
	b.schedule()
	if b.step = (sourcestate.Step{Action: sourcestate.Done, Repeat: true}); !b.next().Finished {
		t.Error("it has not ended")
	}
	b.want(b.schedule(), "read s.t")
}

func TestFailedRepairIsRetried(t *testing.T) {
	b := newBench(t)
	b.q.AddGap(b.log, Gap{Table: "s.t"})
	b.schedule()
	b.next()
	if n, finished := b.Advance([]*plugin.Record{{}, {Failed: errors.New("NaN")}}, ChunkEnd{Final: true}); n != 0 || !finished {
		t.Errorf("%d records, finished: %v", n, finished)
	}
	b.q.AddGap(b.log, Gap{Table: "s.t", Scope: &Scope{}})
	b.want(b.schedule(), "has failed: NaN")
	b.want(strings.Join(b.calls, ","), "begin s.t,close")
	b.now = time.Now().Add(retryDelay)
	if got := b.schedule(); got != "read s.t, blocking false, truncates false" {
		t.Error(got)
	}
	b.q.Finish(b.log, errors.New("again"))
	b.now = time.Now().Add(retryDelay)
	b.want(b.schedule(), "has failed: again")
	b.q.AddGap(b.log, Gap{Table: "s.t", Cause: "another table has its name"})
	b.want(b.schedule(), "read s.t")
}

func TestRepairObeysAKeyThatIsSetMeanwhile(t *testing.T) {
	b := newBench(t, "snapshot.mode=no_data")
	b.q.Requests = []Request{{Table: "s.t", Repair: &Gap{Table: "s.t"}}}
	if !b.next().Finished || b.calls != nil {
		t.Errorf("it has begun: %v", b.calls)
	}
	b.want(b.schedule(), "snapshot.mode is no_data")
}

func TestLostHistoryEndsTheRunningRepair(t *testing.T) {
	b := newBench(t, "snapshot.mode=always")
	b.q.AddGap(b.log, Gap{Table: "s.t"})
	b.schedule()
	b.next()
	b.q.AddGap(b.log, Gap{Table: "s.t", Kind: Lost})
	if got := b.schedule(); !strings.HasPrefix(got, "Copies may differ") || !slices.Contains(b.calls, "close") {
		t.Error(got, b.calls)
	}
}

func TestSnapshotClosesOnlyTheGapsThatNoRepairMay(t *testing.T) {
	for name, c := range map[string]struct {
		kind     GapKind
		request  Request
		meantime bool
		failure  error
		want     string
	}{
		"complete":      {kind: Lost, request: Request{Table: "s.t"}},
		"needs deletes": {request: Request{Table: "s.t"}, want: "read s.t"},
		"another table": {kind: Lost, request: Request{Table: "s.u"}, want: "s.t (why)"},
		"some rows":     {kind: Lost, request: Request{Table: "s.t", Condition: "id < 5"}, want: "s.t (why)"},
		"changed again": {kind: Lost, request: Request{Table: "s.t"}, meantime: true, want: "s.t (why)"},
		"abandoned":     {request: Request{Table: "s.u"}, failure: errors.New("denied"), want: "s.u (its snapshot was abandoned: denied)"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.q.AddGap(b.log, Gap{Table: "s.t", Cause: "why", Kind: c.kind})
			if b.q.Requests = []Request{c.request}; c.meantime {
				b.q.AddGap(b.log, Gap{Table: "s.t"})
			}
			b.restart()
			b.schedule()
			b.q.Finish(b.log, c.failure)
			b.now = b.now.Add(examineInterval)
			b.want(b.schedule(), c.want)
		})
	}
}

func TestGapsOfEarlierReleases(t *testing.T) {
	for cause, want := range map[string]string{
		"column a was renamed to b":                                                        "read s.t",
		"it was truncated, and skipped.operations has t":                                   "read s.t",
		"changes were lost, and the snapshot after that sends no deletes":                  "is not when_needed",
		"the slot did not continue the connector's offset, so copies may have missed rows": "is not when_needed",
	} {
		b := newBench(t)
		b.q = ParseQueue(map[string]any{"snapshot_needed": []any{map[string]any{"table": "s.t", "cause": cause, "certain": true}}})
		b.want(b.schedule(), want)
	}
}

func TestDeleteOfARepair(t *testing.T) {
	events, id := &Events{Server: "db", Delimiter: ".", Tombstones: true, Clock: new(Clock)}, Required("id", plugin.Int32)
	l := events.Layout("s", "t", Object("source"), []plugin.Field{id}, []plugin.Field{
		Required("n", plugin.Int64), id, Optional("s", plugin.String), {Name: "d", Schema: new(DecimalSchema(4, 2))},
	})
	records := l.Delete(plugin.Value{Schema: l.Key, Data: plugin.Struct{int32(7)}}, time.Now(), func() (plugin.Struct, any) { return plugin.Struct{}, nil })
	before, _ := records[0].Value.Field("before")
	if got := connecttext.Print(before); got != "Struct{n=0,id=7,d=0.00}" || len(records) != 2 || !records[1].Value.IsNull() {
		t.Errorf("%d records, with the row %s", len(records), got)
	}
}

func TestPurgedRowsOfAnArchiveStay(t *testing.T) {
	for settings, want := range map[string]string{
		"": "read s.t", "repair.mode=archive": "an archive keeps", "repair.mode=archive skipped.operations=none": "read s.t",
	} {
		b := newBench(t, strings.Fields(settings)...)
		b.q.AddGap(b.log, Gap{Table: "s.t", Cause: "a column was renamed"})
		b.want(b.schedule(), "read s.t")
		b.q.AddGap(b.log, Gap{Table: "s.t", Cause: Truncated, Purged: true})
		b.q.AddGap(b.log, Gap{Table: "s.t", Cause: "it was rewritten"})
		b.restart()
		b.want(b.schedule(), want)
	}
}

func TestARepairMustDeleteIfRowsMayBeGone(t *testing.T) {
	for kind, gone := range map[GapKind]bool{Minor: false, Suspected: true, Changed: true, Unread: false} {
		for _, mode := range []string{sourcestate.Auto, sourcestate.Archive} {
			if kind == Minor && mode == sourcestate.Archive { // that is not repaired
				continue
			}
			b := newBench(t, "repair.mode="+mode)
			b.q.AddGap(b.log, Gap{Table: "s.t", Kind: kind})
			b.schedule()
			if b.next(); b.table.LostNoRows == gone || b.table.MayLeaveRows != (mode == sourcestate.Archive) {
				t.Errorf("kind %d, mode %s: got %+v", kind, mode, b.table)
			}
		}
	}
}

func TestARepairReadsTheChunksThatTheWorkerAsksFor(t *testing.T) {
	b := newBench(t)
	b.q.CheckedAt = 7
	b.restart()
	b.q.AddGap(b.log, Gap{Table: "s.t"})
	b.schedule()
	if !b.next().Read.BeginsTable() || b.table.Since.UnixMilli() != 7 {
		t.Errorf("got %+v, want the first chunk and the time of the last check", b.table)
	}
	b.Advance(nil, ChunkEnd{Last: []string{"7"}, Columns: []string{"id"}})
	second := b.step.After
	b.next()
	b.Advance(nil, ChunkEnd{Columns: []string{"id"}, Final: true})
	if read := b.next().Read; read.Key != nil || read.BeginsTable() {
		t.Errorf("got %+v, want the first chunk again", read)
	}
	b.Advance(nil, ChunkEnd{Last: []string{"5"}, Columns: []string{"id"}})
	if b.step.After = second; !slices.Equal(b.next().Read.Key, []string{"7"}) {
		t.Error("it does not go on where the worker says")
	}
	b.want(strings.Join(b.calls, ", "), "begin s.t, rows 0 false, rows 0 true, rows 0 false")
}

func TestSignalForATableWithoutAKey(t *testing.T) {
	const none, filter = "skipped.operations=none", `, "surrogate-key": "n", "additional-condition": "n = 1"`
	for _, c := range []struct {
		settings, data string
		gap            *Gap
		want           string
	}{
		{"", "", nil, "was skipped"},
		{"", `, "surrogate-key": "n"`, nil, "was skipped"},
		{none, `, "surrogate-key": "n"`, nil, "truncates true"},
		{none, filter, nil, "was skipped"},
		{"", `, "append": true`, nil, "read s.keyless, blocking false, truncates false"},
		{none, filter + `, "append": true`, nil, "read s.keyless, blocking false, truncates false"},
		{none, `, "append": true`, nil, "read s.keyless, blocking false, truncates false"},
		{none + " repair.mode=archive", "", nil, "truncates false"},
		{none + " snapshot.mode=no_data", "", nil, "truncates true"},
		{none + " snapshot.mode=no_data", filter, nil, "truncates false"},
		{"snapshot.mode=no_data", "", nil, "truncates false"},
		{"snapshot.mode=external", "", nil, "truncates false"},
		{"", "", &Gap{Kind: Suspected}, "read s.keyless, blocking false, truncates false"},
		{"", filter, &Gap{Kind: Suspected}, "was skipped"},
		{"", "", &Gap{Kind: Unread}, "read s.keyless, blocking true, truncates false"},
		{none, "", &Gap{Kind: Unread}, "read s.keyless, blocking true, truncates false"},
	} {
		t.Run(c.settings+c.data, func(t *testing.T) {
			b := newBench(t, strings.Fields(c.settings)...)
			signal := Signal{Type: "execute-snapshot", Data: `{"data-collections": ["s.keyless"]` + c.data + "}"}
			target := SignalTarget{Log: b.log, Tables: func() ([]string, error) { return []string{"s.keyless"}, nil }, DropChunk: func() {}}
			if err := b.q.Execute(signal, target); err != nil {
				t.Fatal(err)
			}
			if c.gap != nil {
				b.q.AddGap(b.log, Gap{Table: "s.keyless", Kind: c.gap.Kind})
			}
			b.schedule()
			b.next()
			b.restart()
			if b.want(b.schedule(), c.want); c.want != "truncates true" {
				return
			}
			for _, target.MustEnd = range []bool{true, false} {
				b.want(b.schedule(), c.want)
				if err := b.q.Execute(Signal{Type: "stop-snapshot"}, target); err != nil {
					t.Fatal(err)
				}
			}
			b.want(b.schedule(), "its snapshot was stopped") // the truncation may have emptied the copies
		})
	}
}

func TestFirstRowsThatFollowASignalReplaceItsRows(t *testing.T) {
	b := newBench(t, "skipped.operations=none")
	b.q.Requests = []Request{{Table: "s.keyless"}}
	b.next()
	b.q.AddGap(b.log, Gap{Table: "s.keyless", Kind: Unread})
	b.q.Finish(b.log, nil)
	b.want(b.schedule(), "blocking true, truncates true")
}
