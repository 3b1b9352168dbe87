//go:build integration

package connect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/marks"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/schema/marktopic"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// memoryCopy is the target of a sink with several tasks. It has the latest value of each key, and rejects values that begin with "bad".
type memoryCopy struct {
	mu      sync.Mutex
	rows    map[string]string
	writers map[int]bool
	mended  bool // it accepts all values
	faults  int  // of the next sweeps, which fail halfway
}

type memoryCopyTask struct {
	*memoryCopy

	number int
}

func (c *memoryCopy) connector() plugin.Connector {
	c.rows, c.writers = map[string]string{}, map[int]bool{}
	return plugin.Connector{
		Class: "Copy",
		Tasks: func(_ context.Context, c plugin.Config, n int) ([]map[string]string, error) {
			return slices.Repeat([]map[string]string{c.All()}, n), nil
		},
		Sink: func(_ context.Context, t plugin.Task) (plugin.Sink, error) { return memoryCopyTask{c, t.Number}, nil },
	}
}

func (*memoryCopy) Close() error                   { return nil }
func (*memoryCopy) TargetOf(string) (string, bool) { return "rows", true }

// EffectOf takes a value such as "x=1" for one that sets only the field x.
func (*memoryCopy) EffectOf(r *plugin.Record) sinkstate.Effect {
	field, _, partial := strings.Cut(strings.TrimPrefix(fmt.Sprint(r.Value.Data), "bad "), "=")
	return sinkstate.Effect{Row: fmt.Sprint(r.Key.Data), Partial: partial, Sets: []string{field}}
}

func (c *memoryCopy) MayHaveRows(context.Context, string) (found bool) {
	c.with(func() { found = len(c.rows) > 0 })
	return found
}

func (k memoryCopyTask) Write(_ context.Context, records []*plugin.Record) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, r := range records {
		switch value, _ := r.Value.Data.(string); {
		case value == "":
			delete(k.rows, k.EffectOf(r).Row)
		case strings.HasPrefix(value, "bad") && !k.mended:
			return plugin.BadRecord(i, errors.New("rejected"))
		default:
			k.rows[k.EffectOf(r).Row], k.writers[k.number] = value, true
		}
	}
	return nil
}

func (c *memoryCopy) Sweep(_ context.Context, s *sinkstate.Sweep) (int64, error) {
	return 0, s.Scan("rows", func(r *plugin.Record) (string, error) { return c.EffectOf(r).Row, nil }, func(keys *sinkstate.Keys) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for key := range c.rows {
			if !keys.Lacks(key) || !keys.MayDelete(key) {
				continue
			}
			if delete(c.rows, key); c.faults > 0 {
				c.faults--
				return errors.New("the target has failed")
			}
		}
		return nil
	})
}

func (c *memoryCopy) with(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

// copyRig has a table, its topic, and a sink.
type copyRig struct {
	*restClient
	memoryCopy

	t          *testing.T
	at         string
	plugin     plugin.Connector
	cl         *kgo.Client
	adm        *kadm.Client
	table      map[string]string
	partitions int
	clock      time.Time
}

func newCopyRig(t *testing.T, partitions int, configs map[string]*string) *copyRig {
	t.Helper()
	r := &copyRig{t: t, at: testcluster.StartWith(t, map[string]string{"log.cleaner.backoff.ms": "50"})[0], table: map[string]string{}, partitions: partitions, clock: time.Now().Add(-time.Hour)}
	r.connect()
	r.plugin = r.connector()
	_, err := r.adm.CreateTopic(t.Context(), int32(partitions), 1, configs, "t")
	r.must(err)
	return r
}

// connect creates a client, which knows the current partitions.
func (r *copyRig) connect() {
	r.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.at), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	r.must(err)
	r.t.Cleanup(cl.Close)
	r.cl, r.adm = cl, kadm.NewClient(cl)
}

