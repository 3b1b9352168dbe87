package partition_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
)

const maxLag = 30 * time.Second

// compactedCluster is three replicas of a compacted partition. Only the leader is in the ISR.
type compactedCluster struct {
	t            *testing.T
	nodes        [3]*fixture
	brokerEpochs [3]int64
	leader       int32
	epoch        int32
	resyncs      int // how often a log was emptied
}

func newCompactedCluster(t *testing.T) *compactedCluster {
	t.Helper()
	c := &compactedCluster{t: t, epoch: 5, brokerEpochs: [3]int64{1, 1, 1}}
	for i := range c.nodes {
		c.nodes[i] = newFixture(t, func(o *partition.Options) { o.NodeID, o.MaxLag = int32(i), maxLag })
	}
	c.elect(0)
	return c
}

func (c *compactedCluster) elect(leader int32) {
	c.leader, c.epoch = leader, c.epoch+1
	for i, r := range c.nodes {
		r.log.SetConfig(commitlog.Config{SegmentBytes: 200, Compact: true, DeleteRetentionMs: 1000})
		if int32(i) == leader {
			r.p.Lead(metadata.Partition{Leader: leader, LeaderEpoch: c.epoch, Replicas: []int32{0, 1, 2}, ISR: []int32{leader}})
		} else {
			r.p.Follow(leader, c.epoch)
		}
	}
}

func keyed(key string, value []byte, o record.Options) []byte {
	b := record.NewBuilder(o)
	b.Append(time.Now().UnixMilli(), []byte(key), value, nil)
	return b.Build()
}

func (c *compactedCluster) put(key string, value []byte) {
	c.t.Helper()
	r := c.nodes[c.leader]
	if a := r.append(keyed(key, value, record.Options{})); a.err != nil {
		c.t.Fatal(a.err)
	}
	r.p.ProposeISR(func(int32) int64 { return 0 })
	r.sync()
}

// compact runs compaction on the leader for longer than delete.retention.ms.
func (c *compactedCluster) compact() {
	for range 4 {
		for range 3 {
			c.put("other", []byte("x"))
		}
		c.nodes[c.leader].dir.Clean(c.t.Context())
		time.Sleep(time.Second)
	}
}

