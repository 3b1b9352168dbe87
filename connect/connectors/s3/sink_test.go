package s3

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/weirstream/weir/connect/connectors/s3/internal/bucket"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	stem       = "topics/t/partition=0/t+0+000000000" // lacks the last digit
	ledgerName = "topics/_weir/c/t/0-cluster%2Ffirst"
)

var _ sinkstate.Deduplicator = (*sink)(nil)

func TestFlushSize(t *testing.T) {
	m := newMemory()
	x := startTask(t, m, "flush.size=2")
	if pending := x.deliver(false, numbers(0, 1, 3, 4, 7)...); pending[orders] != 7 {
		t.Errorf("pending: %v", pending)
	}
	wantObjects(t, m, map[string]string{stem + "0.json": "0\n1\n", stem + "3.json": "3\n4\n"})
	if pending := x.deliver(true); len(pending) > 0 || len(m.objects) != 3 || len(x.partitions) > 0 {
		t.Errorf("after a full flush: %v pending, objects %q", pending, m.contents())
	}
}

func TestIdlePartitionRotatesByTheClock(t *testing.T) {
	for settings, wait := range map[string]time.Duration{ // it is 10:20 UTC
		"rotate.schedule.interval.ms=3600000":                          40 * time.Minute,
		"rotate.schedule.interval.ms=3600000 timezone=+05:30":          10 * time.Minute,
		"rotate.schedule.interval.ms=172800000":                        13*time.Hour + 40*time.Minute,
		"rotate.schedule.interval.ms=3600000 rotate.interval.ms=60000": time.Minute,
		"rotate.schedule.interval.ms=-1 rotate.interval.ms=3600000":    time.Hour,
		"rotate.interval.ms=60000":                                     time.Minute,
	} {
		x := startTask(t, newMemory(), strings.Fields(settings)...)
		for round := range int64(2) {
			x.deliver(false, numbers(2*round, 2*round+1)...)
			x.clock = x.clock.Add(wait - 1)
			early := x.deliver(false)
			x.clock = x.clock.Add(1)
			if due := x.deliver(false); len(early) != 1 || len(due) != 0 || len(x.client.objects) != int(round+1) {
				t.Errorf("%s: pending %v, then %v; objects %q", settings, early, due, x.client.contents())
			}
			x.clock = x.clock.Add(24*time.Hour - wait)
		}
	}
}

func TestQuietTopicIsWrittenWithinItsRetention(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for name, c := range map[string]struct {
		retention, age, wait time.Duration
		err                  error
	}{
		"a week":          {retention: week, wait: time.Hour},
		"no limit":        {retention: -time.Millisecond, age: week, wait: time.Hour},
		"short":           {retention: 20 * time.Second, wait: 5 * time.Second},
		"about to expire": {retention: week, age: week - time.Hour, wait: 15 * time.Minute},
		"overdue":         {retention: week, age: 2 * week, wait: 10 * time.Second},
		"from the future": {retention: time.Hour, age: -week, wait: 15 * time.Minute},
		"denied":          {err: errors.New("denied"), wait: 15 * time.Minute},
	} {
		x, records := startTask(t, newMemory()), numbers(0, 1)
		x.UseRetention(func(context.Context, string) (time.Duration, error) { return c.retention, c.err })
		records[0].Time, records[1].Time = x.clock, x.clock.Add(-c.age)
		x.deliver(false, records...)
		x.clock = x.clock.Add(c.wait - 1)
		early := x.deliver(false)
		x.clock = x.clock.Add(1)
		if due := x.deliver(false); len(early) != 1 || len(due) != 0 {
			t.Errorf("%s: pending %v, then %v", name, early, due)
		}
		wantObjects(t, x.client.memory, map[string]string{stem + "0.json": "0\n1\n"})
	}
}

