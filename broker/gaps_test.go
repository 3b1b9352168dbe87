package broker_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/env"
)

const segmentsWritten = 4

func segmentFile(base int) string { return fmt.Sprintf("/data/t-0/%020d.log", base) }

// withSegments runs three brokers, and makes the topic t on given ones, with one record in each segment.
func withSegments(t *testing.T, replicas ...int32) (*env.MemNetwork, []*env.MemFS, []*running) {
	t.Helper()
	network := env.NewMemNetwork()
	disks, nodes := three(t, network, oftenCheckpointed())
	client := caller(t, network, "a:9092", kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createOn(t, client, "t", replicas, kmsg.CreateTopicsRequestTopicConfig{Name: "segment.bytes", Value: new("1048576")})
	for range segmentsWritten {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, 600_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitCheckpoints()
	return network, disks, nodes
}

// lastInSync stops both replicas of withSegments, so that broker 1 alone is in sync.
func lastInSync(t *testing.T) (*env.MemNetwork, []*env.MemFS) {
	t.Helper()
	network, disks, nodes := withSegments(t, 2, 1)
	nodes[1].stop()
	nodes[0].stop()
	return network, disks
}

// lose removes files of a segment.
func lose(t *testing.T, disk *env.MemFS, base int, suffixes ...string) {
	t.Helper()
	for _, suffix := range suffixes {
		if err := disk.Remove(strings.TrimSuffix(segmentFile(base), ".log") + suffix); err != nil {
			t.Fatal(err)
		}
	}
}

// wantSegments fails unless a disk has the records of withSegments from an offset on.
func wantSegments(t *testing.T, node int, disk *env.MemFS, from int) {
	t.Helper()
	for base := from; base < segmentsWritten; base++ {
		if info, err := disk.Stat(segmentFile(base)); err != nil || info.Size() == 0 {
			t.Errorf("broker %d lacks the record %d: %v", node, base, err)
		}
	}
}

// TestALostSegmentIsCopiedAgain: a leader without its first segment would have the others delete theirs, and one without a
// segment in the middle would let readers skip it.
func TestALostSegmentIsCopiedAgain(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string]struct {
		base  int
		files []string
	}{
		"the first":                  {0, []string{".log"}},
		"one in the middle":          {1, []string{".log"}},
		"the first with its indexes": {0, []string{".log", ".index", ".timeindex"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, disks, nodes := withSegments(t, 1, 2, 3)
				cutPower(disks, nodes)
				lose(t, disks[0], lost.base, lost.files...)
				for i, disk := range disks {
					voter(t, network, i+1, disk)
				}
				letSettle() // until the replicas have copied, or deleted, what they will
				for i, disk := range disks {
					wantSegments(t, i+1, disk, 0)
				}
			})
		})
	}
}

// TestALogWithAGapStaysWhileNoLeaderAnswers: the other replica may never come back.
func TestALogWithAGapStaysWhileNoLeaderAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disks, nodes := withSegments(t, 1, 2)
		cutPower(disks, nodes)
		lose(t, disks[0], 0, ".log")
		voter(t, network, 1, disks[0])
		voter(t, network, 3, disks[2])
		letSettle() // for a cut that must not come
		wantSegments(t, 1, disks[0], 1)
	})
}

// TestTheLastReplicaInSyncKeepsWhatItHas: it leads with its gap, and must not cut its log when another leads later.
func TestTheLastReplicaInSyncKeepsWhatItHas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disks := lastInSync(t)
		lose(t, disks[0], 1, ".log")
		voter(t, network, 1, disks[0]).isReady(t)
		time.Sleep(time.Second) // until it leads
		if _, err := disks[0].Stat("/data/t-0/00000000000000000001.gap"); err == nil {
			t.Error("the leader's log still waits to be cut")
		}
		wantSegments(t, 1, disks[0], 2)
	})
}

// TestFollowersKeepWhatTheLastReplicaInSyncHasLost: its log begins later than theirs, but nobody has deleted those records. It
// copies them when it starts under another leader.
func TestFollowersKeepWhatTheLastReplicaInSyncHasLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disks := lastInSync(t)
		lose(t, disks[0], 0, ".log", ".index", ".timeindex")
		leader := voter(t, network, 1, disks[0])
		leader.isReady(t)
		voter(t, network, 2, disks[1]).isReady(t)
		letSettle() // for a deletion that must not come
		wantSegments(t, 2, disks[1], 0)

		leader.stop()
		voter(t, network, 1, disks[0])
		letSettle() // until it has copied
		wantSegments(t, 1, disks[0], 0)
	})
}

// TestANewReplicaBeginsWhereTheRecordsOfItsLeaderDo: it cannot get the lost ones, and must not tell readers of them.
func TestANewReplicaBeginsWhereTheRecordsOfItsLeaderDo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disks := lastInSync(t)
		lose(t, disks[0], 0, ".log", ".index", ".timeindex")
		if err := disks[1].RemoveAll("/data/t-0"); err != nil {
			t.Fatal(err)
		}
		leader := voter(t, network, 1, disks[0])
		leader.isReady(t)
		voter(t, network, 2, disks[1]).isReady(t)
		letSettle() // until it has copied
		leader.stop()
		starts, err := kadm.NewClient(caller(t, network, "b:9092")).ListStartOffsets(t.Context(), "t")
		if start, _ := starts.Lookup("t", 0); err != nil || start.Err != nil || start.Offset != 1 {
			t.Errorf("the log of the next leader begins at %+v, not 1: %v", start, err)
		}
		wantSegments(t, 2, disks[1], 2)
	})
}
