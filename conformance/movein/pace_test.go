package movein

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

var pace = flag.Int64("pace", 0, "the records in the backlog of the comparison with MirrorMaker 2; 0 skips it")

const (
	pacePartitions = 12
	liveRate       = 10_000 // records per second
	liveRecords    = 20 * liveRate
)

// TestPace copies one topic of Apache Kafka with weir mirror and with MirrorMaker 2, each to a Weir broker of its own.
func TestPace(t *testing.T) {
	if *pace == 0 {
		t.Skip("-pace is not set")
	}
	from := startKafka(t)
	createTopics(t, from, pacePartitions, "events")
	fill(t, from, "events", pacePartitions, *pace)
	var ours, theirs float64
	t.Run("weir", func(t *testing.T) { ours = catchUp(t, startMirror(t, from, "events"), 0) })
	t.Run("mirrormaker", func(t *testing.T) {
		c := startMirrorMaker(t, from, "events")
		theirs = catchUp(t, c, *pace/2) // by then it has started, and compiled its hot code
		measureLag(t, c)
	})
	if ours > 0 && theirs > 0 { // -run may leave out either
		if t.Logf("%.1f times the records per CPU second of MirrorMaker", ours/theirs); ours < 4*theirs {
			t.Error("want at least 4 times")
		}
	}
	t.Run("lag", func(t *testing.T) {
		createTopics(t, from, pacePartitions, "live")
		fill(t, from, "live", pacePartitions, 1000*pacePartitions)
		c := startMirror(t, from, "live")
		if catchUp(t, c, 0); measureLag(t, c) >= 100*time.Millisecond {
			t.Error("want a p99 under 100 ms")
		}
	})
	t.Run("weir with ten times the records", func(t *testing.T) {
		fill(t, from, "events", pacePartitions, 9**pace)
		catchUp(t, startMirror(t, from, "events"), 0)
	})
	t.Run("weir with 1000 partitions", func(t *testing.T) {
		createTopics(t, from, 1000, "wide")
		fill(t, from, "wide", 1000, 3**pace)
		c := startMirror(t, from, "wide")
		if catchUp(t, c, 0); peakMemory(t, c.pid) >= 256e6 {
			t.Error("want under 256 MB")
		}
	})
}

// copier is a process that copies a topic.
type copier struct {
	from, to *rig.Cluster
	topic    string
	pid      int
}

func startMirror(t *testing.T, from *rig.Cluster, topic string) copier {
	to := rig.StartWeir(t)
	create := exec.CommandContext(t.Context(), rig.Binary(), "mirror", "create", "main", "--source", from.Addr(), "--topics", topic, "-b", to.Addr())
	if output, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return copier{from, to, topic, start(t, rig.Binary(), "mirror", "run", "--listen", rig.FreeAddr(t), "-b", to.Addr()).cmd.Process.Pid}
}

// startMirrorMaker keeps the defaults, except those that one broker and the comparison need.
func startMirrorMaker(t *testing.T, from *rig.Cluster, topic string) copier {
	to := rig.StartWeir(t)
	lines := []string{
		"clusters=a,b", "a.bootstrap.servers=" + from.Addr(), "b.bootstrap.servers=" + to.Addr(), "a->b.enabled=true", "a->b.topics=" + topic,
		"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy", "a.consumer.isolation.level=read_committed",
		"offset-syncs.topic.location=target", "emit.heartbeats.enabled=false", "sync.topic.acls.enabled=false",
	}
	for _, prefix := range []string{"", "checkpoints.topic.", "offset-syncs.topic.", "offset.storage.", "status.storage.", "config.storage."} {
		lines = append(lines, prefix+"replication.factor=1")
	}
	p := start(t, "java", "-Xmx1g", "-cp", os.ExpandEnv("$KAFKA_LIBS/*:$KAFKA_LIBS/mirror/*"), "org.apache.kafka.connect.mirror.MirrorMaker",
		rig.WriteFile(t, "mm2.properties", []byte(strings.Join(lines, "\n"))), "--clusters", "b")
	return copier{from, to, topic, p.cmd.Process.Pid}
}

// newProducer batches as Java's producer does by default. The size of a batch matters, because the mirror does not decode records.
func newProducer(t *testing.T, c *rig.Cluster) *kgo.Client {
	return c.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(16384), kgo.ProducerLinger(5*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(200_000))
}

// newRecord returns a record with its number as the key, and 100 bytes as the value.
func newRecord(topic string, partition int32, n int64) *kgo.Record {
	data := binary.BigEndian.AppendUint64(make([]byte, 0, 112), uint64(n))
	for len(data) < cap(data) {
		data = binary.BigEndian.AppendUint64(data, rand.Uint64())
	}
	return &kgo.Record{Topic: topic, Partition: partition, Key: data[:8], Value: data[8:108]}
}

