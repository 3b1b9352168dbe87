package tiered

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/conformance/rig"
)

// scenarios run at the same time. The comments name their counterparts among the tests of Kafka's storage module.
var scenarios = []script{
	{"create", keysAtCreation},
	{"describe", keysDescribed},
	{"offload", offload},                   // OffloadAndConsumeFromLeaderTest
	{"transactions", transactions},         // OffloadAndTxnConsumeFromLeaderTest, TransactionsWithTieredStoreTest
	{"epochs", epochs},                     // ListOffsetsTest
	{"delete records", deleteRecords},      // DeleteSegmentsDueToLogStartOffsetBreachTest
	{"delete topic", deleteTopic},          // DeleteTopicTest
	{"retention by size", retentionBySize}, // DeleteSegmentsTest
	{"retention by time", retentionByTime}, // DeleteSegmentsTest
	{"roll", rollActiveSegment},            // RollAndOffloadActiveSegmentTest
	{"enable", enableLater},                // EnableRemoteLogOnTopicTest
	{"disable", disable},                   // DisableRemoteLogOnTopicTest
	{"add partitions", addPartitions},      // PartitionsExpandTest
	{"reassign", reassign},                 // ReassignReplicaMoveAndExpandTest, ReassignReplicaShrinkTest
}

// exclusiveScenarios run one after another, and only at full size.
var exclusiveScenarios = []script{
	{"alter", keysAltered},
	{"copy lag", copyLag},
	{"empty policy", emptyPolicy},
	{"large segments", largeSegments},
	{"share group", shareGroup},
	{"no store", noStore},
	{"broker defaults", brokerDefaults},
	{"restart", restart},            // FetchFromLeaderWithCorruptedCheckpointTest
	{"empty broker", emptiedBroker}, // OffloadAndConsumeFromLeaderTest
}

func offload(s *scenario) {
	p := s.create(enabled)
	p.observe("empty")
	p.produce(2)
	p.observe("nothing uploaded")
	p.produce(8)
	p.await(latestTiered, 8)
	p.observe("uploaded and still local")
	p.set("local.retention.bytes=1")
	p.awaitOffload(9)
	p.awaitSegments(3)
	p.awaitLocalRecords(1)
	p.observe("offloaded")
	s.note(s.step("Fetch from the follower"), p.fetchEachFrom(2, 0, 8, uncommitted))
	consume(p)
}

// transactions has an abort whose marker is two segments after its first record, and one whose marker is still local.
func transactions(s *scenario) {
	p := s.create(offloaded)
	a, b := s.newClient(kgo.TransactionalID(p.topic+"-a")), s.newClient(kgo.TransactionalID(p.topic+"-b"))
	begin := func(client *kgo.Client) {
		s.check(client.BeginTransaction())
		p.write(client, time.Minute)
	}
	end := func(client *kgo.Client, commit kgo.TransactionEndTry, marker int64) {
		s.check(client.EndTransaction(s.t.Context(), commit))
		p.await(latest, marker+1)
	}
	p.produce(4)
	begin(a)
	begin(b)
	p.produce(4)
	p.awaitOffload(3)
	settle()
	p.observe("open")
	for which := int64(latest); which >= earliestPending; which-- {
		s.note(fmt.Sprint("01 open: read_committed ListOffsets ", which), p.listOffset(which, committed).Offset)
	}
	p.write(a, time.Minute)
	end(b, kgo.TryCommit, 11)
	end(a, kgo.TryAbort, 12)
	begin(a)
	end(a, kgo.TryCommit, 14)
	p.produce(2)
	begin(b)
	p.produce(1)
	end(b, kgo.TryAbort, 19)
	p.awaitOffload(18)
	s.note(s.step("ended: Fetch read_committed"), p.fetchEach(0, 20, committed))
	p.move(3)
	step := s.step("moved") + ": "
	s.note(step+"Fetch read_committed", p.fetchEach(0, 16, committed))
	s.note(step+"aborted record with a local marker", p.describeBatch(p.fetch(3, 17, committed), 17, committed))
}

// epochs has leader changes within and between segments, and the highest timestamp in the store.
func epochs(s *scenario) {
	p := s.create(offloaded)
	p.produceAged(2, time.Hour)
	p.move(2, 1)
	p.produceAged(1, time.Second)
	p.produceAged(3, time.Hour)
	p.move(1, 2)
	p.produceAged(4, time.Hour)
	p.awaitOffload(9)
	p.observe("offloaded")
	p.deleteRecords(4)
	p.observe("first epoch deleted")
}

func deleteRecords(s *scenario) {
	p := s.create(offloaded)
	p.produce(11)
	p.awaitOffload(9)
	p.deleteRecords(4)
	p.awaitSegments(2)
	p.observe("within the remote log")
	p.deleteRecords(2)
	p.deleteRecords(12)
	p.deleteRecords(10)
	p.awaitSegments(0)
	p.observe("within the local log")
	p.produce(2)
	p.awaitOffload(12)
	p.observe("uploaded again")
}

