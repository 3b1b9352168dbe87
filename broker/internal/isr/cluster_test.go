package isr

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// cluster is one partition on three brokers, with the commands of the real metadata. Everything that takes time in
// life is a step of its own, and the steps come in any order: messages are late, lost and repeated, brokers learn
// of changes at different times, and a crash takes what was not synced.
type cluster struct {
	rand      *rand.Rand
	now       time.Time
	lag       time.Duration
	images    []*metadata.Image // the newest last
	brokers   []*broker
	requests  []metadata.ChangeInSync
	late      []*fetch // requests whose followers wait no more; they may arrive all the same
	slow      int32    // a broker that seldom hears of changes; -1 for none
	next      int
	all       int // so many records are appended, and then the partition is idle
	parts     int // how often a follower's log parted from its leader's
	faults    faults
	cutToHigh bool // a bug to plant: a follower cuts its log at its high watermark when its leader changes (KIP-101)

	actions   []action
	committed []entry // what a leader has served once
	steps     []step  // what happened, for people
}

// step is something that has happened.
type step struct {
	what string
	to   *broker
}

type entry struct {
	epoch int32
	value int
}

// broker is one replica. Its log survives a crash up to synced.
type broker struct {
	id     int32
	up     bool
	life   int64 // the broker's epoch
	bare   bool  // its disk was replaced, and the metadata does not know yet
	log    []entry
	synced int
	high   int64
	seen   int // the image that it knows
	set    *Set
	fetch  *fetch
}

// fetch is a follower's request under way, with the answer once there is one.
type fetch struct {
	from     int32
	life     int64
	epoch    int32
	tail     Tail
	synced   int64
	answered bool
	at       Tail
	parted   bool
	records  []entry
	high     int64
}

