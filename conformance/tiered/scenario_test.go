package tiered

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// script is a named scenario.
type script struct {
	name string
	run  func(*scenario)
}

// scenario is one run of a script on a cluster.
type scenario struct {
	*cluster
	t      *testing.T
	name   string
	client *kgo.Client
	adm    *kadm.Client
	start  time.Time // timestamps are noted relative to it
	topics int       // how many names newName has returned
	steps  int
	notes  map[string]string
}

func newScenario(t *testing.T, c *cluster, name string) *scenario {
	s := &scenario{cluster: c, t: t, name: name, start: time.Now().Truncate(time.Second), notes: map[string]string{}}
	s.client = s.newClient()
	s.adm = kadm.NewClient(s.client)
	return s
}

func (s *scenario) newClient(opts ...kgo.Opt) *kgo.Client {
	return rig.NewClient(s.t, s.Addrs(), append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func (s *scenario) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// note records an observation.
func (s *scenario) note(key string, value any) {
	s.t.Helper()
	key = s.name + ": " + key
	if _, ok := s.notes[key]; ok {
		s.t.Fatalf("%q is noted twice", key)
	}
	s.notes[key] = fmt.Sprint(value)
}

// settle gives the brokers ten of their intervals to do something that they should not do.
func settle() { time.Sleep(2 * time.Second) }

func (s *scenario) newName() string {
	s.topics++
	return fmt.Sprint(strings.ReplaceAll(s.name, " ", "-"), ".", s.topics)
}

// outcome returns the name of an error code.
func outcome(code int16) string {
	if code == 0 {
		return "ok"
	}
	return kerr.TypedErrorForCode(code).Message
}

const (
	// Each batch has one record of this size, so a segment holds three.
	recordBytes = 300_000

	enabled = "remote.storage.enable=true "
	// offloaded keeps only the active segment on disk.
	offloaded = enabled + "local.retention.bytes=1 "
)

// partition is a partition, and what the scenario has written to it.
type partition struct {
	*scenario
	topic  string
	id     [16]byte
	number int32

	written map[int64]*kgo.Record // by offset
	epochs  []int32               // the leader epochs in which records were written
}

// create creates a topic with one partition on the brokers 1 and 2, led by 1, unless replicas are given. Spaces separate the configs.
func (s *scenario) create(configs string, replicas ...int32) *partition {
	s.t.Helper()
	if replicas == nil {
		replicas = []int32{1, 2}
	}
	p := &partition{scenario: s, topic: s.newName(), written: map[int64]*kgo.Record{}}
	if !strings.Contains(configs, "segment.bytes") {
		configs += " segment.bytes=1048576"
	}
	created := s.createTopic(p.topic, configs, replicas, false)
	s.check(kerr.ErrorForCode(created.ErrorCode))
	p.id = created.TopicID
	p.awaitReplicas(replicas...)
	return p
}

// sibling returns another partition of the topic.
func (p *partition) sibling(number int32) *partition {
	return &partition{scenario: p.scenario, topic: p.topic, id: p.id, number: number, written: map[int64]*kgo.Record{}}
}

func (p *partition) set(configs string) {
	p.t.Helper()
	p.check(kerr.ErrorForCode(p.alterIncrementally(topicResource, p.topic, configs)))
}

// produce writes n records, whose timestamps increase from a minute before the scenario's start.
func (p *partition) produce(n int) {
	p.t.Helper()
	p.produceAged(n, time.Minute)
}

func (p *partition) produceAged(n int, age time.Duration) {
	p.t.Helper()
	for range n {
		p.write(p.client, age)
	}
}

func (p *partition) write(client *kgo.Client, age time.Duration) {
	p.t.Helper()
	label := fmt.Sprintf("%s-%d #%d;", p.topic, p.number, len(p.written))
	r := &kgo.Record{
		Topic: p.topic, Partition: p.number, Value: []byte(strings.Repeat(label, recordBytes/len(label)+1)[:recordBytes]),
		Timestamp: p.start.Add(time.Duration(len(p.written))*time.Second - age),
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
	defer cancel()
	p.check(client.ProduceSync(ctx, r).FirstErr())
	p.written[r.Offset] = r
	if epoch := p.describe().LeaderEpoch; !slices.Contains(p.epochs, epoch) {
		p.epochs = append(p.epochs, epoch)
	}
}

func (p *partition) deleteRecords(before int64) {
	p.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(p.topic, p.number, before, -1)
	responses, err := p.adm.DeleteRecords(p.t.Context(), offsets)
	p.check(err)
	r := responses[p.topic][p.number]
	p.note(p.step(fmt.Sprint("DeleteRecords ", before)), fmt.Sprint("low watermark ", r.LowWatermark, ", error ", r.Err != nil))
}

// step numbers a step, so that the sorted transcript is in order.
func (s *scenario) step(name string) string {
	s.steps++
	return fmt.Sprintf("%02d %s", s.steps, name)
}

func (p *partition) deleteTopic() {
	p.t.Helper()
	_, err := p.adm.DeleteTopic(p.t.Context(), p.topic)
	p.check(err)
}

// move reassigns the partition, and makes the first replica its leader.
func (p *partition) move(replicas ...int32) {
	p.t.Helper()
	var request kadm.AlterPartitionAssignmentsReq
	request.Assign(p.topic, p.number, replicas)
	response, err := p.adm.AlterPartitionAssignments(p.t.Context(), request)
	p.check(errors.Join(err, response.Error()))
	p.awaitReplicas(replicas...)
}

// awaitReplicas waits until each broker reports that the replicas are in sync, and that the first one leads.
func (p *partition) awaitReplicas(replicas ...int32) {
	p.t.Helper()
	rig.Eventually(p.t, "replicas of "+p.topic, func(ctx context.Context) error {
		for _, n := range p.Nodes {
			got, err := p.metadata(ctx, p.client.Broker(n.ID))
			switch {
			case err != nil:
				return err
			case !slices.Equal(got.Replicas, replicas) || len(got.ISR) != len(replicas):
				return fmt.Errorf("the replicas are %v and the ISR is %v, want %v", got.Replicas, got.ISR, replicas)
			case got.Leader != replicas[0]:
				_, err = p.adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{p.topic: {p.number: {}}})
				return errors.Join(err, fmt.Errorf("the leader is %d, want %d", got.Leader, replicas[0]))
			}
		}
		_, err := rig.ListOffset(ctx, p.client, p.topic, p.number, latest)
		return err
	})
}

// await waits until ListOffsets returns an offset for one of its special timestamps.
func (p *partition) await(which, want int64) {
	p.t.Helper()
	rig.Eventually(p.t, p.topic, func(ctx context.Context) error {
		got, err := rig.ListOffset(ctx, p.client, p.topic, p.number, which)
		if err == nil && got != want {
			return fmt.Errorf("ListOffsets %d returns %d, want %d", which, got, want)
		}
		return err
	})
}

// awaitOffload waits until the records below an offset are only in the store.
func (p *partition) awaitOffload(end int64) {
	p.t.Helper()
	p.await(latestTiered, end-1)
	p.await(earliestLocal, end)
}

// objects returns the objects of the topic. Weir writes its ID in hex, and Kafka in base64.
func (p *partition) objects(ctx context.Context) ([]string, error) {
	names, err := p.store.list(ctx)
	return slices.DeleteFunc(names, func(name string) bool {
		return !strings.Contains(name, hex.EncodeToString(p.id[:])) && !strings.Contains(name, base64.RawURLEncoding.EncodeToString(p.id[:]))
	}), err
}

// awaitSegments waits until the store has that many segments of the topic. Without segments, it must have no other objects either.
func (p *partition) awaitSegments(want int) {
	p.t.Helper()
	rig.Eventually(p.t, "objects of "+p.topic, func(ctx context.Context) error {
		names, err := p.objects(ctx)
		if got := len(withSuffix(names, ".log")); err == nil && (got != want || want == 0 && len(names) > 0) {
			return fmt.Errorf("want %d segments, got %q", want, names)
		}
		return err
	})
}

func withSuffix(names []string, suffix string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool { return !strings.HasSuffix(name, suffix) })
}

// awaitLocalRecords waits until no replica has more than that many records on disk.
func (p *partition) awaitLocalRecords(limit int64) {
	p.t.Helper()
	rig.Eventually(p.t, "local size of "+p.topic, func(ctx context.Context) error {
		dirs, err := p.adm.DescribeAllLogDirs(ctx, kadm.TopicsSet{p.topic: {p.number: {}}})
		for node, d := range dirs {
			if d.Size()/recordBytes > limit {
				return fmt.Errorf("broker %d has %d bytes", node, d.Size())
			}
		}
		return err
	})
}