func deleteTopic(s *scenario) {
	p := s.create(offloaded)
	p.produce(7)
	p.awaitOffload(6)
	p.awaitSegments(2)
	p.deleteTopic()
	p.awaitSegments(0)

	s.topics-- // the same name again
	s.client = s.newClient()
	p = s.create(offloaded)
	p.produce(4)
	p.awaitOffload(3)
	p.observe("created again")
}

func retentionBySize(s *scenario) {
	p := s.create(offloaded)
	p.produce(10)
	p.awaitOffload(9)
	p.set("retention.bytes=2000000")
	p.await(earliest, 3)
	p.awaitSegments(2)
	settle()
	p.observe("one segment expired")
	p.set("retention.bytes=1")
	p.await(earliest, 9)
	p.awaitSegments(0)
	p.observe("all remote segments expired")
}

func retentionByTime(s *scenario) {
	p := s.create(offloaded)
	p.produceAged(4, 3*time.Hour)
	p.produceAged(5, time.Hour)
	p.produce(1)
	p.awaitOffload(9)
	p.set("retention.ms=7200000")
	p.await(earliest, 3)
	p.awaitSegments(2)
	settle()
	p.observe("one segment expired")
	p.set("retention.ms=1800000")
	p.await(earliest, 9)
	p.awaitSegments(0)
	p.observe("all remote segments expired")
	p.set("retention.ms=1")
	p.await(earliest, 10)
	p.awaitSegments(0)
	p.awaitLocalRecords(0)
	p.observe("everything expired")
}

func rollActiveSegment(s *scenario) {
	p := s.create(enabled)
	p.produce(5)
	p.set("local.retention.ms=1")
	p.awaitOffload(5)
	p.awaitLocalRecords(0)
	p.observe("nothing is local")
	consume(p)
}

func enableLater(s *scenario) {
	p := s.create("local.retention.bytes=1")
	p.produce(8)
	p.deleteRecords(1)
	settle()
	p.awaitSegments(0)
	p.observe("before")
	p.set(enabled)
	p.awaitOffload(6)
	p.observe("after")
}

func disable(s *scenario) {
	p := s.create(offloaded)
	p.produce(7)
	p.awaitOffload(6)
	p.set(readOnly + "local.retention.bytes=-2")
	settle()
	p.produce(3)
	settle()
	p.observe("read-only")
	p.set("retention.bytes=2000000")
	p.await(earliest, 3)
	p.awaitSegments(1)
	p.observe("read-only, one segment expired")
	p.set(disabled + deleteOnDisable)
	p.await(earliest, 6)
	p.awaitSegments(0)
	p.observe("disabled")
	p.set(offloaded + "remote.log.copy.disable=false")
	p.awaitOffload(9)
	p.observe("enabled again")
}

func addPartitions(s *scenario) {
	all := []*partition{s.create(offloaded)}
	all[0].produce(4)
	all[0].awaitOffload(3)
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.Topics = []kmsg.CreatePartitionsRequestTopic{{
		Topic: all[0].topic, Count: 3, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1, 3}}, {Replicas: []int32{1, 3}}},
	}}
	response, err := request.RequestWith(s.t.Context(), s.client)
	s.check(err)
	s.check(kerr.ErrorForCode(response.Topics[0].ErrorCode))
	s.client = s.newClient() // the old one would not look for new partitions for minutes
	for number := int32(1); number < 3; number++ {
		p := all[0].sibling(number)
		p.awaitReplicas(1, 3)
		p.produce(4)
		p.awaitOffload(3)
		all = append(all, p)
	}
	all[2].observe("new partition")
	consume(all...) // each fetch has three partitions with remote records
}

func reassign(s *scenario) {
	p := s.create(offloaded, 1)
	p.produce(7)
	p.awaitOffload(6)
	for i, replicas := range [][]int32{{2}, {3, 2, 1}, {1}} {
		p.move(replicas...)
		p.awaitLocalRecords(1)
		p.produce(3)
		p.awaitOffload(int64(9 + 3*i))
		p.observe(fmt.Sprint("moved to ", replicas))
	}
	p.awaitSegments(5)
}

func copyLag(s *scenario) {
	cases := []struct {
		configs string
		tiered  int64
	}{
		{"remote.copy.lag.ms=600000", 5},
		{"remote.copy.lag.bytes=1500000", 8},
		{"remote.copy.lag.ms=600000 remote.copy.lag.bytes=0", 8},
		{"remote.copy.lag.ms=-1 remote.copy.lag.bytes=1500000", 2},
		{"remote.copy.lag.ms=-1", -1},
		{"remote.copy.lag.ms=-1 retention.ms=-1", -1},
		{"remote.copy.lag.ms=-1 local.retention.ms=600000", 5},
		{"remote.copy.lag.ms=-1 local.retention.bytes=1500000", 2},
	}
	var all []*partition
	for _, c := range cases {
		p := s.create("")
		p.produceAged(6, time.Hour)
		p.produce(4)
		p.set(enabled + c.configs) // only now, because local retention would roll an active segment that has only aged records
		p.await(latestTiered, c.tiered)
		all = append(all, p)
	}
	settle()
	for i, p := range all {
		p.noteOffsets("[" + cases[i].configs + "]: ")
	}
}

