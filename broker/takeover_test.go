package broker_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
)

// watched is a topic with three replicas, of which a client writes and reads a record now and then.
type watched struct {
	t       *testing.T
	network *env.MemNetwork
	disks   []*env.MemFS
	leader  int32 // of its partition
	out, in *kgo.Client
}

func watch(t *testing.T) *watched {
	t.Helper()
	w := &watched{t: t, network: env.NewMemNetwork()}
	w.disks, _ = three(t, w.network)
	all := kgo.SeedBrokers("a:9092", "b:9092", "c:9092")
	again := kgo.MetadataMinAge(250 * time.Millisecond) // one of three brokers does not know who leads
	w.out = caller(t, w.network, "a:9092", all, again, kgo.DefaultProduceTopic("t"), kgo.ProduceRequestTimeout(30*time.Second))
	adm := kadm.NewClient(w.out)
	if _, err := adm.CreateTopic(t.Context(), 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	w.in = caller(t, w.network, "a:9092", all, again, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	w.record()
	topics, err := adm.ListTopics(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	w.leader = topics["t"].Partitions[0].Leader
	return w
}

// record sends one record and reads it, and returns how long each took.
func (w *watched) record() (sent, read time.Duration) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 15*time.Minute)
	defer cancel()
	began := time.Now()
	if err := w.out.ProduceSync(ctx, &kgo.Record{}).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
	sent = time.Since(began)
	for w.in.PollFetches(ctx).NumRecords() == 0 {
		if ctx.Err() != nil {
			w.t.Fatal("the record does not arrive")
		}
	}
	return sent, time.Since(began) - sent
}

// soon is how long a client may need to find the broker that has taken over.
const soon = 15 * time.Second

// TestClientsLeaveALeaderThatIsCutOff from the others, and that they still reach.
func TestClientsLeaveALeaderThatIsCutOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		isolate(w.network, w.leader)
		if sent, read := w.record(); sent > soon || read > soon {
			t.Errorf("a record was sent after %v and arrived after %v", sent, read)
		}
	})
}

// TestAFullDiskMovesTheLeader to a broker that has room.
func TestAFullDiskMovesTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		disk := w.disks[w.leader-1]
		disk.SetCapacity(disk.Used())
		for range 3 {
			if sent, read := w.record(); sent > soon || read > soon {
				t.Errorf("a record was sent after %v and arrived after %v", sent, read)
			}
		}
	})
}

// TestOneRecordAfterALongSilence finds the replicas in sync: they had nothing to tell.
func TestOneRecordAfterALongSilence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := watch(t)
		for _, disk := range w.disks { // a review falls between the append and what the followers tell
			disk.OnOp(func(op env.Op) error {
				if op.Kind == env.OpSync && strings.HasSuffix(op.Name, ".log") {
					time.Sleep(300 * time.Millisecond)
				}
				return nil
			})
		}
		adm := kadm.NewClient(w.out)
		before, err := adm.ListTopics(t.Context(), "t")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.record()
		after, err := adm.ListTopics(t.Context(), "t")
		if err != nil {
			t.Fatal(err)
		}
		if was, is := before["t"].Partitions[0], after["t"].Partitions[0]; len(is.ISR) != 3 || is.LeaderEpoch != was.LeaderEpoch {
			t.Errorf("%+v, and before %+v", is, was)
		}
	})
}

// TestAllBrokersHearOfAChangeAtOnce: a new leader needs its followers, so producers wait until the last broker knows of it.
func TestAllBrokersHearOfAChangeAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		adm := kadm.NewClient(watch(t).out)
		for _, topic := range []string{"u", "v", "w"} {
			began := time.Now()
			if _, err := adm.CreateTopic(t.Context(), 1, 3, nil, topic); err != nil { // answered when all brokers know the topic
				t.Fatal(err)
			}
			if took := time.Since(began); took > 0 {
				t.Errorf("topic %s was known everywhere after %v, with disks and a network that take no time", topic, took)
			}
		}
	})
}
