package peers

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/wire"
)

// TestResyncWorksForAllFollowerLevels checks that an older follower truncates to 0 and gets no fields it cannot read.
func TestResyncWorksForAllFollowerLevels(t *testing.T) {
	t.Parallel()
	for level, purged := range map[int16]int64{peer.CheckpointLevel - 1: 0, peer.CheckpointLevel: 2} {
		l := newLeader(t, 1)
		l.level = level
		l.partitions[0].Lead(metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 1, Replicas: []int32{1, 2}, ISR: []int32{1}})
		l.write(0, 10)
		l.write(0, 10)
		if err := l.logs[0].SetPurgedOffset(2); err != nil {
			t.Fatal(err)
		}
		entry := fetchFromStart(0)
		entry.Tail = isr.Tail{Epoch: 5, End: 1}
		r, out := request(entry), new(wire.Out)
		resp, _, err := l.route.Start(l.connCtx, &route.Session{}, peer.Version, r.Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		if err := resp.Respond(out); err != nil {
			t.Fatal(err)
		}
		response, _ := peer.ReadReplicaFetchResponse(out.Buf)
		part, _, _, err := response.Next()
		if err != nil || !part.Diverged || part.At.End != 0 || part.Refetch != (purged > 0) || part.Purged != purged {
			t.Errorf("level %d: %+v, %v", level, part, err)
		}
	}
}

// TestLaggingFollowerNeedsCheckpointBeforeDelete guards against a follower losing its producer state.
func TestLaggingFollowerNeedsCheckpointBeforeDelete(t *testing.T) {
	t.Parallel()
	l := newLeader(t, 1)
	l.partitions[0].Follow(2, 6)
	replication := Replication{Find: l.find}
	a, err := replication.delete(t.Context(), peer.Delete{Partitions: []peer.Deletion{{LeaderEpoch: 6, Start: 9}}})
	if err != nil || !errors.Is(a.Errs[0].Err(), kerr.ReplicaNotAvailable) || l.partitions[0].EndOffset() != 0 {
		t.Errorf("%v, %v, and the log ends at %d", a.Errs[0], err, l.partitions[0].EndOffset())
	}
	_, err = replication.checkpoint(t.Context(), peer.Checkpoint{PartitionID: peer.PartitionID{Index: 7}})
	if !errors.Is(err, kerr.UnknownTopicID) {
		t.Error("the checkpoint of another partition:", err)
	}
}
