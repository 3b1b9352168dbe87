package task

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// aheadTest runs a sink over the records a to e, one in each batch. The first batch sets the pace, so c is the first
// record that is decoded ahead. It is the sink's plugin and its value converter.
type aheadTest struct {
	plugin.Converter
	*Sink
	fake *kfake.Cluster
	cl   *kgo.Client
	stop context.CancelFunc

	onDecode, onWrite func(value string) error
	decoded, written  string
}

func newAheadTest(t *testing.T) *aheadTest {
	t.Helper()
	a := &aheadTest{fake: newDLQCluster(t), onDecode: func(string) error { return nil }, onWrite: func(string) error { return nil }}
	cluster := kafka.Cluster{Brokers: a.fake.ListenAddrs()}
	var err error
	if a.cl, err = cluster.Client(t.Context(), kgo.DefaultProduceTopic("in")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.cl.Close)
	var records []*kgo.Record
	for value := range strings.SplitSeq("abcde", "") {
		records = append(records, kgo.StringRecord(value))
	}
	if err := a.cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	const converter = "org.apache.kafka.connect.storage.StringConverter"
	converters, err := catalog.New(nil).Converters(map[string]string{"key.converter": converter, "value.converter": converter}, nil)
	if err != nil {
		t.Fatal(err)
	}
	a.Converter, converters.Value = converters.Value, a
	a.Sink = &Sink{
		Pipeline: Pipeline{Converters: converters},
		Policy:   Policy{MaxFailurePercent: 100, Counts: &Counts{}, Logger: slog.New(slog.DiscardHandler)},
		Group:    "sink", Topics: []string{"in"}, MaxPollRecords: 1, ID: "sink", Timeout: time.Minute, Cluster: cluster, blockLimit: time.Hour,
		Open: func(context.Context) (plugin.Sink, error) { return a, nil },
	}
	return a
}

func (a *aheadTest) Decode(name string, data []byte) (plugin.Value, error) {
	a.decoded += string(data)
	if err := a.onDecode(string(data)); err != nil {
		return plugin.Value{}, err
	}
	return a.Converter.Decode(name, data)
}

func (a *aheadTest) Write(_ context.Context, records []*plugin.Record) error {
	value := records[0].Value.Data.(string)
	if err := a.onWrite(value); err != nil {
		return err
	}
	if a.written += value; value == "e" {
		a.stop()
	}
	return nil
}

func (*aheadTest) Close() error { return nil }

// run runs the task until it fails or has written e, and checks what it has decoded, written and committed.
func (a *aheadTest) run(t *testing.T, decoded, written string, committed int64) error {
	t.Helper()
	var ctx context.Context
	ctx, a.stop = context.WithTimeout(t.Context(), 30*time.Second)
	defer a.stop()
	result := a.Run(ctx, func() {})
	offsets, err := kadm.NewClient(a.cl).FetchOffsets(t.Context(), "sink")
	if got := offsets["in"][0].At; err != nil || a.decoded != decoded || a.written != written || got != committed {
		t.Errorf("decoded %q, wrote %q, committed %d (%v); want %q, %q, %d", a.decoded, a.written, got, err, decoded, written, committed)
	}
	return result
}

// overlap makes the write of b and the decoding of c wait for each other, and then end with write and decode.
func (a *aheadTest) overlap(t *testing.T, write, decode func() error) {
	t.Helper()
	meet := make(chan struct{})
	a.onDecode = func(value string) error {
		if value != "c" {
			return nil
		}
		select {
		case <-meet:
		case <-time.After(10 * time.Second):
			t.Error("c is not decoded while b is written")
		}
		return decode()
	}
	a.onWrite = func(value string) error {
		if value != "b" {
			return nil
		}
		select {
		case meet <- struct{}{}:
		case <-time.After(10 * time.Second):
		}
		return write()
	}
}

func (a *aheadTest) expectDeadLetters(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	table, err := kafka.OpenTable(t.Context(), a.Cluster, "dlq", func(r *kgo.Record) { got = append(got, string(r.Value)) })
	if err != nil {
		t.Fatal(err)
	}
	if table.Close(); !slices.Equal(got, want) {
		t.Errorf("dead letters %q, want %q", got, want)
	}
}