func TestLoweredRetentionAppliesUnlessTheScheduleIsSet(t *testing.T) {
	for setting, objects := range map[string]int{"flush.size=1000": 1, "rotate.schedule.interval.ms=-1": 0} {
		x, limit := startTask(t, newMemory(), setting), 24*time.Hour
		x.UseRetention(func(context.Context, string) (time.Duration, error) { return limit, nil })
		x.deliver(false, numbers(0)...)
		limit, x.clock = time.Minute, x.clock.Add(time.Minute)
		x.deliver(false, numbers(1)...)
		x.clock = x.clock.Add(15 * time.Second)
		if x.deliver(false); len(x.client.objects) != objects {
			t.Errorf("%s: got the objects %q", setting, x.client.contents())
		}
	}
}

func TestStagedUploadsAreCompletedAtTheAssignment(t *testing.T) {
	m, logs := newMemory(), map[plugin.Place]string{orders: "cluster/first"}
	crashing := func() *testTask {
		x := startTask(t, m, "store.kafka.keys=true")
		x.client.intercept = func(request string, apply func() error) error {
			if request == "complete" && len(m.objects) > 0 {
				return errCrash
			}
			return apply()
		}
		return x
	}
	x := crashing()
	x.deliver(false, numbers(0, 1)...)
	_, err := x.Flush(t.Context(), true)
	wantSystemError(t, err, "crash")
	_, err = crashing().Anchors(t.Context(), logs)
	wantSystemError(t, err, "crash")

	x = startTask(t, m)
	if _, err := x.Anchors(t.Context(), logs); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{stem + "0.json": "0\n1\n", stem + "0.keys.json": "0\n1\n"}
	wantObjects(t, m, want)
	x.deliver(true, numbers(0, 1)...)
	wantObjects(t, m, want)
}

func TestRotationByRecordTime(t *testing.T) {
	m, records := newMemory(), numbers(0, 1, 2, 3)
	for i, ms := range []int64{5000, 100, 5999, 6000} {
		records[i].Time = time.UnixMilli(ms)
	}
	startTask(t, m, "rotate.interval.ms=1000", "timestamp.extractor=Record").deliver(false, records...)
	wantObjects(t, m, map[string]string{stem + "0.json": "0\n1\n2\n"})
}

func TestRecordNeedsNoTimeUnlessItsDirectoryDoes(t *testing.T) {
	m := newMemory()
	at := func(offset, ms int64) *plugin.Record { return record(offset, map[string]any{"timestamp": ms}) }
	startTask(t, m, "rotate.interval.ms=1000", "timestamp.extractor=RecordField").
		deliver(false, record(0, "a"), at(1, 5000), record(2, map[string]any{}), at(3, 5999), at(4, 6000))
	wantObjects(t, m, map[string]string{stem + "0.json": "\"a\"\n{\"timestamp\":5000}\n{}\n{\"timestamp\":5999}\n"})

	startTask(t, newMemory(), "rotate.interval.ms=1000", "timestamp.extractor=Record").deliver(true, numbers(0)...)
	startTask(t, newMemory(), "timestamp.extractor=com.example.Unused").deliver(true, numbers(0)...)
}

func TestBufferIsBounded(t *testing.T) {
	m := newMemory()
	x := startTask(t, m, "s3.buffer.bytes=100000", "flush.size=1000000", "partitioner.class=FieldPartitioner", "partition.field.name=id")
	for i := range int64(1000) {
		r := record(i, map[string]any{"id": i, "text": strings.Repeat("x", 1000)})
		r.Origin.Partition = int32(i % 7)
		x.deliver(false, r)
		if buffered := int(i) + 1 - len(m.objects); buffered > 100 || i > 30 && buffered < 30 {
			t.Fatalf("%d records of 1 kB are buffered", buffered)
		}
	}
}