// step replicates one batch to a follower and reports whether it has caught up.
func (c *compactedCluster) step(id int32) (done bool) {
	c.t.Helper()
	leader, p := c.nodes[c.leader].p, c.nodes[id].p
	tail, synced := p.Tail()
	_, _, err := leader.RecordFollowerFetch(id, c.brokerEpochs[id], c.epoch, tail, synced)
	var result partition.FollowerRead
	if errors.Is(err, partition.ErrResync) {
		c.resyncs++
		err = p.Resync(c.epoch)
	} else if err == nil {
		result, err = leader.ReadForFollowerChecked(id, c.epoch, tail.End, 1, true)
	}
	for _, b := range contents(c.t, result.Range) {
		err = errors.Join(p.InheritPurged(leader.PurgedOffset()), p.AppendFromLeader(c.epoch, b, result.HighWatermark, result.LogStart))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[id].sync()
	return tail.End == leader.EndOffset()
}

func (c *compactedCluster) catchUp(id int32) {
	for !c.step(id) {
		continue
	}
}

// want elects a replica and checks the keys that it serves and the number of resyncs.
func (c *compactedCluster) want(id int32, resyncs int, keys ...string) {
	c.t.Helper()
	c.elect(id)
	r := c.nodes[id]
	c.put("other", []byte("x"))
	live := map[string]bool{}
	for at := int64(0); at < r.p.EndOffset(); {
		for _, b := range r.read(at) {
			for w := b.Walk(b[record.HeaderSize:]); !b.IsControl() && w.Next(); {
				live[string(w.Record().Key)] = w.Record().Value != nil
			}
			at = b.NextOffset()
		}
	}
	maps.DeleteFunc(live, func(key string, present bool) bool { return !present || key == "other" })
	if got := slices.Sorted(maps.Keys(live)); !slices.Equal(got, keys) || c.resyncs != resyncs || r.p.LastStable() != r.p.EndOffset() {
		c.t.Errorf("keys %q after %d resyncs with %+v, want %q after %d, all stable", got, c.resyncs, r.p.Status(), keys, resyncs)
	}
	if saved := r.saved(); len(saved) > 0 {
		c.t.Error("saved to -stray files:", saved)
	}
}

// deleteDuringOutage replicates a key to the followers and then deletes it while they are down.
func (c *compactedCluster) deleteDuringOutage(outage time.Duration) {
	c.put("alice", []byte("secret"))
	c.put("bob", []byte("stays"))
	c.catchUp(1)
	c.catchUp(2)
	c.put("alice", nil)
	time.Sleep(outage)
	c.compact()
}

// startPartialSync leaves broker 1 partway through its first replication of a log with a purged tombstone. It has
// fetched a key that is then deleted.
func (c *compactedCluster) startPartialSync() {
	c.put("carol", []byte("secret"))
	c.put("alice", nil)
	c.compact()
	c.step(1)
	if end, purged := c.nodes[1].p.EndOffset(), c.nodes[0].p.PurgedOffset(); end == 0 || end >= purged {
		c.t.Fatalf("replicated up to %d, purged up to %d", end, purged)
	}
	c.put("carol", nil)
}

func TestReplicasNeverMissPurgedTombstones(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(c *compactedCluster){
		"a short outage needs no resync": func(c *compactedCluster) {
			c.deleteDuringOutage(0)
			c.catchUp(1)
			c.want(1, 0, "bob")
		},
		"a long outage": func(c *compactedCluster) {
			c.deleteDuringOutage(2 * maxLag)
			c.catchUp(1)
			c.want(1, 1, "bob")
		},
		"the leader has restarted": func(c *compactedCluster) {
			c.deleteDuringOutage(2 * maxLag)
			c.nodes[0].reopen()
			c.elect(0)
			c.catchUp(1)
			c.want(1, 1, "bob")
		},
		"the leader has replicated a compacted log": func(c *compactedCluster) {
			c.deleteDuringOutage(2 * maxLag)
			c.catchUp(1)
			c.elect(1)
			c.catchUp(2)
			c.want(2, 2, "bob")
		},
		"a replica has lost the tombstone that it had": func(c *compactedCluster) {
			c.deleteDuringOutage(0)
			c.catchUp(1)
			c.catchUp(2)
			c.compact()
			if err := c.nodes[1].log.TruncateTo(1); err != nil {
				c.t.Fatal(err)
			}
			c.catchUp(1)
			c.want(1, 1, "bob")
		},
		"a missed abort": func(c *compactedCluster) {
			c.nodes[0].append(keyed("aborted", []byte("x"), record.Options{Producer: &record.Producer{ID: 5}, Transactional: true}))
			c.catchUp(1)
			c.nodes[0].end(marker(0, record.Abort))
			c.nodes[0].p.ExpireProducers(0)
			time.Sleep(2 * maxLag)
			c.compact()
			c.catchUp(1)
			c.want(1, 1)
		},
		"a slow initial sync completes": func(c *compactedCluster) {
			for i := range 20 {
				c.put(fmt.Sprint("key", i), []byte("x"))
			}
			c.put("alice", nil)
			c.compact()
			for i := range 20 {
				c.step(1)
				c.put(fmt.Sprint("key", i), nil)
				c.compact()
			}
			c.catchUp(1)
			c.want(1, 0)
		},
		"an initial sync stalls": func(c *compactedCluster) {
			c.startPartialSync()
			time.Sleep(2 * maxLag)
			c.compact()
			c.catchUp(1)
			c.want(1, 1)
		},
		"a restart during an initial sync": func(c *compactedCluster) {
			c.startPartialSync()
			c.nodes[1].reopen()
			c.nodes[1].p.Follow(0, c.epoch)
			c.brokerEpochs[1]++
			c.catchUp(1)
			c.want(1, 1)
		},
		"a leader change during an initial sync": func(c *compactedCluster) {
			c.startPartialSync()
			c.catchUp(2)
			c.elect(2)
			c.compact()
			c.catchUp(1)
			c.want(1, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(newCompactedCluster(t)) })
		})
	}
}

// TestNewFollowerCancelsPurge covers a purge that compaction planned before the follower's first fetch.
func TestNewFollowerCancelsPurge(t *testing.T) {
	t.Parallel()
	c := newCompactedCluster(t)
	c.put("alice", nil)
	p := c.nodes[0].p
	if from := p.KeepFrom(); from != math.MaxInt64 {
		t.Fatal("tombstones stay from", from)
	}
	c.step(1)
	p.Purge(1, func() { t.Error("the tombstone is removed") })
}