func (r *copyRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *copyRig) start(more ...string) {
	r.t.Helper()
	config := map[string]string{"connector.class": "Copy", "topics": "t", "key.converter": "StringConverter", "value.converter": "StringConverter"}
	for _, setting := range more {
		name, value, _ := strings.Cut(setting, "=")
		config[name] = value
	}
	if r.restClient == nil {
		r.restClient = startWorker(r.t, r.at, nil, r.plugin)
	}
	if status, body := r.request("PUT", "/connectors/c/config", config); status >= 300 {
		r.t.Fatal(body)
	}
}

func (r *copyRig) kill() {
	r.stop()
	r.restClient = nil
}

// set changes rows, given as keys and values, and sends their records. An empty value deletes a row.
func (r *copyRig) set(pairs ...string) {
	r.t.Helper()
	var records []*kgo.Record
	for pair := range slices.Chunk(pairs, 2) {
		r.clock = r.clock.Add(time.Millisecond)
		record := &kgo.Record{Topic: "t", Key: []byte(pair[0]), Timestamp: r.clock}
		record.Partition = int32(kgo.StickyKeyPartitioner(nil).ForTopic("t").Partition(record, r.partitions))
		if delete(r.table, pair[0]); pair[1] != "" {
			r.table[pair[0]], record.Value = pair[1], []byte(pair[1])
		}
		records = append(records, record)
	}
	r.must(r.cl.ProduceSync(r.t.Context(), records...).FirstErr())
}

func (r *copyRig) change(random *rand.Rand, count int) {
	r.t.Helper()
	var pairs []string
	for range count {
		pairs = append(pairs, strconv.Itoa(random.IntN(40)), []string{"", strconv.Itoa(random.Int()), strconv.Itoa(random.Int())}[random.IntN(3)])
	}
	r.set(pairs...)
}

func (r *copyRig) addPartition() {
	r.t.Helper()
	_, err := r.adm.CreatePartitions(r.t.Context(), 1, "t")
	r.must(err)
	r.partitions++
	r.connect()
}

func (r *copyRig) ends() (offsets []int64) {
	r.t.Helper()
	listed, err := kafka.Check(r.adm.ListEndOffsets(r.t.Context(), "t"))
	r.must(err)
	for i := range int32(r.partitions) {
		offsets = append(offsets, listed["t"][i].Offset)
	}
	return offsets
}

func (r *copyRig) log() string {
	r.t.Helper()
	lineages, err := kafka.Lineages(r.t.Context(), r.cl, []string{"t"})
	r.must(err)
	return lineages["t"].ID.String()
}

// resend drops the rows that lose accepts without records, and sends the others between marks.
func (r *copyRig) resend(shared bool, lose func(key, value string) bool) {
	r.t.Helper()
	maps.DeleteFunc(r.table, lose)
	m := marktopic.Mark{Topic: "t", Log: r.log(), Connector: "source", Table: "t", Start: r.ends(), Shared: shared}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(r.table)) {
		pairs = append(pairs, key, r.table[key])
	}
	r.set(pairs...)
	m.End = r.ends()
	records, err := m.Records()
	r.must(err)
	r.must(marks.Write(r.t.Context(), r.cl, records...))
}

func (r *copyRig) waitUntilEqual() {
	r.t.Helper()
	var got map[string]string
	defer func() {
		if r.t.Failed() {
			r.t.Logf("got %v, want %v", got, r.table)
		}
	}()
	r.waitUntil("the copy to equal the table", func() bool {
		committed, _ := r.adm.FetchOffsets(r.t.Context(), "connect-c")
		for i, end := range r.ends() {
			if committed["t"][int32(i)].At < end && end > 0 {
				return false
			}
		}
		r.with(func() { got = maps.Clone(r.rows) })
		return maps.Equal(got, r.table)
	})
}