func TestKeysHeadersAndTombstones(t *testing.T) {
	m, r := newMemory(), record(0, "a")
	r.Headers = []plugin.Header{{Name: "n", Value: plugin.Value{Data: int8(1)}}, {Name: "null"}}
	startTask(t, m, "store.kafka.keys=true", "store.kafka.headers=true", "behavior.on.null.values=WRITE").deliver(true, r, record(1, nil))
	wantObjects(t, m, map[string]string{
		stem + "0.json": "\"a\"\n", stem + "0.keys.json": "0\n",
		stem + "0.headers.json":                       `[{"key":"n","value":"1"},{"key":"null","value":null}]` + "\n",
		"topics/t/tombstone/t+0+0000000001.keys.json": "1\n", "topics/t/tombstone/t+0+0000000001.headers.json": "[]\n",
	})
	if pending := startTask(t, m, "behavior.on.null.values=ignore").deliver(false, record(2, nil)); len(pending) > 0 {
		t.Errorf("an ignored tombstone holds back the offset: %v", pending)
	}
}

func TestBadRecordsAreRejectedAgainAfterACrash(t *testing.T) {
	m := newMemory()
	for range 2 {
		x := startTask(t, m)
		err := x.Write(t.Context(), []*plugin.Record{record(0, int64(0)), record(1, nil), record(2, struct{}{}), record(3, int64(3))})
		if bad := plugin.BadRecords(err); len(bad) != 2 || bad[1] == nil || bad[2] == nil {
			t.Fatalf("got %v", err)
		}
		x.deliver(true, numbers(0, 3)...)
	}
	wantObjects(t, m, map[string]string{stem + "0.json": "0\n3\n"})
}

func TestRewindWritesOnlyWhatWasSkipped(t *testing.T) {
	m := newMemory()
	for _, from := range []int64{2, 6} {
		x := startTask(t, m, "flush.size=1")
		x.deliver(false, numbers(from)...)
		x.deliver(false, numbers(from+1)...)
	}
	before := m.contents()
	startTask(t, m).deliver(true, numbers(0, 1, 2, 3, 4, 5, 6, 7, 8)...)
	before[stem+"0.json"] = "0\n1\n4\n5\n8\n"
	wantObjects(t, m, before)
}

func TestLedgerDoesNotGrowWithGaps(t *testing.T) {
	m := newMemory()
	x := startTask(t, m, "flush.size=1")
	for i := range int64(500) {
		x.deliver(false, numbers(2*i)...)
	}
	if data := m.ledgers[ledgerName].Data; len(data) == 0 || len(data) > 300 {
		t.Errorf("the ledger is %s", data)
	}
}

func TestRecreatedTopicAndReplays(t *testing.T) {
	m := newMemory()
	x := startTask(t, m)
	x.deliver(false, record(0, "old"))
	again, replay := record(0, "new"), record(5, "replay")
	again.Origin.Log = "cluster/second"
	replay.Origin = plugin.Origin{Place: plugin.Place{Topic: "c.retry"}, Log: "cluster/retry", Replay: true}
	if pending := x.deliver(false, again, replay); len(pending) != 2 || pending[replay.Origin.Place] != 0 {
		t.Errorf("pending: %v", pending)
	}
	x.deliver(true)
	startTask(t, m).deliver(true, again, replay)
	wantObjects(t, m, map[string]string{stem + "0.json": "\"old\"\n", stem + "0+*.json": "\"new\"\n", stem + "5+*.json": "\"replay\"\n"})
}

func TestTruncatedLogIsNotSkipped(t *testing.T) {
	m, old, reused := newMemory(), numbers(0, 1), record(1, "new")
	old[0].Time, old[1].Time, reused.Time = time.UnixMilli(20), time.UnixMilli(10), time.UnixMilli(21)
	running := startTask(t, m, "flush.size=1")
	running.deliver(false, old...)
	startTask(t, m).deliver(true, old...)
	for _, x := range []*testTask{running, startTask(t, m)} {
		wantSystemError(t, x.Write(t.Context(), []*plugin.Record{reused}), "delete the object "+ledgerName)
	}
	delete(m.ledgers, ledgerName)
	startTask(t, m).deliver(true, reused)
	wantObjects(t, m, map[string]string{stem + "0.json": "0\n", stem + "1.json": "1\n", stem + "1+*.json": "\"new\"\n"})
}