// TestStalledFollowerIsNotServedPastPurge covers a follower whose fetch was sent before the purge.
func TestStalledFollowerIsNotServedPastPurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompactedCluster(t)
		c.put("alice", []byte("x"))
		c.catchUp(1)
		end := c.nodes[1].p.EndOffset()
		c.put("alice", nil)
		time.Sleep(2 * maxLag)
		c.compact()
		if result, err := c.nodes[0].p.ReadForFollowerChecked(1, c.epoch, end, 1<<20, true); !errors.Is(err, kerr.OffsetNotAvailable) || result.Range.Len() > 0 {
			t.Fatalf("%d bytes, %v", result.Range.Len(), err)
		}
		leader, follower := c.nodes[0].p, c.nodes[1].p
		if purged := leader.PurgedOffset(); !follower.MissedPurge(purged, 0) || follower.MissedPurge(purged, end) || c.nodes[2].p.MissedPurge(purged, 0) {
			t.Error("only a follower with records after the log start has missed the purge")
		}
		c.catchUp(1)
		c.want(1, 1)
	})
}

// TestUncleanLeaderClampsPurgedOffset guards against followers resyncing in every epoch.
func TestUncleanLeaderClampsPurgedOffset(t *testing.T) {
	t.Parallel()
	c := newCompactedCluster(t)
	if err := c.nodes[1].p.InheritPurged(100); err != nil {
		t.Fatal(err)
	}
	c.elect(1)
	if c.nodes[1].reopen(); c.nodes[1].p.PurgedOffset() != 0 {
		t.Error("purged up to", c.nodes[1].p.PurgedOffset())
	}
}

// TestFollowerMissingCommittedRecordsLeavesISRFirst matters because it might truncate more and then be elected.
func TestFollowerMissingCommittedRecordsLeavesISRFirst(t *testing.T) {
	t.Parallel()
	a, b := newFixture(t, func(o *partition.Options) { o.MaxLag = maxLag }), newFixture(t, func(o *partition.Options) { o.NodeID = 1 })
	a.p.Lead(withISR(5, 0, 1))
	b.p.Follow(0, 5)
	a.append(batch(3))
	a.sync()
	follow(t, a, b, 1, 5)
	empty := isr.Tail{Epoch: -1}
	if _, _, err := a.p.RecordFollowerFetch(1, 1, 5, empty, 0); !errors.Is(err, kerr.OffsetNotAvailable) {
		t.Error("in the ISR:", err)
	}
	if want, _ := a.p.ProposeISR(func(int32) int64 { return 1 }); !slices.Equal(want.ISR, []int32{0}) {
		t.Error("the leader proposes the ISR", want.ISR)
	}
	a.p.Lead(metadata.Partition{LeaderEpoch: 5, PartitionEpoch: 6, Replicas: []int32{0, 1}, ISR: []int32{0}})
	if _, _, err := a.p.RecordFollowerFetch(1, 1, 5, empty, 0); err != nil {
		t.Error("out of the ISR:", err)
	}
}

// TestCheckpointOmitsTransactionWithPurgedMarker has a transaction whose records are in a deleted segment. Its marker is
// in the first remaining segment, where compaction removes it.
func TestCheckpointOmitsTransactionWithPurgedMarker(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"new replica", "follower ends at the log start"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCompactedCluster(t)
				a, b := c.nodes[0], c.nodes[1]
				a.log.SetConfig(commitlog.Config{SegmentBytes: 200, Compact: true, DeleteRetentionMs: 1000})
				a.append(keyed("k", make([]byte, 100), record.Options{Producer: &record.Producer{ID: 5}, Transactional: true}))
				a.sync()
				if name != "new replica" {
					follow(t, a, b, 1, c.epoch)
				}
				a.end(marker(0, record.Commit)) // offset 1, in a new segment
				time.Sleep(2 * maxLag)
				a.purge(1)
				if err := a.dir.ApplyRetention(); err != nil {
					t.Fatal(err)
				}
				c.compact()
				c.compact()
				if err := b.p.InheritPurged(a.p.PurgedOffset()); err != nil || a.p.PurgedOffset() != 2 {
					t.Fatal(a.p.PurgedOffset(), err)
				}
				follow(t, a, b, 1, c.epoch)
				b.p.Lead(metadata.Partition{Leader: 1, LeaderEpoch: 20, Replicas: []int32{1}, ISR: []int32{1}})
				b.sync()
				if s := b.p.Status(); s.LastStable != s.End {
					t.Errorf("the follower leads with %+v, producers %+v", s, b.p.Producers())
				}
			})
		})
	}
}
