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

// compacting are three replicas of a compacted partition. Only the leader is in the ISR.
type compacting struct {
	t      *testing.T
	rigs   [3]*rig
	lives  [3]int64
	leader int32
	epoch  int32
	again  int // how often a log was emptied
}

func newCompacting(t *testing.T) *compacting {
	t.Helper()
	c := &compacting{t: t, epoch: 5, lives: [3]int64{1, 1, 1}}
	for i := range c.rigs {
		c.rigs[i] = newRig(t, func(o *partition.Options) { o.NodeID, o.MaxLag = int32(i), maxLag })
	}
	c.elect(0)
	return c
}

func (c *compacting) elect(leader int32) {
	c.leader, c.epoch = leader, c.epoch+1
	for i, r := range c.rigs {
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

func (c *compacting) put(key string, value []byte) {
	c.t.Helper()
	r := c.rigs[c.leader]
	if a := r.append(keyed(key, value, record.Options{})); a.err != nil {
		c.t.Fatal(a.err)
	}
	r.p.Review(func(int32) int64 { return 0 })
	r.sync()
}

// compact has the leader compact for longer than delete.retention.ms.
func (c *compacting) compact() {
	for range 4 {
		for range 3 {
			c.put("other", []byte("x"))
		}
		c.rigs[c.leader].dir.Clean(c.t.Context())
		time.Sleep(time.Second)
	}
}

// step has a follower copy one batch, and reports whether it has all.
func (c *compacting) step(id int32) (done bool) {
	c.t.Helper()
	leader, p := c.rigs[c.leader].p, c.rigs[id].p
	tail, synced := p.Tail()
	_, _, err := leader.Followed(id, c.lives[id], c.epoch, tail, synced)
	var feed partition.Feed
	if errors.Is(err, partition.ErrCopyAgain) {
		c.again++
		err = p.CopyAgain(c.epoch)
	} else if err == nil {
		feed, err = leader.FeedTo(id, c.epoch, tail.End, 1, true)
	}
	for _, b := range contents(c.t, feed.Range) {
		err = errors.Join(p.InheritPurged(leader.PurgedOffset()), p.Copy(c.epoch, b, feed.HighWatermark, feed.LogStart))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.rigs[id].sync()
	return tail.End == leader.EndOffset()
}

func (c *compacting) catchUp(id int32) {
	for !c.step(id) {
		continue
	}
}

// want elects a replica, and fails unless it serves these keys and logs were emptied so often.
func (c *compacting) want(id int32, again int, keys ...string) {
	c.t.Helper()
	c.elect(id)
	r := c.rigs[id]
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
	maps.DeleteFunc(live, func(key string, there bool) bool { return !there || key == "other" })
	if got := slices.Sorted(maps.Keys(live)); !slices.Equal(got, keys) || c.again != again || r.p.LastStable() != r.p.EndOffset() {
		c.t.Errorf("keys %q after %d copies with %+v, want %q after %d, all stable", got, c.again, r.p.Status(), keys, again)
	}
	if saved := r.saved(); len(saved) > 0 {
		c.t.Error("saved aside:", saved)
	}
}

// deleteWhileAway has the followers copy a key, which is deleted in their absence.
func (c *compacting) deleteWhileAway(away time.Duration) {
	c.put("alice", []byte("secret"))
	c.put("bob", []byte("stays"))
	c.catchUp(1)
	c.catchUp(2)
	c.put("alice", nil)
	time.Sleep(away)
	c.compact()
}

// halfCopied leaves broker 1 within its first copy of a log that lacks a tombstone. It has a key that is deleted now.
func (c *compacting) halfCopied() {
	c.put("carol", []byte("secret"))
	c.put("alice", nil)
	c.compact()
	c.step(1)
	if end, purged := c.rigs[1].p.EndOffset(), c.rigs[0].p.PurgedOffset(); end == 0 || end >= purged {
		c.t.Fatalf("copied up to %d, purged up to %d", end, purged)
	}
	c.put("carol", nil)
}

func TestCompactionOutrunsNoReplica(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(c *compacting){
		"a short absence costs no copy": func(c *compacting) {
			c.deleteWhileAway(0)
			c.catchUp(1)
			c.want(1, 0, "bob")
		},
		"a long absence": func(c *compacting) {
			c.deleteWhileAway(2 * maxLag)
			c.catchUp(1)
			c.want(1, 1, "bob")
		},
		"the leader has restarted": func(c *compacting) {
			c.deleteWhileAway(2 * maxLag)
			c.rigs[0].reopen()
			c.elect(0)
			c.catchUp(1)
			c.want(1, 1, "bob")
		},
		"the leader has copied a compacted log": func(c *compacting) {
			c.deleteWhileAway(2 * maxLag)
			c.catchUp(1)
			c.elect(1)
			c.catchUp(2)
			c.want(2, 2, "bob")
		},
		"a replica has lost the tombstone that it had": func(c *compacting) {
			c.deleteWhileAway(0)
			c.catchUp(1)
			c.catchUp(2)
			c.compact()
			if err := c.rigs[1].log.TruncateTo(1); err != nil {
				c.t.Fatal(err)
			}
			c.catchUp(1)
			c.want(1, 1, "bob")
		},
		"a missed abort": func(c *compacting) {
			c.rigs[0].append(keyed("aborted", []byte("x"), record.Options{Producer: &record.Producer{ID: 5}, Transactional: true}))
			c.catchUp(1)
			c.rigs[0].end(marker(0, record.Abort))
			c.rigs[0].p.ExpireProducers(0)
			time.Sleep(2 * maxLag)
			c.compact()
			c.catchUp(1)
			c.want(1, 1)
		},
		"a slow copy ends": func(c *compacting) {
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
		"a copy stalls": func(c *compacting) {
			c.halfCopied()
			time.Sleep(2 * maxLag)
			c.compact()
			c.catchUp(1)
			c.want(1, 1)
		},
		"a copy restarts": func(c *compacting) {
			c.halfCopied()
			c.rigs[1].reopen()
			c.rigs[1].p.Follow(0, c.epoch)
			c.lives[1]++
			c.catchUp(1)
			c.want(1, 1)
		},
		"a copy changes its leader": func(c *compacting) {
			c.halfCopied()
			c.catchUp(2)
			c.elect(2)
			c.compact()
			c.catchUp(1)
			c.want(1, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(newCompacting(t)) })
		})
	}
}

// TestAFollowerThatBeginsToCopyStopsAPurge that a compaction has decided on before.
func TestAFollowerThatBeginsToCopyStopsAPurge(t *testing.T) {
	t.Parallel()
	c := newCompacting(t)
	c.put("alice", nil)
	p := c.rigs[0].p
	if from := p.KeepFrom(); from != math.MaxInt64 {
		t.Fatal("tombstones stay from", from)
	}
	c.step(1)
	p.Purge(1, func() { t.Error("the tombstone is removed") })
}

// TestAFollowerThatHangsIsNotFedPastAPurge: it has asked for records before, and asks nothing when it wakes.
func TestAFollowerThatHangsIsNotFedPastAPurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompacting(t)
		c.put("alice", []byte("x"))
		c.catchUp(1)
		end := c.rigs[1].p.EndOffset()
		c.put("alice", nil)
		time.Sleep(2 * maxLag)
		c.compact()
		if feed, err := c.rigs[0].p.FeedTo(1, c.epoch, end, 1<<20, true); !errors.Is(err, kerr.OffsetNotAvailable) || feed.Range.Len() > 0 {
			t.Fatalf("%d bytes, %v", feed.Range.Len(), err)
		}
		leader, follower := c.rigs[0].p, c.rigs[1].p
		if purged := leader.PurgedOffset(); !follower.MissedPurge(purged, 0) || follower.MissedPurge(purged, end) || c.rigs[2].p.MissedPurge(purged, 0) {
			t.Error("only a follower with records behind the log start has missed the purge")
		}
		c.catchUp(1)
		c.want(1, 1)
	})
}