// recordLog returns what the task logs from now on.
func (x *testTask) recordLog() *strings.Builder {
	log := &strings.Builder{}
	x.log = slog.New(slog.NewTextHandler(log, nil))
	return log
}

func TestResetSaysHowToExportAgain(t *testing.T) {
	m := newMemory()
	startTask(t, m).deliver(true, numbers(0, 1)...)
	x := startTask(t, m)
	log := x.recordLog()
	x.deliver(true, numbers(0, 1)...)
	if text := log.String(); !strings.Contains(text, "WARN") || !strings.Contains(text, "delete the ledger") || !strings.Contains(text, ledgerName) {
		t.Errorf("the log has %q", text)
	}
	clear(m.objects)
	delete(m.ledgers, ledgerName)
	startTask(t, m).deliver(true, numbers(0, 1)...)
	startTask(t, m, "topics.dir=again").deliver(true, numbers(0, 1)...)
	wantObjects(t, m, map[string]string{stem + "0.json": "0\n1\n", "again/t/partition=0/t+0+0000000000.json": "0\n1\n"})
}

func TestUploadsAreCompletedAfterRetention(t *testing.T) {
	m := newMemory()
	failCompletion := func(request string, apply func() error) error {
		if request == "complete" {
			return errCrash
		}
		return apply()
	}
	x := startTask(t, m)
	x.client.intercept = failCompletion
	x.deliver(false, numbers(0, 1)...)
	_, err := x.Flush(t.Context(), true)
	wantSystemError(t, err, "crash")

	x = startTask(t, m)
	x.client.intercept = failCompletion
	wantSystemError(t, x.Write(t.Context(), numbers(5)), "crash")

	x = startTask(t, m)
	x.client.intercept = func(request string, apply func() error) error {
		if request == "list" {
			return minio.ErrorResponse{StatusCode: http.StatusBadRequest, Message: "the token has expired"}
		}
		return apply()
	}
	wantSystemError(t, x.Write(t.Context(), numbers(5)), "expired")
	startTask(t, m).deliver(true, numbers(5)...)
	wantObjects(t, m, map[string]string{stem + "0.json": "0\n1\n", stem + "5.json": "5\n"})
}

// An object cannot be looked up or completed again once the SSE-C settings have changed.
func TestUnreadableObjectOfACommittedFlush(t *testing.T) {
	m := newMemory()
	startTask(t, m).deliver(true, numbers(0)...)
	x := startTask(t, m)
	x.client.intercept = func(request string, apply func() error) error {
		if request == "stat" || request == "complete" {
			return minio.ErrorResponse{StatusCode: http.StatusBadRequest}
		}
		return apply()
	}
	x.deliver(false, numbers(1)...)
	x.client.intercept = nil
	x.deliver(true)
	wantObjects(t, m, map[string]string{stem + "0.json": "0\n", stem + "1.json": "1\n"})
}

func TestNameIsTakenDuringTheUpload(t *testing.T) {
	m := newMemory()
	x := startTask(t, m)
	x.client.intercept = func(request string, apply func() error) error {
		if request == "complete" {
			m.objects[stem+"0.json"] = bucket.Object{Data: []byte("foreign")}
		}
		return apply()
	}
	x.deliver(false, numbers(0)...)
	_, err := x.Flush(t.Context(), true)
	wantSystemError(t, err, "names were taken")
	startTask(t, m).deliver(true, numbers(0)...)
	wantObjects(t, m, map[string]string{stem + "0.json": "foreign", stem + "0+*.json": "0\n"})
	if len(m.uploads) > 0 {
		t.Errorf("uploads remain: %v", m.uploads)
	}
}

