package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// truncation is a source that loses records which three targets have copied, and then grows past its old end. The runner
// of the first target runs throughout, and may see the short log. The second is suspended and the third is down, so they see
// only a log that is long enough: one with what it has in memory, the other with what is stored.
type truncation struct {
	t       *testing.T
	source  *site
	targets []*site
	runners []*rig.Process
}

// truncatedTopics differ in how the old and the new history end and line up.
var truncatedTopics = []string{"aligned", "misaligned", "committed", "aborted", "compacted"}

// intactTopic loses nothing, and must go on.
const intactTopic = "intact"

func TestRestoredWeirSource(t *testing.T) {
	t.Parallel()
	testRestoredSource(t, startWeirSite(t, 1))
}

func TestRestoredKafkaSource(t *testing.T) {
	testkit.Soak(t, "it restarts Apache Kafka")
	testRestoredSource(t, startKafkaSite(t, 1))
}

// testRestoredSource replaces the broker's directory with an older copy. Both histories then have the same leader epochs.
func testRestoredSource(t *testing.T, source *site) {
	x, n := newTruncation(t, source, nil), source.nodes[0]
	data, backup := filepath.Join(n.Dir, "data"), filepath.Join(n.Dir, "backup")
	n.Stop(syscall.SIGTERM)
	if out, err := exec.Command("cp", "-a", data, backup).CombinedOutput(); err != nil { // it keeps Kafka's indexes sparse
		t.Fatalf("%v: %s", err, out)
	}
	n.Start(t)
	x.run(func() {
		n.Stop(syscall.SIGKILL)
		if err := errors.Join(os.RemoveAll(data), os.Rename(backup, data)); err != nil {
			t.Fatal(err)
		}
		n.Start(t)
	})
}

func TestUncleanElectionInWeirSource(t *testing.T) {
	testkit.Soak(t, "it waits for sessions to expire")
	testUncleanElection(t, startWeirSite(t, 3))
}

func TestUncleanElectionInKafkaSource(t *testing.T) {
	testkit.Soak(t, "it restarts Apache Kafka")
	testUncleanElection(t, startKafkaSite(t, 3))
}

// testUncleanElection has the topics on brokers 1 and 2. Broker 2 misses some records, and then becomes the leader.
func testUncleanElection(t *testing.T, source *site) {
	x := newTruncation(t, source, []int32{1, 2})
	first, second := source.nodes[0], source.nodes[1]
	second.Stop(syscall.SIGTERM)
	x.run(func() {
		first.Stop(syscall.SIGKILL)
		second.Start(t)
		for _, topic := range truncatedTopics {
			rig.Eventually(t, "an unclean election", func(ctx context.Context) error {
				found, err := source.adm.ListTopics(ctx, topic)
				if leader := found[topic].Partitions[0].Leader; leader != 2 {
					return errors.Join(err, fmt.Errorf("the leader of %s is %d", topic, leader))
				}
				return err
			})
		}
		first.Start(t) // the transaction log needs it
	})
}

// newTruncation creates the topics with the history that survives, and the mirrors.
func newTruncation(t *testing.T, source *site, replicas []int32) *truncation {
	x := &truncation{t: t, source: source}
	for _, topic := range truncatedTopics {
		configs := map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
		if topic == "compacted" {
			configs["cleanup.policy"] = "compact"
		}
		source.createTopicOn(t, topic, replicas, configs)
	}
	source.createTopic(t, intactTopic, 1, nil)
	x.write("kept", 2)
	x.writeIntact()
	for range 3 {
		target := startWeirSite(t, 1)
		target.mustMirror(t, "create", "m", "--source", source.addrs)
		x.targets, x.runners = append(x.targets, target), append(x.runners, target.startRunner(t))
	}
	return x
}