func newCluster(seed uint64) *cluster {
	c := &cluster{rand: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1000, 0), images: []*metadata.Image{metadata.Empty()}, actions: actions()}
	c.slow, c.all = int32(c.rand.IntN(4))-1, math.MaxInt
	if seed%5 == 4 { // disks are replaced here, and the partition is idle for long: a broker that was in sync once seems to be so still
		c.all = 1 + c.rand.IntN(50)
		c.actions = slices.Insert(c.actions, 0, action{weight: 3, name: "get another disk", down: true, do: (*cluster).replace})
	}
	if c.lag = 10 * time.Second; seed%2 == 0 {
		c.lag = math.MaxInt64 // nobody is ever late
	}
	for id := range int32(3) {
		c.apply(metadata.RegisterBroker{ClusterID: "c", Broker: metadata.Broker{ID: id}})
		c.brokers = append(c.brokers, &broker{id: id, up: true, life: int64(len(c.images) - 1)})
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

// EpochEnd is that of the broker's log, in which a leader has begun its own epoch.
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

func (b *broker) cut(end int) {
	b.log = b.log[:end:end]
	b.synced = min(b.synced, end)
	b.high = min(b.high, int64(end))
}

// learn has a broker see a later image.
func (c *cluster) learn(b *broker) {
	before := c.view(b)
	b.seen += c.rand.IntN(len(c.images) - b.seen)
	v := c.view(b)
	if v.LeaderEpoch == before.LeaderEpoch {
		if b.set != nil {
			b.set.Update(v, c.now)
		}
		return
	}
	c.begin(b)
}

// begin gives a broker its role in an epoch that is new to it.
func (c *cluster) begin(b *broker) {
	c.abandon(b)
	b.set = nil
	v := c.view(b)
	if v.Leader != b.id && c.cutToHigh {
		b.cut(int(b.high))
	}
	if v.Leader == b.id {
		s := Lead(b.id, v, b.progress(), b.high, Rules{Synced: true, MinInSync: 1, MaxLag: c.lag}, c.now)
		s.faults = c.faults
		b.set = &s
	}
}

// abandon has a follower wait no more for an answer.
func (c *cluster) abandon(b *broker) {
	if b.fetch != nil {
		c.late = append(c.late, b.fetch)
	}
	b.fetch = nil
}

// ask has a follower ask its leader, unless it waits for an answer.
func (c *cluster) ask(b *broker) {
	if v := c.view(b); b.fetch == nil && b.set == nil && v.Leader >= 0 {
		tail := c.history(b).tail()
		tail.End = int64(len(b.log))
		b.fetch = &fetch{from: b.id, life: b.life, epoch: v.LeaderEpoch, tail: tail, synced: int64(b.synced)}
	}
}

// some returns one of the brokers of which f is true, or nil.
func (c *cluster) some(f func(b *broker) bool) *broker {
	those := slices.DeleteFunc(slices.Clone(c.brokers), func(b *broker) bool { return !f(b) })
	if len(those) == 0 {
		return nil
	}
	return those[c.rand.IntN(len(those))]
}

func leads(b *broker) bool { return b.set != nil }

// answer has a broker that leads take the request of some follower.
func (c *cluster) answer() {
	l, f := c.some(leads), c.some(func(b *broker) bool { return b.fetch != nil && !b.fetch.answered })
	var r *fetch
	if f != nil {
		r = f.fetch
	}
	if len(c.late) > 0 && c.rand.IntN(8) == 0 {
		r = c.late[c.rand.IntN(len(c.late))]
	}
	if r == nil || r.answered || l == nil || l.id == r.from {
		return
	}
	if from, ok := c.images[l.seen].Broker(r.from); !ok || from.Epoch != r.life || CheckEpoch(r.epoch, c.view(l).LeaderEpoch) != nil {
		return
	}
	at, parted, err := Parting(c.history(l), r.tail)
	if err != nil {
		return
	}
	if r.answered, r.at, r.parted = true, at, parted; parted {
		return
	}
	if l.set.Fetched(r.from, r.life, Progress{r.tail.End, r.synced}, c.now) == nil && r.tail.End <= int64(len(l.log)) {
		rest := l.log[r.tail.End:]
		r.records, r.high = slices.Clone(rest[:min(len(rest), 1+c.rand.IntN(20))]), l.set.HighWatermark()
	}
}

// take has a follower take its answer.
func (c *cluster) take(b *broker) {
	r := b.fetch
	if r == nil || !r.answered {
		return
	}
	b.fetch = nil
	if r.parted {
		c.parts++
		b.cut(int(Cut(c.history(b), int64(len(b.log)), r.at)))
		return
	}
	b.log = append(b.log, r.records...)
	if c.rand.IntN(8) == 0 { // most followers hear late of what is committed
		b.high = max(b.high, min(r.high, int64(len(b.log))))
	}
}

func (c *cluster) crash(b *broker) {
	c.abandon(b)
	b.up, b.set = false, nil
	b.cut(b.synced + c.rand.IntN(len(b.log)-b.synced+1))
	b.high = min(b.high, int64(c.rand.IntN(len(b.log)+1))) // the checkpoint is old
}

// replace gives a broker that does not run an empty disk, once nobody counts on it.
func (c *cluster) replace(b *broker) {
	c.fence(b)
	if !slices.Contains(c.state().ISR, b.id) {
		b.cut(0)
		b.bare = true
	}
}

// restart begins another life of a broker. It registers before it serves.
func (c *cluster) restart(b *broker) {
	b.up, b.synced = true, len(b.log) // recovery syncs what it keeps
	self := metadata.RegisterBroker{ClusterID: "c", Broker: metadata.Broker{ID: b.id, Fenced: c.rand.IntN(2) == 0}}
	if b.bare {
		b.bare, self.Lost.Logs = false, []metadata.PartitionID{{Topic: metadata.ID{1}}}
	}
	c.apply(self)
	b.life, b.seen = int64(len(c.images)-1), len(c.images)-1
	c.begin(b)
}

// review has a leader ask for another in-sync set. The request may be lost, or come more than once and late.
func (c *cluster) review() {
	passed := time.Duration(c.rand.IntN(300)) * time.Millisecond
	if c.rand.IntN(8) == 0 {
		passed *= 20
	}
	c.now = c.now.Add(passed)
	b := c.some(leads)
	if b == nil {
		return
	}
	v := c.view(b)
	if want := b.set.Review(c.now, c.images[b.seen].Life); want != nil {
		in := metadata.InSync{Topic: metadata.ID{1}, LeaderEpoch: v.LeaderEpoch, PartitionEpoch: v.PartitionEpoch, ISR: want}
		c.requests = append(c.requests, metadata.ChangeInSync{Broker: b.id, Epoch: b.life, Partitions: []metadata.InSync{in}})
	}
}

// step lets one thing happen.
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

// action is something that can happen to a broker. The weights of all are 100.
type action struct {
	weight int
	name   string
	down   bool // happens to a broker that does not run
	do     func(c *cluster, b *broker)
}

func actions() []action {
	return []action{
		{weight: 10, name: "append", do: (*cluster).append},
		{weight: 12, name: "sync", do: func(_ *cluster, b *broker) {
			b.synced = len(b.log)
			if b.set != nil {
				b.set.Own(b.progress())
			}
		}},
		{weight: 15, name: "ask", do: (*cluster).ask},
		{weight: 15, name: "answer", do: func(c *cluster, _ *broker) { c.answer() }},
		{weight: 15, name: "take", do: (*cluster).take},
		{weight: 8, name: "learn", do: func(c *cluster, b *broker) {
			if b.id != c.slow || c.rand.IntN(20) == 0 {
				c.learn(b)
			}
		}},
		{weight: 9, name: "review", do: func(c *cluster, _ *broker) { c.review() }},
		{weight: 4, name: "request", do: func(c *cluster, _ *broker) {
			if n := len(c.requests); n > 0 {
				c.apply(c.requests[max(0, n-1-c.rand.IntN(4))])
			}
		}},
		{weight: 1, name: "fence", do: (*cluster).fence},
		{weight: 5, name: "unfence", do: func(c *cluster, b *broker) { c.apply(metadata.UnfenceBroker{ID: b.id, Epoch: b.life}) }},
		{weight: 1, name: "crash", do: (*cluster).crash},
		{weight: 4, name: "restart", down: true, do: (*cluster).restart},
		{weight: 1, name: "fence", down: true, do: (*cluster).fence},
	}
}

func (c *cluster) fence(b *broker) { c.apply(metadata.FenceBroker{ID: b.id, Epoch: b.life}) }

// append has some leader append a record.
func (c *cluster) append(*broker) {
	if b := c.some(leads); b != nil && c.next < c.all {
		c.next++
		b.log = append(b.log, entry{c.view(b).LeaderEpoch, c.next})
		b.set.Own(b.progress())
	}
}

// check looks at what must hold after every step.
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

// run takes steps until something is wrong.
func (c *cluster) run(steps int) error {
	for range steps {
		c.step()
		if err := c.check(); err != nil {
			return err
		}
	}
	return nil
}

const stepsOfASeed = 2000

// TestNothingCommittedIsLost runs one cluster a seed.
func TestNothingCommittedIsLost(t *testing.T) {
	seeds := uint64(400)
	if testing.Short() {
		seeds = 40
	}
	committed, parts := 0, 0
	for seed := range seeds {
		c := newCluster(seed)
		if err := c.run(stepsOfASeed); err != nil {
			for _, s := range c.steps {
				t.Log(s.what, s.to.id)
			}
			t.Fatalf("seed %d: %v", seed, err)
		}
		committed, parts = committed+len(c.committed), parts+c.parts
	}
	if committed < int(seeds)*20 || parts < int(seeds)/4 {
		t.Errorf("%d records committed and %d logs cut in %d clusters: too few to tell anything", committed, parts, seeds)
	}
	t.Logf("%d records were committed, and logs cut %d times", committed, parts)
}

// TestPlantedBugsAreFound tests the test above.
func TestPlantedBugsAreFound(t *testing.T) {
	if testing.Short() {
		t.Skip("runs thousands of clusters")
	}
	for name, plant := range map[string]func(c *cluster){
		"a request whose answer is lost counts as refused": func(c *cluster) { c.faults.forgetAsked = true },
		"a replica joins before it has caught up":          func(c *cluster) { c.faults.joinEarly = true },
		"a replica joins at the watermark of a new leader": func(c *cluster) { c.faults.joinAtHigh = true },
		"what is written counts as synced":                 func(c *cluster) { c.faults.countWritten = true },
		"a follower cuts its log at its high watermark":    func(c *cluster) { c.cutToHigh = true },
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(10_000) {
				c := newCluster(seed)
				plant(c)
				if err := c.run(stepsOfASeed); err != nil {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Error("nobody noticed")
		})
	}
}