func fill(t *testing.T, c *rig.Cluster, topic string, partitions, records int64) {
	t.Helper()
	producer := newProducer(t, c)
	defer producer.Close()
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	for n := range records { // in runs, so that batches are full however many partitions there are
		producer.Produce(ctx, newRecord(topic, int32(n/1000%partitions), n), func(_ *kgo.Record, err error) {
			if err != nil {
				fail(err)
			}
		})
	}
	_ = producer.Flush(ctx) // its error is that of ctx
	check(t, context.Cause(ctx))
}

// catchUp waits until the backlog is copied, and returns the records per CPU second after a warm-up. Without one, the start of
// the process counts too.
func catchUp(t *testing.T, c copier, warmUp int64) float64 {
	t.Helper()
	source, target := c.from.Client(t), c.to.Client(t, kgo.MetadataMinAge(50*time.Millisecond))
	defer source.Close()
	defer target.Close()
	total, began := endOffsets(t, source, c.topic), time.Now()
	reach := func(n int64) (copied int64, cpu time.Duration) {
		for ; copied < n; copied, cpu = endOffsets(t, target, c.topic), rig.CPUTime(t, c.pid) {
			if time.Sleep(100 * time.Millisecond); time.Since(began) > 10*time.Minute {
				t.Fatalf("only %d of %d records were copied", copied, total)
			}
		}
		return copied, cpu
	}
	skipped, before := reach(warmUp)
	_, after := reach(total)
	rate := float64(total-skipped) / (after - before).Seconds()
	t.Logf("%.0f records per CPU second: %d in %s, after %d in %s; %s in all; peak memory %d MB; load %s", rate, total-skipped, after-before,
		skipped, before, time.Since(began).Round(time.Millisecond), peakMemory(t, c.pid)/1e6, load(t))
	return rate
}

// peakMemory returns the most resident bytes that a process has had.
func peakMemory(t *testing.T, pid int) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	check(t, err)
	kib, err := strconv.ParseInt(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindStringSubmatch(string(status))[1], 10, 64)
	check(t, err)
	return kib << 10
}

// watch consumes the live records of a topic. The result waits for them, and returns when each arrived.
func watch(ctx context.Context, t *testing.T, c *rig.Cluster, topic string) func() []time.Time {
	t.Helper()
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.Addr()), kgo.ConsumeTopics(topic),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd().Relative(-1)), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(t, err)
	t.Cleanup(consumer.Close)
	for n := 0; n < pacePartitions; { // the last record of each partition shows that the consumer is ready
		n += consumer.PollFetches(ctx).NumRecords()
		check(t, ctx.Err())
	}
	seen, done := make([]time.Time, liveRecords), make(chan struct{})
	go func() {
		defer close(done)
		for n := 0; n < liveRecords && ctx.Err() == nil; {
			for _, r := range consumer.PollFetches(ctx).Records() {
				seen[binary.BigEndian.Uint64(r.Key)] = time.Now()
				n++
			}
		}
	}()
	return func() []time.Time {
		<-done
		check(t, ctx.Err()) // also if a record was not written
		return seen
	}
}

// measureLag returns the p99 of the time from the source's acknowledgment of a record until a consumer of the target has it.
// A consumer of the source shows how much of that is due to the machine.
func measureLag(t *testing.T, c copier) time.Duration {
	t.Helper()
	syscall.Sync() // or the target's fsyncs would wait for the backlog that Kafka has left in the page cache
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	source, target := watch(ctx, t, c.from, c.topic), watch(ctx, t, c.to, c.topic)
	acked, producer, cpu, began := make([]time.Time, liveRecords), newProducer(t, c.from), rig.CPUTime(t, c.pid), time.Now()
	defer producer.Close()
	for n := range int64(liveRecords) {
		time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / liveRate)))
		producer.Produce(ctx, newRecord(c.topic, int32(n%pacePartitions), n), func(*kgo.Record, error) { acked[n] = time.Now() })
	}
	check(t, producer.Flush(ctx))
	t.Logf("%d records/s take %.0f %% of a core; load %s", liveRate, 100*(rig.CPUTime(t, c.pid)-cpu).Seconds()/time.Since(began).Seconds(), load(t))
	report := func(name string, seen []time.Time) time.Duration {
		lags := make([]time.Duration, liveRecords)
		for n := range lags {
			lags[n] = seen[n].Sub(acked[n])
		}
		var worst []int64
		for second := range slices.Chunk(lags, liveRate) {
			worst = append(worst, slices.Max(second).Milliseconds())
		}
		slices.Sort(lags)
		p99 := lags[liveRecords*99/100]
		t.Logf("lag on the %s: p50 %s, p99 %s, and the most ms in each second %v", name, lags[liveRecords/2], p99, worst)
		return p99
	}
	report("source", source())
	return report("target", target())
}

// load returns the machine's load average over the last minute.
func load(t *testing.T) string {
	text, err := os.ReadFile("/proc/loadavg")
	check(t, err)
	return strings.Fields(string(text))[0]
}