// write appends batches to the truncated topics. Histories with names of one length differ only in their values.
func (x *truncation) write(history string, batches int) {
	ctx, cancel := context.WithTimeout(x.t.Context(), 90*time.Second)
	defer cancel()
	plain, transactional := x.source.newClient(x.t), x.source.newClient(x.t, kgo.TransactionalID(history))
	defer plain.Close()
	defer transactional.Close()
	for i := range batches {
		for _, topic := range truncatedTopics {
			size := 3
			if topic == "misaligned" && history == "next" {
				size = 4
			}
			var records []*kgo.Record
			for j := range size {
				records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, j), Value: fmt.Append(nil, history, i)})
			}
			var err error
			if topic == "committed" || topic == "aborted" {
				// The lost history of one topic ends with offsets that have no record in the copy.
				commit := kgo.TransactionEndTry(topic == "committed" || i == 0)
				err = errors.Join(transactional.BeginTransaction(), transactional.ProduceSync(ctx, records...).FirstErr(), transactional.EndTransaction(ctx, commit))
			} else {
				err = plain.ProduceSync(ctx, records...).FirstErr()
			}
			if err != nil {
				x.t.Fatalf("write to %s: %v", topic, err)
			}
		}
	}
	for _, topic := range truncatedTopics {
		rig.Eventually(x.t, "the last marker", func(ctx context.Context) error {
			stable, err := x.source.read(ctx, partitionID{topic, 0}, true)
			if end, endErr := x.source.endOffset(ctx, partitionID{topic, 0}); stable.end != end || endErr != nil {
				return errors.Join(err, endErr, errors.New("a transaction is open"))
			}
			return err
		})
	}
}

func (x *truncation) writeIntact() {
	if err := x.source.newClient(x.t).ProduceSync(x.t.Context(), &kgo.Record{Topic: intactTopic, Value: []byte("v")}).FirstErr(); err != nil {
		x.t.Fatal(err)
	}
}

func (x *truncation) run(truncate func()) {
	t := x.t
	x.write("lost", 2)
	old := map[string]partitionLog{}
	for _, topic := range truncatedTopics {
		old[topic] = x.source.mustRead(t, partitionID{topic, 0}, true)
		for _, target := range x.targets {
			target.awaitLog(t, partitionID{topic, 0}, old[topic])
		}
	}
	suspended, down := x.runners[1], x.runners[2]
	x.signal(suspended, syscall.SIGSTOP)
	down.Stop()
	truncate()
	x.write("next", 4)
	x.writeIntact()
	x.signal(suspended, syscall.SIGCONT)
	down.Start()
	for i, name := range []string{"running", "suspended", "down"} {
		t.Run(name, func(t *testing.T) { x.expectStopped(t, x.targets[i], old) })
	}
}

func (x *truncation) signal(p *rig.Process, signal syscall.Signal) {
	if err := syscall.Kill(p.PID(), signal); err != nil {
		x.t.Fatal(err)
	}
}

func (x *truncation) expectStopped(t *testing.T, target *site, old map[string]partitionLog) {
	intact := partitionID{intactTopic, 0}
	target.awaitLog(t, intact, x.source.mustRead(t, intact, true))
	var stopped map[partitionID]string
	err := rig.RetryFor(t.Context(), 45*time.Second, func(ctx context.Context) (err error) {
		if stopped, err = target.stoppedPartitions(ctx, "m"); len(stopped) < len(truncatedTopics) {
			return errors.Join(err, fmt.Errorf("only these partitions have stopped: %v", stopped))
		}
		return err
	})
	if err != nil || stopped[intact] != "" {
		t.Errorf("want all but %v to stop (%v): %s", intact, err, stopped[intact])
	}
	for _, topic := range truncatedTopics {
		p := partitionID{topic, 0}
		if err := expectLog(target.mustRead(t, p, false), old[topic]); err != nil {
			t.Errorf("the copy of %v has changed: %v", p, err)
		}
	}
	t.Log(stopped[partitionID{truncatedTopics[0], 0}])
}

func expectLog(got, want partitionLog) error {
	format := func(log partitionLog) (lines []string) {
		for _, r := range log.records {
			lines = append(lines, formatRecord(r, true)+"\n")
		}
		return append(lines, fmt.Sprint("offsets ", log.start, " to ", log.end))
	}
	if !slices.Equal(format(got), format(want)) {
		return fmt.Errorf("got\n%v\nwant\n%v", format(got), format(want))
	}
	return nil
}

func (s *site) awaitLog(t *testing.T, p partitionID, want partitionLog) {
	t.Helper()
	rig.Eventually(t, fmt.Sprint("the copy of ", p), func(ctx context.Context) error {
		got, err := s.read(ctx, p, false)
		if err != nil {
			return err
		}
		return expectLog(got, want)
	})
}

// createTopicOn creates a topic with one partition on the given brokers, or on any if there are none.
func (s *site) createTopicOn(t *testing.T, name string, replicas []int32, configs map[string]string) {
	if replicas == nil {
		s.createTopic(t, name, 1, configs)
		return
	}
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	if response, err := request.RequestWith(t.Context(), s.client); err != nil || response.Topics[0].ErrorCode != 0 {
		t.Fatalf("create %s: %v %+v", name, err, response)
	}
}