func emptyPolicy(s *scenario) {
	p := s.create(offloaded + "cleanup.policy=")
	p.produce(7)
	p.awaitOffload(6)
	p.observe("offloaded")
	p.set("retention.bytes=1")
	settle()
	settle()
	s.note(s.step("log start with retention.bytes=1"), p.listOffset(earliest, uncommitted).Offset)
}

// largeSegments has segments that Weir stores as several objects.
func largeSegments(s *scenario) {
	p := s.create(offloaded + "segment.bytes=20000000")
	p.produce(70)
	p.awaitOffload(66)
	p.observe("offloaded")
	consume(p)
	p.deleteTopic()
	p.awaitSegments(0)
}

func shareGroup(s *scenario) {
	p := s.create(offloaded)
	// First, because a leader that has not yet learned of this would start the group at the end.
	s.check(kerr.ErrorForCode(s.alterIncrementally(kmsg.ConfigResourceTypeGroupConfig, p.topic,
		"share.auto.offset.reset=earliest share.isolation.level=read_committed")))
	p.produce(2)
	producer := s.newClient(kgo.TransactionalID(p.topic))
	s.check(producer.BeginTransaction())
	p.write(producer, time.Minute)
	s.check(producer.EndTransaction(s.t.Context(), kgo.TryAbort))
	p.await(latest, 4)
	p.produce(7)
	p.awaitOffload(10)
	consumer := s.newClient(kgo.ConsumeTopics(p.topic), kgo.ShareGroup(p.topic))
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	var offsets []int64
	for !slices.Contains(offsets, 10) {
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			p.checkRecord(r)
			offsets = append(offsets, r.Offset)
		}
		s.check(ctx.Err())
	}
	s.note("delivered", offsets)
}

func noStore(outer *scenario) {
	s := newScenario(outer.t, &cluster{MultiBroker: outer.startPlain(outer.t, 1, configure())}, outer.name)
	s.notes = outer.notes
	for _, configs := range []string{enabled, disabled, readOnly, deleteOnDisable, "retention.ms=1 local.retention.ms=2 remote.copy.lag.ms=3"} {
		key := "[" + strings.TrimSpace(configs) + "]: "
		s.note(key+"CreateTopics", outcome(s.createTopic(s.newName(), configs, []int32{1}, true).ErrorCode))
		s.note(key+"IncrementalAlterConfigs", outcome(s.alterIncrementally(topicResource, s.create("", 1).topic, configs)))
	}
	p := s.create("local.retention.bytes=1", 1)
	p.produce(4)
	settle()
	p.observe("local topic")
}

// restart kills the only replica, and deletes the checkpoints of its log directory.
func restart(s *scenario) {
	p := s.create(offloaded, 1)
	p.produce(10)
	p.awaitOffload(9)
	p.deleteRecords(3)
	p.awaitSegments(2)
	n := s.Nodes[0]
	n.Stop(syscall.SIGKILL)
	s.check(removeCheckpoints(n))
	s.restart(n)
	p.awaitReplicas(1)
	p.produce(3)
	p.awaitOffload(12)
	p.observe("restarted")
}

func emptiedBroker(s *scenario) {
	s.deleteUnreplicatedTopics()
	p := s.create(offloaded)
	p.produce(7)
	p.awaitOffload(6)
	n := s.Nodes[0]
	n.Stop(syscall.SIGTERM)
	p.produce(3)
	p.awaitOffload(9)
	n.Erase(s.t)
	s.restart(n)
	p.awaitReplicas(1, 2)
	p.awaitLocalRecords(1)
	p.produce(3)
	p.awaitOffload(12)
	p.observe("leader again")
	consume(p)
}

// deleteUnreplicatedTopics deletes those of earlier scenarios. Kafka may leave them offline once their only replica is erased.
func (s *scenario) deleteUnreplicatedTopics() {
	s.t.Helper()
	topics, err := s.adm.ListTopics(s.t.Context())
	s.check(err)
	for name, topic := range topics {
		if topic.Partitions.NumReplicas() == 1 && !strings.HasPrefix(name, "__") {
			_, err := s.adm.DeleteTopic(s.t.Context(), name)
			s.check(err)
		}
	}
}

func (s *scenario) restart(n *rig.Node) {
	s.t.Helper()
	n.Start(s.t)
	s.check(n.AwaitInSync(s.t.Context(), s.client, len(s.Nodes)))
}

func removeCheckpoints(n *rig.Node) error {
	files, err := filepath.Glob(filepath.Join(n.Dir, "data", "*-checkpoint"))
	for _, file := range files {
		err = errors.Join(err, os.Remove(file))
	}
	return err
}
