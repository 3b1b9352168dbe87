package isr

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// cluster simulates one partition on three brokers, using the real metadata commands. Every asynchronous event is a
// separate step, and steps run in random order: messages are delayed, lost and duplicated, brokers see metadata changes
// at different times, and a crash loses unsynced records.
type cluster struct {
	rand           *rand.Rand
	now            time.Time
	lag            time.Duration
	images         []*metadata.Image // the newest last
	brokers        []*broker
	requests       []metadata.AlterISR
	late           []*fetch // fetches that their followers abandoned; they may still arrive
	slow           int32    // a broker that rarely receives metadata updates; -1 for none
	next           int
	maxRecords     int // the partition goes idle after this many records
	truncations    int // how often a follower's log diverged from its leader's
	faults         faults
	truncateToHigh bool // injected bug: a follower truncates to its high watermark on a leader change (KIP-101)

	actions   []action
	committed []entry // records that a leader has served
	steps     []step  // event trace, printed on failure
}

// step is one entry of the event trace.
type step struct {
	action string
	to     *broker
}

type entry struct {
	epoch int32
	value int
}

// broker is one replica. Its log survives a crash up to synced.
type broker struct {
	id           int32
	up           bool
	brokerEpoch  int64
	diskReplaced bool // its disk was replaced, and the metadata does not show that yet
	log          []entry
	synced       int
	high         int64
	seen         int // index of the latest image it has applied
	set          *Set
	fetch        *fetch
}

// fetch is a follower's in-flight request, and its response once there is one.
type fetch struct {
	from        int32
	brokerEpoch int64
	epoch       int32
	tail        Tail
	synced      int64
	responded   bool
	at          Tail
	diverged    bool
	records     []entry
	high        int64
}

func newCluster(seed uint64) *cluster {
	c := &cluster{rand: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1000, 0), images: []*metadata.Image{metadata.Empty()}, actions: actions()}
	c.slow, c.maxRecords = int32(c.rand.IntN(4))-1, math.MaxInt
	if seed%5 == 4 { // replace disks and go idle, so that a broker's stale progress still looks caught up
		c.maxRecords = 1 + c.rand.IntN(50)
		c.actions = slices.Insert(c.actions, 0, action{weight: 3, name: "replace disk", down: true, do: (*cluster).replaceDisk})
	}
	if c.lag = 10 * time.Second; seed%2 == 0 {
		c.lag = math.MaxInt64 // no replica is ever removed for lag
	}
	for id := range int32(3) {
		c.apply(metadata.RegisterBroker{ClusterID: "c", Broker: metadata.Broker{ID: id}})
		c.brokers = append(c.brokers, &broker{id: id, up: true, brokerEpoch: int64(len(c.images) - 1)})
	}
	c.apply(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", ID: metadata.ID{1}, Assignments: [][]int32{{0, 1, 2}}}}})
	return c
}

func (c *cluster) apply(cmd metadata.Command) {
	img, _ := metadata.ApplyCommand(c.images[len(c.images)-1], int64(len(c.images)), cmd)
	c.images = append(c.images, img)
}

func stateOf(img *metadata.Image) metadata.Partition {
	p, ok := img.Partition("t", 0)
	if !ok {
		return metadata.Partition{Leader: -1}
	}
	return *p
}

func (c *cluster) state() metadata.Partition { return stateOf(c.images[len(c.images)-1]) }

func (c *cluster) view(b *broker) metadata.Partition { return stateOf(c.images[b.seen]) }

// history returns the epoch history of a broker's log. For a leader it includes the current epoch.
func (c *cluster) history(b *broker) tails {
	var l tails
	for i, e := range b.log {
		if len(l) == 0 || l[len(l)-1].Epoch != e.epoch {
			l = append(l, Tail{Epoch: e.epoch})
		}
		l[len(l)-1].End = int64(i) + 1
	}
	if v := c.view(b); b.set != nil && (len(l) == 0 || l[len(l)-1].Epoch < v.LeaderEpoch) {
		l = append(l, Tail{Epoch: v.LeaderEpoch, End: int64(len(b.log))})
	}
	return l
}

