package barrier_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/barrier"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/processor"
)

type offsets = map[task.TopicPartition]int64

var (
	customers = task.TopicPartition{Topic: "customers", Partition: 1} // partition 0 stays empty
	rows      = task.TopicPartition{Topic: "app-rows"}
	orders    = task.TopicPartition{Topic: "orders"}
	refunds   = task.TopicPartition{Topic: "refunds"}
)

// world is a cluster and a program with one join task.
type world struct {
	t               *testing.T
	graph           *graph.Topology
	task            *task.Task
	barrier         *barrier.Barrier
	ends, committed offsets
	fails           string // the request that fails
	requests        int
	processed       string // the keys
	log             strings.Builder
}

func (w *world) list(request string) (offsets, error) {
	if w.requests++; w.fails == request {
		return nil, errors.New(request + " failed")
	}
	return maps.Clone(w.ends), nil
}

func (w *world) Ends(context.Context, []task.TopicPartition) (offsets, error) { return w.list("ends") }

func (w *world) Readable(context.Context, []task.TopicPartition) (offsets, error) {
	ends, err := w.list("readable")
	return offsets{customers: ends[customers]}, err
}

func (w *world) Committed(_ context.Context, tps []task.TopicPartition) (map[task.TopicPartition]task.Offset, error) {
	found := map[task.TopicPartition]task.Offset{}
	for _, tp := range tps {
		found[tp] = task.Offset{Offset: -1}
		if at, ok := w.committed[tp]; ok {
			found[tp] = task.Offset{Offset: at}
		}
	}
	_, err := w.list("committed")
	return found, err
}

func (w *world) Graph() *graph.Topology                               { return w.graph }
func (w *world) NewTask(int, processor.Host) (processor.Task, error)  { return w, nil }
func (*world) Timestamp(m *processor.Message, _ int64) (int64, error) { return m.Timestamp, nil }
func (*world) Close() error                                           { return nil }

func (w *world) Process(m *processor.Message) error {
	w.processed += string(m.Key)
	return nil
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func run(t *testing.T, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w, b := &world{t: t, ends: offsets{}, committed: offsets{}}, graph.NewBuilder()
		w.check(errors.Join(b.AddRepartition(graph.Repartition{Name: "rows"}), b.AddSource("table", "rows"),
			b.AddSource("stream", "orders", "refunds"), b.AddProcessor("join", "table", "stream")))
		b.RepartitionsTable("table", "customers")
		b.AwaitRows("stream", "table")
		w.graph = b.Build()
		w.barrier = barrier.New(w.graph.Subtopologies[0].Awaited("app"), slog.New(slog.NewTextHandler(&w.log, nil)))
		var err error
		w.task, err = task.New(w, processor.TaskID{}, task.Options{ApplicationID: "app", Wait: true, Now: time.Now})
		w.check(err)
		w.check(w.task.Start())
		for _, tp := range []task.TopicPartition{rows, orders, refunds} {
			w.task.SetEnd(tp, 0, 0)
		}
		test(w)
	})
}

// fetch delivers a record. end is the end offset that comes with it.
func (w *world) fetch(tp task.TopicPartition, key string, offset, end, timestamp int64) {
	w.check(w.task.Enqueue(&processor.Message{Topic: tp.Topic, Key: []byte(key), Offset: offset, Timestamp: timestamp}))
	w.task.SetEnd(tp, offset+1, end)
}

// expect acts as a worker for d, and checks which records have been processed so far.
func (w *world) expect(d time.Duration, want string) {
	w.t.Helper()
	for until := time.Now().Add(d); time.Now().Before(until); time.Sleep(w.barrier.Due(100 * time.Millisecond)) {
		w.barrier.Step(w.t.Context(), w, []*task.Task{w.task}, map[string]int32{"customers": 2, "app-rows": 1})
		synctest.Wait()
		for more, err := true, error(nil); more; w.check(err) {
			more, err = w.task.ProcessNext()
		}
	}
	if w.processed != want {
		w.t.Fatalf("processed %q, want %q", w.processed, want)
	}
}

func (w *world) expectLog(want string) {
	w.t.Helper()
	if got := w.log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
		w.t.Errorf("logged %q, want one line with %q", got, want)
	}
}

func TestRecordsWaitForUpstreamRows(t *testing.T) {
	run(t, func(w *world) {
		w.ends[customers] = 2
		w.fetch(orders, "o", 0, 1, 5)
		w.expect(11*time.Second, "")
		w.expectLog("customers-1 has committed offset 0 of 2")
		w.ends[customers], w.committed[customers], w.ends[rows] = 9, 2, 3 // the round does not wait for later rows
		w.fetch(rows, "A", 0, 1, 9)
		w.expect(2*time.Second, "A")
		w.fetch(rows, "B", 1, 2, 1)
		w.expect(time.Second, "AB")
		w.task.SetEnd(rows, 3, 3) // a transaction marker
		w.expect(time.Second, "ABo")
	})
}

func TestRequests(t *testing.T) {
	run(t, func(w *world) {
		for i, step := range []struct {
			offset, end int64
			requests    int
		}{{0, 1, 3}, {1, 3, 1}, {2, 3, 0}} { // the first round, a quiet table, and a record below the noted end
			w.requests = 0
			w.fetch(orders, "o", step.offset, step.end, 1)
			w.expect(2*time.Millisecond, strings.Repeat("o", i+1))
			if w.expect(time.Minute, w.processed); w.requests != step.requests {
				w.t.Errorf("step %d made %d requests, want %d", i, w.requests, step.requests)
			}
		}
	})
}

func TestHeldInputsStayInOrder(t *testing.T) {
	run(t, func(w *world) {
		w.fetch(orders, "a", 0, 2, 1)
		w.fetch(refunds, "r", 0, 1, 9)
		w.expect(time.Second, "a")
		w.ends[customers] = 1
		w.fetch(orders, "b", 1, 3, 2)
		w.fetch(orders, "c", 2, 3, 3)
		w.expect(time.Second, "ab")
		w.committed[customers] = 1
		w.expect(time.Second, "abcr")
	})
}

func TestTruncatedLogsEndTheWait(t *testing.T) {
	run(t, func(w *world) {
		w.ends[customers], w.committed[customers], w.ends[rows] = 5, 3, 3
		w.fetch(orders, "o", 0, 1, 1)
		w.expect(time.Second, "")
		w.ends[customers] = 3
		w.expect(12*time.Second, "")
		w.expectLog("has not processed the rows")
		w.ends[rows] = 0
		w.expect(6*time.Second, "o")
	})
}

func TestFailedRequestsAreRetried(t *testing.T) {
	for _, request := range []string{"readable", "committed", "ends"} {
		run(t, func(w *world) {
			w.fails = request
			w.fetch(orders, "o", 0, 1, 1)
			w.expect(30*time.Second, "")
			w.expectLog(request + " failed")
			w.fails = ""
			w.expect(2*time.Second, "o")
		})
	}
}