func TestDamagedLedger(t *testing.T) {
	for _, text := range []string{"", `{"version":2}`, `{"version":1,"done":"!"}`, `{"version":1,"done":"gA=="}`, `{"version":1,"intents":[{}]}`} {
		m := newMemory()
		m.ledgers[ledgerName] = bucket.Object{Token: "etag", Data: []byte(text)}
		wantSystemError(t, startTask(t, m).Write(t.Context(), numbers(0)), "delete it")
		delete(m.ledgers, ledgerName)
		startTask(t, m).deliver(true, numbers(0)...)
	}
}

func TestBufferedRecordsAreNotAcceptedTwice(t *testing.T) {
	x := startTask(t, newMemory())
	x.deliver(false, numbers(0, 1)...)
	wantSystemError(t, x.Write(t.Context(), numbers(1)), "went back")
}

func TestPanicFailsOnlyTheTask(t *testing.T) {
	wantSystemError(t, parallel(t.Context(), 1, func(context.Context, int) error { panic("in a library") }), "in a library")
}

func TestCheckAndOpen(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("list-type") {
			_, _ = w.Write([]byte("<ListBucketResult/>"))
		} else if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, encodingObject) {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer server.Close()
	for _, c := range []struct{ setting, checked, opened string }{
		{"rotate.schedule.interval.ms=-1", "not written until more arrive", "ignores the conditions"},
		{"enable.conditional.writes=false", "stalled task", ""},
		{"behavior.on.null.values=write", "store.kafka.keys", "store.kafka.keys"},
		{"format.class=AvroFormat", "use JsonFormat", "use JsonFormat"},
		{"timezone=Mars", "timezone", "timezone"},
		{"s3.sse.customer.key=short", "32 bytes", "32 bytes"},
	} {
		config := configOf("store.url="+server.URL, "s3.bucket.name=lake", "aws.access.key.id=id", "aws.secret.access.key=secret", c.setting)
		if problems := Sink().Check(t.Context(), config); len(problems) == 0 || !strings.Contains(problems[len(problems)-1].Text, c.checked) {
			t.Errorf("%s: %v", c.setting, problems)
		}
		if s, err := Sink().Sink(t.Context(), plugin.Task{Connector: "c", Config: config}); c.opened != "" {
			wantSystemError(t, err, c.opened)
		} else if _, ok := s.(plugin.Flusher); !ok || s.Close() != nil {
			t.Errorf("%s: got %T, %v", c.setting, s, err)
		}
	}
}

func TestTheLedgerHasTheAnchor(t *testing.T) {
	m := newMemory()
	x := startTask(t, m, "flush.size=2")
	x.SetAnchors(map[plugin.Place]string{orders: "last"})
	x.deliver(true, numbers(0, 1)...)
	var next sinkstate.AnchorStore = startTask(t, m).sink
	for log, want := range map[string]string{"cluster/first": "last", "cluster/second": ""} {
		if got, err := next.Anchors(t.Context(), map[plugin.Place]string{orders: log}); err != nil || got[orders] != want {
			t.Errorf("%s: got %q, %v", log, got, err)
		}
	}
}

func TestAnAnchorIsAddedOnlyToALedgerWithoutOne(t *testing.T) {
	m := newMemory()
	startTask(t, m, "flush.size=2").deliver(true, numbers(0, 1)...)
	next := startTask(t, m).sink
	var adder sinkstate.AnchorAdder = next
	for log, want := range map[string]string{"cluster/first": "last", "cluster/second": ""} {
		for _, anchor := range []string{"last", "other"} {
			if err := adder.AddAnchor(t.Context(), orders, log, anchor); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := next.Anchors(t.Context(), map[plugin.Place]string{orders: log}); err != nil || got[orders] != want {
			t.Errorf("%s: got %q, %v", log, got, err)
		}
	}
}