func (b *broker) progress() Progress { return Progress{int64(len(b.log)), int64(b.synced)} }

func (b *broker) truncate(end int) {
	b.log = b.log[:end:end]
	b.synced = min(b.synced, end)
	b.high = min(b.high, int64(end))
}

// applyMetadata advances a broker to a later image.
func (c *cluster) applyMetadata(b *broker) {
	before := c.view(b)
	b.seen += c.rand.IntN(len(c.images) - b.seen)
	v := c.view(b)
	if v.LeaderEpoch == before.LeaderEpoch {
		if b.set != nil {
			b.set.Update(v, c.now)
		}
		return
	}
	c.startEpoch(b)
}

// startEpoch gives a broker its role in a new leader epoch.
func (c *cluster) startEpoch(b *broker) {
	c.abandon(b)
	b.set = nil
	v := c.view(b)
	if v.Leader != b.id && c.truncateToHigh {
		b.truncate(int(b.high))
	}
	if v.Leader == b.id {
		s := NewSet(b.id, v, b.progress(), b.high, Config{Synced: true, MinInSync: 1, MaxLag: c.lag}, c.now)
		s.faults = c.faults
		b.set = &s
	}
}

// abandon makes a follower stop waiting for its response.
func (c *cluster) abandon(b *broker) {
	if b.fetch != nil {
		c.late = append(c.late, b.fetch)
	}
	b.fetch = nil
}

// sendFetch makes a follower fetch from its leader, unless a fetch is in flight.
func (c *cluster) sendFetch(b *broker) {
	if v := c.view(b); b.fetch == nil && b.set == nil && v.Leader >= 0 {
		tail := c.history(b).tail()
		tail.End = int64(len(b.log))
		b.fetch = &fetch{from: b.id, brokerEpoch: b.brokerEpoch, epoch: v.LeaderEpoch, tail: tail, synced: int64(b.synced)}
	}
}

// pick returns a random broker that satisfies f, or nil.
func (c *cluster) pick(f func(b *broker) bool) *broker {
	matching := slices.DeleteFunc(slices.Clone(c.brokers), func(b *broker) bool { return !f(b) })
	if len(matching) == 0 {
		return nil
	}
	return matching[c.rand.IntN(len(matching))]
}

func isLeader(b *broker) bool { return b.set != nil }

// serveFetch makes a random leader serve a random follower's fetch.
func (c *cluster) serveFetch() {
	l, f := c.pick(isLeader), c.pick(func(b *broker) bool { return b.fetch != nil && !b.fetch.responded })
	var r *fetch
	if f != nil {
		r = f.fetch
	}
	if len(c.late) > 0 && c.rand.IntN(8) == 0 {
		r = c.late[c.rand.IntN(len(c.late))]
	}
	if r == nil || r.responded || l == nil || l.id == r.from {
		return
	}
	if from, ok := c.images[l.seen].Broker(r.from); !ok || from.Epoch != r.brokerEpoch || CheckEpoch(r.epoch, c.view(l).LeaderEpoch) != nil {
		return
	}
	at, diverged, err := FindDivergence(c.history(l), r.tail)
	if err != nil {
		return
	}
	if r.responded, r.at, r.diverged = true, at, diverged; diverged {
		return
	}
	if l.set.RecordFetch(r.from, r.brokerEpoch, Progress{r.tail.End, r.synced}, c.now) == nil && r.tail.End <= int64(len(l.log)) {
		rest := l.log[r.tail.End:]
		r.records, r.high = slices.Clone(rest[:min(len(rest), 1+c.rand.IntN(20))]), l.set.HighWatermark()
	}
}

// receiveFetch makes a follower process its fetch response.
func (c *cluster) receiveFetch(b *broker) {
	r := b.fetch
	if r == nil || !r.responded {
		return
	}
	b.fetch = nil
	if r.diverged {
		c.truncations++
		b.truncate(int(TruncationOffset(c.history(b), int64(len(b.log)), r.at)))
		return
	}
	b.log = append(b.log, r.records...)
	if c.rand.IntN(8) == 0 { // followers usually learn the high watermark late
		b.high = max(b.high, min(r.high, int64(len(b.log))))
	}
}