func TestCopyEqualsItsTableAfterMovesAndSweeps(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(2, 12)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random, r := rand.New(rand.NewPCG(seed, 0)), newCopyRig(t, 2, nil)
			settings := []string{fmt.Sprint("tasks.max=", 1+2*(seed%2)), "consumer.override.max.poll.records=17"}
			for range 3 {
				for _, step := range random.Perm(3) {
					switch r.change(random, 200); step {
					case 0:
						r.addPartition()
					case 1:
						r.resend(false, func(string, string) bool { return random.IntN(3) == 0 })
					}
				}
				r.change(random, 10)
				r.with(func() { r.faults = random.IntN(2) })
				r.start(settings...)
				if r.waitUntilEqual(); random.IntN(2) == 0 {
					r.kill()
				}
			}
		})
	}
}

func TestOtherTasksReturnAfterASweep(t *testing.T) {
	t.Parallel()
	random, r := rand.New(rand.NewPCG(1, 0)), newCopyRig(t, 4, nil)
	r.start("tasks.max=2")
	bothWrite := func() {
		r.with(func() { clear(r.writers) })
		r.waitUntil("both tasks to write", func() (both bool) {
			r.change(random, 20)
			r.with(func() { both = len(r.writers) == 2 })
			return both
		})
	}
	bothWrite()
	r.resend(false, func(key, _ string) bool { return len(key) == 1 })
	r.waitUntilEqual()
	bothWrite()
	r.waitUntilEqual()
}

func TestSweepOfASharedTopicNeedsADecision(t *testing.T) {
	t.Parallel()
	for decision, want := range map[string]string{"keep": "a b c", "delete": "b c"} {
		r := newCopyRig(t, 1, nil)
		r.set("a", "1", "b", "2")
		r.start()
		r.waitUntilEqual()
		r.resend(true, func(key, _ string) bool { return key == "a" })
		r.waitForStatus("c", "FAILED", sinkstate.StaleRowsUnknown, "stale.rows=delete")
		r.start("stale.rows=" + decision)
		r.set("c", "3")
		r.waitUntil("the rows "+want, func() (equal bool) {
			r.with(func() { equal = strings.Join(slices.Sorted(maps.Keys(r.rows)), " ") == want })
			return equal
		})
	}
}

func TestSweepIsRepeatedAfterTheOffsetsGoBack(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("a", "1", "b", "2")
	r.resend(false, func(key, _ string) bool { return key == "a" })
	r.start()
	r.waitUntilEqual()
	r.kill()
	back := kadm.Offsets{}
	back.AddOffset("t", 0, 0, -1)
	r.must(r.adm.CommitAllOffsets(t.Context(), "connect-c", back))
	r.set("c", "3")
	r.start()
	r.waitUntilEqual()
}

func TestSweepWhoseRecordsHaveExpiredDeletesNothing(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("a", "1", "b", "2")
	r.start()
	r.waitUntilEqual()
	m := marktopic.Mark{Topic: "t", Log: r.log(), Start: []int64{0}, End: r.ends()}
	trimmed := kadm.Offsets{}
	trimmed.AddOffset("t", 0, 1, -1)
	_, err := r.adm.DeleteRecords(t.Context(), trimmed)
	r.must(err)
	records, err := m.Records()
	r.must(err)
	r.must(marks.Write(t.Context(), r.cl, records...))
	r.waitForStatus("c", "records_expired", "before the sink could remove")
	r.waitUntilEqual()
}

func TestOpenTransactionIsNamedWhileRecordsWait(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 2, nil)
	producer, err := kgo.NewClient(kgo.SeedBrokers(r.at), kgo.TransactionalID("source"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	r.must(err)
	defer producer.Close()
	r.must(producer.BeginTransaction())
	r.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 1, Key: []byte("a"), Value: []byte("old"), Timestamp: r.clock}).FirstErr())
	r.must(r.cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("a"), Value: []byte("new")}).FirstErr())
	r.table["a"] = "new"
	r.start()
	r.waitForStatus("c", "records wait for partition 1 of topic t", "beyond offset 0")
	r.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
	r.waitUntilEqual()
}