func TestSinkDecodesAhead(t *testing.T) {
	succeed := func() error { return nil }
	fail := func() error { return errors.New("broken") }
	for name, c := range map[string]struct {
		write, decode    func() error
		stop, tolerate   bool
		decoded, written string
		committed, bad   int64
		err              string
	}{
		"in order":     {write: succeed, decode: succeed, decoded: "abcde", written: "abcde", committed: 5},
		"write fails":  {write: fail, decode: succeed, decoded: "abc", written: "a", committed: 1, err: "broken"},
		"both fail":    {write: fail, decode: fail, tolerate: true, decoded: "abc", written: "a", committed: 1, err: "broken"},
		"stop":         {write: succeed, decode: fail, stop: true, decoded: "abc", written: "ab", committed: 2},
		"decode fails": {write: succeed, decode: fail, decoded: "abc", written: "ab", committed: 2, bad: 1, err: "in-0 at offset 2 failed"},
		"dead letter":  {write: succeed, decode: fail, tolerate: true, decoded: "abcde", written: "abde", committed: 5, bad: 1},
		"panic":        {write: succeed, decode: func() error { panic("bug") }, decoded: "abc", written: "ab", committed: 2, err: "panic: bug"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAheadTest(t)
			if c.tolerate {
				a.Tolerate, a.DLQTopic = true, "dlq"
			}
			a.overlap(t, func() error {
				if c.stop {
					a.stop()
				}
				return c.write()
			}, c.decode)
			err := a.run(t, c.decoded, c.written, c.committed)
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("the task ended with %v, want %q", err, c.err)
			}
			if got := a.Counts.Failed.Load(); got != c.bad {
				t.Errorf("%d records failed, want %d", got, c.bad)
			}
			if c.tolerate && c.bad > 0 {
				a.expectDeadLetters(t, "c")
			}
		})
	}
}

// An aborted commit also discards the batch that was decoded ahead, which must not overtake the one that is redelivered.
func TestSinkRewindsTheBatchAhead(t *testing.T) {
	t.Parallel()
	a := newAheadTest(t)
	a.Tolerate, a.DLQTopic = true, "dlq"
	a.onWrite = func(value string) error {
		if value == "b" {
			return plugin.BadRecord(0, errors.New("rejected"))
		}
		return nil
	}
	a.fake.ControlKey(int16(kmsg.TxnOffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
		resp.Topics = []kmsg.TxnOffsetCommitResponseTopic{
			{Topic: "in", Partitions: []kmsg.TxnOffsetCommitResponseTopicPartition{{ErrorCode: kerr.IllegalGeneration.Code}}},
		}
		return resp, nil, true
	})
	if err := a.run(t, "abcbcde", "acde", 5); err != nil {
		t.Error(err)
	}
	a.expectDeadLetters(t, "b")
}

// A poll ahead must not wait for a rebalance, which in turn waits for the task.
func TestSinkDecodesAheadWhileARebalanceWaits(t *testing.T) {
	t.Parallel()
	a := newAheadTest(t)
	blocked := make(chan struct{}, 100)
	a.Options = []kgo.Opt{kgo.OnPartitionsCallbackBlocked(func(context.Context, *kgo.Client) { blocked <- struct{}{} })}
	a.onWrite = func(value string) error {
		if value != "b" {
			return nil
		}
		a.Sink.cl.ForceRebalance()
		select {
		case <-blocked:
			return nil
		case <-time.After(10 * time.Second):
			return errors.New("no rebalance waits")
		}
	}
	if err := a.run(t, "abcde", "abcde", 5); err != nil {
		t.Error(err)
	}
}

func TestPace(t *testing.T) {
	for _, c := range []struct {
		blocked, took time.Duration
		records       int // after a batch of 10
		want          bool
	}{
		{0, 0, 10, false}, // the first batch
		{0, maxBlock / 10, 10, true},
		{maxBlock / 2, maxBlock / 10, 10, true},
		{maxBlock * 9 / 10, maxBlock / 10, 10, false},
		{0, maxBlock / 2, 10, false},
		{0, maxBlock / 2, 1, false},
		{0, maxBlock / 10, 40, true},
		{0, maxBlock / 10, 50, false}, // a burst
	} {
		p := pace{limit: maxBlock, took: c.took, records: 10}
		if got := p.allowsAhead(p.blocked.Add(c.blocked), c.records); got != c.want {
			t.Errorf("%d records, blocked for %v after a batch of %v: %v, want %v", c.records, c.blocked, c.took, got, c.want)
		}
	}
}

func TestTransactionMarkerIsNotCountedAsRead(t *testing.T) {
	t.Parallel()
	marker := &kgo.Record{Attrs: kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true, Control: true})}
	b := &sinkBatch{items: []item{{from: marker}}}
	if new(Sink).decodeUntilFailure(t.Context(), b); b.decoded != 1 || b.read != 0 {
		t.Errorf("%d items are decoded, and %d read", b.decoded, b.read)
	}
}