func (c *cluster) crash(b *broker) {
	c.abandon(b)
	b.up, b.set = false, nil
	b.truncate(b.synced + c.rand.IntN(len(b.log)-b.synced+1))
	b.high = min(b.high, int64(c.rand.IntN(len(b.log)+1))) // the checkpoint is stale
}

// replaceDisk gives a stopped broker an empty disk, once it is out of the ISR.
func (c *cluster) replaceDisk(b *broker) {
	c.fence(b)
	if !slices.Contains(c.state().ISR, b.id) {
		b.truncate(0)
		b.diskReplaced = true
	}
}

// restart starts a broker with a new broker epoch. It registers before it serves.
func (c *cluster) restart(b *broker) {
	b.up, b.synced = true, len(b.log) // recovery syncs what it keeps
	self := metadata.RegisterBroker{ClusterID: "c", Broker: metadata.Broker{ID: b.id, Fenced: c.rand.IntN(2) == 0}}
	if b.diskReplaced {
		b.diskReplaced, self.Lost.Logs = false, []metadata.PartitionID{{Topic: metadata.ID{1}}}
	}
	c.apply(self)
	b.brokerEpoch, b.seen = int64(len(c.images)-1), len(c.images)-1
	c.startEpoch(b)
}

// proposeISR makes a leader propose an ISR change. The request may be lost, delayed or duplicated.
func (c *cluster) proposeISR() {
	elapsed := time.Duration(c.rand.IntN(300)) * time.Millisecond
	if c.rand.IntN(8) == 0 {
		elapsed *= 20
	}
	c.now = c.now.Add(elapsed)
	b := c.pick(isLeader)
	if b == nil {
		return
	}
	v := c.view(b)
	if want := b.set.ProposeISR(c.now, c.images[b.seen].BrokerEpoch); want != nil {
		in := metadata.ISRChange{Topic: metadata.ID{1}, LeaderEpoch: v.LeaderEpoch, PartitionEpoch: v.PartitionEpoch, ISR: want}
		c.requests = append(c.requests, metadata.AlterISR{Broker: b.id, Epoch: b.brokerEpoch, Partitions: []metadata.ISRChange{in}})
	}
}

// step runs one random action.
func (c *cluster) step() {
	b := c.brokers[c.rand.IntN(len(c.brokers))]
	at := c.rand.IntN(100)
	for _, a := range c.actions {
		if at -= a.weight; at < 0 {
			if b.up != a.down {
				c.steps = append(c.steps, step{a.name, b})
				a.do(c, b)
			}
			return
		}
	}
}

// action is an event that can happen to a broker. The weights add up to 100.
type action struct {
	weight int
	name   string
	down   bool // applies to a stopped broker
	do     func(c *cluster, b *broker)
}

func actions() []action {
	return []action{
		{weight: 10, name: "append", do: (*cluster).append},
		{weight: 12, name: "sync", do: func(_ *cluster, b *broker) {
			b.synced = len(b.log)
			if b.set != nil {
				b.set.SetLeaderProgress(b.progress())
			}
		}},
		{weight: 15, name: "send fetch", do: (*cluster).sendFetch},
		{weight: 15, name: "serve fetch", do: func(c *cluster, _ *broker) { c.serveFetch() }},
		{weight: 15, name: "receive fetch", do: (*cluster).receiveFetch},
		{weight: 8, name: "apply metadata", do: func(c *cluster, b *broker) {
			if b.id != c.slow || c.rand.IntN(20) == 0 {
				c.applyMetadata(b)
			}
		}},
		{weight: 9, name: "propose ISR", do: func(c *cluster, _ *broker) { c.proposeISR() }},
		{weight: 4, name: "alter ISR", do: func(c *cluster, _ *broker) {
			if n := len(c.requests); n > 0 {
				c.apply(c.requests[max(0, n-1-c.rand.IntN(4))])
			}
		}},
		{weight: 1, name: "fence", do: (*cluster).fence},
		{weight: 5, name: "unfence", do: func(c *cluster, b *broker) { c.apply(metadata.UnfenceBroker{ID: b.id, Epoch: b.brokerEpoch}) }},
		{weight: 1, name: "crash", do: (*cluster).crash},
		{weight: 4, name: "restart", down: true, do: (*cluster).restart},
		{weight: 1, name: "fence", down: true, do: (*cluster).fence},
	}
}