// TestAnUncleanLeaderForgetsPurgesBeyondItsEnd: else followers would copy the log again in each epoch.
func TestAnUncleanLeaderForgetsPurgesBeyondItsEnd(t *testing.T) {
	t.Parallel()
	c := newCompacting(t)
	if err := c.rigs[1].p.InheritPurged(100); err != nil {
		t.Fatal(err)
	}
	c.elect(1)
	if c.rigs[1].reopen(); c.rigs[1].p.PurgedOffset() != 0 {
		t.Error("purged up to", c.rigs[1].p.PurgedOffset())
	}
}

// TestAFollowerWithoutCommittedRecordsLeavesTheISRFirst: it might truncate more, and then be elected.
func TestAFollowerWithoutCommittedRecordsLeavesTheISRFirst(t *testing.T) {
	t.Parallel()
	a, b := newRig(t, func(o *partition.Options) { o.MaxLag = maxLag }), newRig(t, func(o *partition.Options) { o.NodeID = 1 })
	a.p.Lead(among(5, 0, 1))
	b.p.Follow(0, 5)
	a.append(batch(3))
	a.sync()
	follow(t, a, b, 1, 5)
	empty := isr.Tail{Epoch: -1}
	if _, _, err := a.p.Followed(1, 1, 5, empty, 0); !errors.Is(err, kerr.OffsetNotAvailable) {
		t.Error("in the ISR:", err)
	}
	if want, _ := a.p.Review(func(int32) int64 { return 1 }); !slices.Equal(want.ISR, []int32{0}) {
		t.Error("the leader asks for the ISR", want.ISR)
	}
	a.p.Lead(metadata.Partition{LeaderEpoch: 5, PartitionEpoch: 6, Replicas: []int32{0, 1}, ISR: []int32{0}})
	if _, _, err := a.p.Followed(1, 1, 5, empty, 0); err != nil {
		t.Error("out of the ISR:", err)
	}
}

// TestAFollowerGetsNoTransactionWhoseMarkerIsPurged: its records are in a deleted segment, and its marker in the first one
// that stays, where compaction removes it.
func TestAFollowerGetsNoTransactionWhoseMarkerIsPurged(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"new replica", "follower ends at the log start"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCompacting(t)
				a, b := c.rigs[0], c.rigs[1]
				a.log.SetConfig(commitlog.Config{SegmentBytes: 200, Compact: true, DeleteRetentionMs: 1000})
				a.append(keyed("k", make([]byte, 100), record.Options{Producer: &record.Producer{ID: 5}, Transactional: true}))
				a.sync()
				if name != "new replica" {
					follow(t, a, b, 1, c.epoch)
				}
				a.end(marker(0, record.Commit)) // offset 1, in a new segment
				time.Sleep(2 * maxLag)
				a.purge(1)
				if err := a.dir.Retain(); err != nil {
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
