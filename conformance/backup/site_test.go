package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// site is a cluster that is backed up or restored into.
type site struct {
	addrs   []string
	nodes   []*rig.Node // nil for a broker that the test does not restart
	isKafka bool
	client  *kgo.Client
	adm     *kadm.Client
	kills   atomic.Int32
}

// siteSettings make compaction happen within a test, and keep the internal topics small.
var siteSettings = []string{
	"log.cleaner.backoff.ms=200", "log.cleaner.dedupe.buffer.size=4194304", "auto.create.topics.enable=false",
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
}

func startSource(t *testing.T) *site {
	c := rig.StartWeirCluster(t, 3, func(c *rig.MultiBroker) {
		for _, n := range c.Nodes {
			n.Set(siteSettings...)
		}
	})
	s := (&site{addrs: c.Addrs(), nodes: c.Nodes}).connect(t)
	// The internal topics of groups and transactions cannot be created while a broker is down.
	rig.Eventually(t, "find the coordinators", func(ctx context.Context) error {
		return errors.Join(s.adm.FindGroupCoordinators(ctx, "any").Error(), s.adm.FindTxnCoordinators(ctx, "any").Error())
	})
	return s
}

func startKafkaSource(t *testing.T) *site {
	c := rig.StartKafkaCluster(t, 1, func(c *rig.MultiBroker) {
		c.Nodes[0].Set(siteSettings...)
		c.Nodes[0].Set("default.replication.factor=1", "min.insync.replicas=1", "offsets.topic.replication.factor=1",
			"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")
	})
	return (&site{addrs: c.Addrs(), isKafka: true}).connect(t)
}

func startTarget(t *testing.T) *site {
	return (&site{addrs: []string{rig.StartWeir(t, siteSettings...).Addr()}}).connect(t)
}

func (s *site) connect(t *testing.T) *site {
	s.client = rig.NewClient(t, s.addrs)
	s.adm = kadm.NewClient(s.client)
	return s
}

func (s *site) brokersFlag() string { return "--brokers=" + strings.Join(s.addrs, ",") }

func pickOne[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

// sleepRandom waits for a time between two numbers of milliseconds, and reports whether ctx is still live.
func sleepRandom(ctx context.Context, rng *rand.Rand, from, to int) bool {
	select {
	case <-ctx.Done():
	case <-time.After(time.Duration(from+rng.IntN(to-from)) * time.Millisecond):
	}
	return ctx.Err() == nil
}

// killBroker restarts a broker at once or after its session has expired, and waits until all replicas are in sync.
func (s *site) killBroker(ctx context.Context, t *testing.T, rng *rand.Rand) {
	n := pickOne(rng, s.nodes...)
	n.Stop(syscall.SIGKILL)
	s.kills.Add(1)
	t.Logf("%s killed broker %d", time.Now().Format("15:04:05.000"), n.ID)
	time.Sleep(testkit.Size(0, pickOne(rng, 0, 0, time.Second, 5*time.Second)))
	n.Start(t)
	if err := n.AwaitInSync(ctx, s.client, len(s.nodes)); err != nil && ctx.Err() == nil {
		t.Errorf("no recovery from a kill: %v", err)
	}
}

// startKiller kills a broker for each request. Requests that arrive before the kill share it.
func (s *site) startKiller(t *testing.T) (requests chan<- struct{}, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	wanted, rng := make(chan struct{}, 1), rand.New(rand.NewPCG(uint64(*firstSeed), 1))
	var running sync.WaitGroup
	running.Go(func() {
		for sleepRandom(ctx, rng, 100, testkit.Size(400, 4000)) {
			select {
			case <-wanted:
				s.killBroker(ctx, t, rng)
			default:
			}
		}
	})
	return wanted, func() {
		cancel()
		running.Wait()
	}
}

// snapshot has the partitions of each topic.
type snapshot map[string][]rig.Log

func (s *site) topicsOf(ctx context.Context, prefix string) (kadm.TopicDetails, error) {
	topics, err := s.adm.ListTopics(ctx)
	for name := range topics {
		if !strings.HasPrefix(name, prefix) {
			delete(topics, name)
		}
	}
	return topics, errors.Join(err, topics.Error())
}

// read returns the topics with a prefix. With committed, it waits until no transaction is open in them.
func (s *site) read(t *testing.T, prefix string, committed bool) snapshot {
	t.Helper()
	var topics kadm.TopicDetails
	rig.Eventually(t, "list the topics", func(ctx context.Context) (err error) {
		topics, err = s.topicsOf(ctx, prefix)
		return err
	})
	all := snapshot{}
	for name, topic := range topics {
		all[name] = make([]rig.Log, len(topic.Partitions))
		for p := range topic.Partitions {
			rig.Eventually(t, fmt.Sprint("read ", name, "-", p), func(ctx context.Context) error {
				end, endErr := rig.ListOffset(ctx, s.client, name, p, rig.LogEnd)
				log, err := rig.ReadLog(ctx, s.client, name, p, committed)
				if all[name][p] = log; err == nil && log.End < end {
					return fmt.Errorf("a transaction is open at %d", log.End)
				}
				return errors.Join(endErr, err)
			})
		}
	}
	return all
}

// deleteTopics deletes the topics with a prefix, and waits until they are gone.
func (s *site) deleteTopics(t *testing.T, prefix string) {
	t.Helper()
	rig.Eventually(t, "delete the topics", func(ctx context.Context) error {
		topics, err := s.topicsOf(ctx, prefix)
		if err != nil || len(topics) == 0 {
			return err
		}
		_, err = s.adm.DeleteTopics(ctx, topics.Names()...)
		return errors.Join(err, fmt.Errorf("%v still exist", topics.Names()))
	})
}

func (s *site) groupOffsets(t *testing.T, group string) (offsets kadm.OffsetResponses) {
	t.Helper()
	rig.Eventually(t, "fetch the offsets of "+group, func(ctx context.Context) (err error) {
		if offsets, err = s.adm.FetchOffsets(ctx, group); errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return errors.Join(err, offsets.Error())
	})
	return offsets
}