// missTombstone starts a sink again after a tombstone has expired unread. first says that the topic holds every row.
func missTombstone(t *testing.T, first bool) *copyRig {
	t.Helper()
	r := newCopyRig(t, 1, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0"), "delete.retention.ms": new("1"),
	})
	r.must(marks.Write(t.Context(), r.cl, (&marktopic.Origin{Topic: "t", Log: r.log(), First: first}).Record()))
	r.set("a", "1", "b", "2")
	r.start()
	r.waitUntilEqual()
	waiter := r.restClient
	r.kill()
	r.set("a", "")
	waiter.waitUntil("the tombstone to expire", func() bool {
		r.clock = r.clock.Add(time.Second)
		r.set("c", r.clock.String())
		scanner, end := kafka.Scanner{Client: r.cl, Topic: "t"}, r.ends()[0]
		found, err := scanner.First(t.Context(), 0, end, func(record *kgo.Record) bool { return string(record.Key) == "a" })
		return err == nil && found == end
	})
	r.start()
	return r
}

func TestSinkThatHasMissedTombstonesEndsEqual(t *testing.T) {
	t.Parallel()
	missTombstone(t, true).waitUntilEqual()
}

func TestSinkReportsMissedTombstonesOfATopicThatMayLackRows(t *testing.T) {
	t.Parallel()
	r := missTombstone(t, false)
	r.table["a"] = "1" // no sweep may delete by such a topic
	r.waitUntilEqual()
	r.waitForStatus("c", "records_expired", "Tombstones of topic t")
}

// replayAll sends the first dead letters back in one batch.
func (r *copyRig) replayAll(count int) {
	r.t.Helper()
	var replays []*kgo.Record
	for _, letter := range consume(r.t, r.at, "dlq", count) {
		headers := kafka.RecordHeaders(dlqheaders.Replay(kafka.Headers(letter), "dlq", true))
		replays = append(replays, &kgo.Record{Topic: "connect-c.retry", Key: letter.Key, Value: letter.Value, Headers: headers})
	}
	r.with(func() { r.mended = true })
	r.must(r.cl.ProduceSync(r.t.Context(), replays...).FirstErr())
}

func TestReplayedDeadLetterReplacesNoLaterRecord(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("replaced", "bad", "deleted", "bad", "latest", "bad", "replaced", "good", "deleted", "")
	r.start("errors.tolerance=all", "errors.deadletterqueue.topic.name=dlq")
	r.replayAll(3)
	r.waitUntilEqual()
}

func TestReplayedDeadLetterFailsAfterAPartialRecord(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("whole", "bad", "same field", "bad x=1", "other field", "bad y=1", "whole", "x=2", "same field", "x=2", "other field", "x=2")
	r.table["other field"] = "bad y=1"
	r.start("errors.tolerance=all", "errors.deadletterqueue.topic.name=dlq", "errors.deadletterqueue.context.headers.enable=true")
	r.replayAll(3)
	r.waitUntilEqual()
	if again := consume(t, r.at, "dlq", 4)[3]; string(again.Key) != "whole" || !strings.Contains(fmt.Sprintf("%s", again.Headers), "only some fields") {
		t.Errorf("got the dead letter %s with %s", again.Key, again.Headers)
	}
}

func TestSweepWaitsForARecordThatStopsTheTask(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("a", `"1"`, "b", `"2"`)
	r.start("value.converter=JsonConverter", "value.converter.schemas.enable=false")
	r.table = map[string]string{"a": "1", "b": "2"}
	r.waitUntilEqual()
	r.kill()
	r.table["b"] = "not JSON"
	r.resend(false, func(key, _ string) bool { return key == "a" })
	r.start("value.converter=JsonConverter", "value.converter.schemas.enable=false")
	r.waitForStatus("c", "FAILED")
	if r.with(func() { r.table = maps.Clone(r.rows) }); len(r.table) != 2 {
		t.Errorf("got %v", r.table)
	}
}
