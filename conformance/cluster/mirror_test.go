package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// TestMoveBackWithMirrorMaker follows "Go back to Kafka" in docs/recipes/kafka.md.
func TestMoveBackWithMirrorMaker(t *testing.T) {
	to := newOperator(t, rig.StartKafkaCluster(t, 3, nil))
	from := newOperator(t, rig.StartWeirCluster(t, 3, nil))
	configs := map[string]*string{"cleanup.policy": new("compact"), "retention.ms": new("123456789"), "max.message.bytes": new("2000000")}
	_, err := from.adm.CreateTopic(t.Context(), partitions, 1, configs, "orders")
	from.check(err)
	want := from.writeOrders(0)
	from.commitAfter(want)
	startMirrorMaker(from, to)
	to.expectOrders(want)

	want = append(want, from.writeOrders(1)...)
	from.commitAfter(want)
	to.expectOrders(want)
	to.await(func(ctx context.Context) error {
		offsets, err := to.adm.FetchOffsets(ctx, group)
		for p := range int32(partitions) {
			if got, _ := offsets.Lookup("orders", p); got.At != int64(len(want)/partitions) {
				err = errors.Join(err, fmt.Errorf("the group is at %d in partition %d, want %d", got.At, p, len(want)/partitions))
			}
		}
		return err
	})
	t.Log(to.output("group", "describe", group))
	described, err := to.adm.DescribeTopicConfigs(t.Context(), "orders")
	to.check(err)
	for key, value := range configs {
		if !slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == key && c.MaybeValue() == *value }) {
			t.Errorf("%s=%s was not copied", key, *value)
		}
	}
	if topics, err := from.adm.ListTopics(t.Context()); err != nil || len(topics) != 1 {
		t.Errorf("Weir has the topics %v: %v", topics.Names(), err)
	}
}

// startMirrorMaker runs the manual's configuration with the addresses of two clusters.
func startMirrorMaker(from, to *operator) {
	t := to.t
	page, err := os.ReadFile("../../docs/recipes/kafka.md")
	to.check(err)
	addresses := strings.NewReplacer("weir1:9092", from.c.Nodes[0].Addr, "kafka1:9092", to.c.Nodes[0].Addr)
	text := addresses.Replace(regexp.MustCompile("clusters=weir,kafka[^`]*").FindString(string(page)))
	file := filepath.Join(t.TempDir(), "mm2.properties")
	to.check(os.WriteFile(file, []byte(text), 0o600))
	cmd := exec.CommandContext(t.Context(), "java", "-Xmx512m", "-Dlog4j2.level=WARN", "-cp", os.ExpandEnv("$KAFKA_LIBS/*:$KAFKA_LIBS/mirror/*"),
		"org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "kafka")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	to.check(cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the error only reports the signal
}

// writeOrders writes three transactions, of which it aborts the second, and returns the committed records.
func (o *operator) writeOrders(round int) (committed []*kgo.Record) {
	o.t.Helper()
	producer := o.c.Client(kgo.TransactionalID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()
	for txn, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		var records []*kgo.Record
		for i := range int32(100 * partitions) {
			text := fmt.Append(nil, round, txn, i)
			records = append(records, &kgo.Record{
				Topic: "orders", Partition: i % partitions, Key: text, Value: text, Headers: []kgo.RecordHeader{{Key: "h", Value: text}},
			})
		}
		o.check(producer.BeginTransaction())
		o.check(producer.ProduceSync(o.t.Context(), records...).FirstErr())
		o.check(producer.EndTransaction(o.t.Context(), end))
		if end == kgo.TryCommit {
			committed = append(committed, records...)
		}
	}
	return committed
}

// commitAfter commits the offsets of a group that has read the records.
func (o *operator) commitAfter(records []*kgo.Record) {
	o.t.Helper()
	var offsets kadm.Offsets
	for _, r := range records {
		offsets.AddOffset(r.Topic, r.Partition, r.Offset+1, -1)
	}
	o.await(func(ctx context.Context) error { return o.adm.CommitAllOffsets(ctx, group, offsets) })
}

// expectOrders reads the topic, including uncommitted records, and compares each partition in order.
func (o *operator) expectOrders(want []*kgo.Record) {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.t.Context(), 5*time.Minute)
	defer cancel()
	consumer := o.c.Client(kgo.ConsumeTopics("orders"), kgo.MetadataMaxAge(5*time.Second))
	defer consumer.Close()
	var got []*kgo.Record
	for len(got) < len(want) && ctx.Err() == nil {
		got = append(got, consumer.PollFetches(ctx).Records()...)
	}
	describe := func(records []*kgo.Record) (all [partitions]string) {
		for _, r := range records {
			all[r.Partition] += fmt.Sprintf("%s %s %s %d\n", r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli())
		}
		return all
	}
	if describe(got) != describe(want) {
		o.t.Fatalf("the %d records in Kafka differ from the %d in Weir", len(got), len(want))
	}
}