func (c *cluster) fence(b *broker) { c.apply(metadata.FenceBroker{ID: b.id, Epoch: b.brokerEpoch}) }

// append makes a random leader append a record.
func (c *cluster) append(*broker) {
	if b := c.pick(isLeader); b != nil && c.next < c.maxRecords {
		c.next++
		b.log = append(b.log, entry{c.view(b).LeaderEpoch, c.next})
		b.set.SetLeaderProgress(b.progress())
	}
}

// check verifies the invariants that must hold after every step.
func (c *cluster) check() error {
	for _, b := range c.brokers {
		if b.set == nil {
			continue
		}
		before := b.high
		b.high = b.set.HighWatermark()
		if b.high < before || b.high > int64(len(b.log)) {
			return fmt.Errorf("the high watermark of broker %d goes from %d to %d in a log of %d", b.id, before, b.high, len(b.log))
		}
		for i, e := range b.log[:b.high] {
			if i == len(c.committed) {
				c.committed = append(c.committed, e)
			}
			if c.committed[i] != e {
				return fmt.Errorf("broker %d serves %v at offset %d, where %v was committed", b.id, e, i, c.committed[i])
			}
		}
	}
	for _, id := range c.state().ISR {
		b := c.brokers[id]
		if n := len(c.committed); b.synced < n || !slices.Equal(b.log[:n], c.committed) {
			return fmt.Errorf("broker %d may be elected and lacks some of the %d committed records: it has %v, synced to %d", id, n, b.log, b.synced)
		}
	}
	return nil
}

// run executes steps until an invariant is violated.
func (c *cluster) run(steps int) error {
	for range steps {
		c.step()
		if err := c.check(); err != nil {
			return err
		}
	}
	return nil
}

const stepsPerSeed = 2000

// TestNothingCommittedIsLost simulates one cluster for each seed.
func TestNothingCommittedIsLost(t *testing.T) {
	seeds := testkit.Size[uint64](40, 400)
	committed, truncations := 0, 0
	for seed := range seeds {
		c := newCluster(seed)
		if err := c.run(stepsPerSeed); err != nil {
			for _, s := range c.steps {
				t.Log(s.action, s.to.id)
			}
			t.Fatalf("seed %d: %v", seed, err)
		}
		committed, truncations = committed+len(c.committed), truncations+c.truncations
	}
	if committed < int(seeds)*20 || truncations < int(seeds)/4 {
		t.Errorf("%d records committed and %d truncations in %d clusters: too few to be meaningful", committed, truncations, seeds)
	}
	t.Logf("%d records were committed, and logs were truncated %d times", committed, truncations)
}

// TestPlantedBugsAreFound checks that the simulation above detects known bugs.
func TestPlantedBugsAreFound(t *testing.T) {
	const rareSeed = 2578 // the first that finds the rarest bug
	for name, plant := range map[string]func(c *cluster){
		"a proposal whose response is lost counts as rejected": func(c *cluster) { c.faults.forgetPending = true },
		"a replica joins before it has caught up":              func(c *cluster) { c.faults.joinEarly = true },
		"a replica joins at a new leader's high watermark":     func(c *cluster) { c.faults.joinAtHigh = true },
		"written records count as synced":                      func(c *cluster) { c.faults.countWritten = true },
		"a follower truncates to its high watermark":           func(c *cluster) { c.truncateToHigh = true },
	} {
		t.Run(name, func(t *testing.T) {
			for i := range uint64(10_000) {
				seed := (testkit.Size[uint64](rareSeed, 0) + i) % 10_000
				c := newCluster(seed)
				plant(c)
				if err := c.run(stepsPerSeed); err != nil {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Error("no seed detected the bug")
		})
	}
}
