// Package partition is one partition on this broker: it holds the log, the rules that a batch
// must pass, the producers, and everyone who waits for data to become durable or readable.
//
// Three offsets rule it. The log end is where the next batch goes. The high watermark is what all
// replicas in sync have: in fsync mode, what they have on their disks. Only below it do consumers
// read and acks=all answer. The last stable offset is the high watermark held back by open
// transactions. One mutex orders appends; reads take none.
package partition

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/producer"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// Options are what a partition is made of. Log must have been opened with Producers as its
// replayer, and from then on only the partition uses either.
type Options struct {
	Topic     string
	Index     int32
	TopicID   [16]byte
	NodeID    int32 // this broker
	Log       *commitlog.Log
	Producers *producer.State
	Env       env.Env
	Config    Config
	Logger    *slog.Logger   // nil logs nothing
	Coders    *record.Coders // shared by partitions; nil pools for this one alone
	Meter     Meter          // nil counts nothing
	Faults    Faults         // planted bugs, for tests of the tests
	// MaxLag is how long a follower may be behind before it is asked out of the in-sync set.
	MaxLag time.Duration
	// Sure tells whether nobody can have made another broker the leader unheard; nil is always.
	Sure func() bool
}

// Config is what the topic's configuration says about a partition.
type Config struct {
	Durability      commitlog.Durability
	MinInSync       int // replicas without which acks=all is refused; no more than there are count
	MaxMessageBytes int // of a batch as it is sent; 0 is unlimited
	LogAppendTime   bool
	// BeforeMax and AfterMax bound how far a record's timestamp may lie before and after the
	// broker's clock, in whole milliseconds; 0 or less is unlimited, and less than a millisecond a bound
	// of 0. Only create time is held to them. A bound on the past costs a walk over every record.
	BeforeMax, AfterMax time.Duration
	Compact, Delete     bool // cleanup.policy
	Deep                bool // walk every record of every batch
	// Recompress stores batches under Codec, whatever the producer chose.
	Recompress bool
	Codec      record.Codec
	// MaxDecompressed bounds what a batch may decompress to where records are walked; 0 is
	// DefaultMaxDecompressed.
	MaxDecompressed int
}

// DefaultMaxDecompressed bounds the decompressed size of one batch unless Config says otherwise.
const DefaultMaxDecompressed = 256 << 20

func (c *Config) maxDecompressed() int {
	if c.MaxDecompressed > 0 {
		return c.MaxDecompressed
	}
	return DefaultMaxDecompressed
}

// Meter counts what the partition takes in. Its methods are called on the append path from any
// goroutine and must neither block nor allocate.
type Meter interface {
	Appended(bytes, records int)
	Refused()
	Fetched(bytes int)
}

type noMeter struct{}

func (noMeter) Appended(int, int) {}
func (noMeter) Refused()          {}
func (noMeter) Fetched(int)       {}

// Faults are bugs to plant: with one of them set the crash tests must fail.
type Faults struct {
	AnswerBeforeSync    bool // acks=all answers as soon as the batch is written
	WatermarkBeforeSync bool // the high watermark follows the log end
	MarkerBeforeSync    bool // markers answer as soon as they are written
	StableAtWatermark   bool // open transactions hold nobody back
}

// Partition is one partition of a topic. All methods are safe for concurrent use.
type Partition struct {
	// What a read looks at lies together.
	log   *commitlog.Log
	role  atomic.Uint64 // see packRole
	hw    atomic.Int64
	lso   atomic.Int64
	id    [16]byte
	meter Meter

	topic   string
	index   int32
	nodeID  int32
	env     env.Env
	logger  *slog.Logger
	coders  *record.Coders
	faults  Faults
	scratch sync.Pool // *[]byte, bodies of compressed batches
	config  atomic.Pointer[Config]

	mu        sync.Mutex // orders appends; guards what follows and, with the log, the producers
	producers *producer.State
	replicas  isr.Set // of the present epoch, while this broker leads
	standing  Standing
	verifying map[author]*Verification // nil until the first
	queue     queue
	settling  bool  // somebody answers the waiters that are due
	crowded   bool  // the disk had no room for a batch
	reviewed  int64 // the high watermark at the last review
	timer     env.Timer
	timerAt   time.Time   // when timer fires; zero when it is not armed
	closed    error       // why the partition was closed
	failed    error       // why what is written may never be durable
	silent    atomic.Bool // some follower has told nothing yet
	stateless atomic.Bool // the log was emptied, and the producers with it; see NeedsCheckpoint
	unmarked  atomic.Bool // the leader has removed markers beyond the end of this log
	moved     *MovedError // who leads, nil unless somebody is followed

	watch  watchers
	copies watchers // what feeds followers
	maxLag time.Duration
	sure   func() bool
}

// New returns a partition that leads and follows nobody yet. Its high watermark is the checkpointed one:
// whether more is committed depends on the other replicas. It subscribes to the log's syncs.
func New(o Options) *Partition {
	p := &Partition{
		topic: o.Topic, index: o.Index, id: o.TopicID, nodeID: o.NodeID, log: o.Log, env: o.Env,
		coders: o.Coders, meter: o.Meter, faults: o.Faults, producers: o.Producers, maxLag: o.MaxLag, sure: o.Sure,
	}
	p.logger = slog.New(slog.DiscardHandler)
	if o.Logger != nil {
		p.logger = o.Logger.With(slog.String("topic", o.Topic), slog.Int("partition", int(o.Index)))
	}
	if p.coders == nil {
		p.coders = new(record.Coders)
	}
	if p.meter == nil {
		p.meter = noMeter{}
	}
	p.config.Store(&o.Config)
	hw := max(o.Log.StartOffset(), min(o.Log.CheckpointedHighWatermark(), o.Log.EndOffset()))
	p.hw.Store(hw)
	p.log.SetHighWatermark(hw)
	p.producers.Passed(hw)
	p.lso.Store(p.stable(hw))
	p.failed = p.indexAborted()
	p.stateless.Store(o.Log.Short() && p.emptied())
	p.unmarked.Store(o.Log.PurgedOffset() > o.Log.EndOffset())
	p.role.Store(packRole(0, false))
	o.Log.OnSync(p.synced)
	o.Log.SetKeeper(p)
	return p
}

// Topic is the topic's name.
func (p *Partition) Topic() string { return p.topic }

// Index is the partition's number within its topic.
func (p *Partition) Index() int32 { return p.index }

// TopicID is the id of the topic.
func (p *Partition) TopicID() [16]byte { return p.id }

// SetConfig puts a new topic configuration in force for the appends and reads that follow. The
// durability of the log itself is the log's to change.
func (p *Partition) SetConfig(c Config) {
	p.config.Store(&c)
	p.mu.Lock()
	p.replicas.SetRules(p.rules())
	p.advance()
	p.mu.Unlock()
	p.settle()
}

// Lead makes this broker the leader in the epoch of the state, or tells the leader of a change in the
// same epoch. What all replicas in sync have becomes readable; a sole replica asks nobody. A lower epoch than the
// present one is ignored.
func (p *Partition) Lead(state metadata.Partition) {
	p.mu.Lock()
	epoch, leads := p.leadership()
	if state.LeaderEpoch < epoch || p.closed != nil {
		p.mu.Unlock()
		return
	}
	now := p.env.Clock.Now()
	if leads && state.LeaderEpoch == epoch {
		p.replicas.Update(state, now)
	} else {
		if !leads || state.LeaderEpoch > epoch+1 {
			p.forgetFailed() // their producers may have gone on under another leader
		}
		p.log.AssignEpoch(state.LeaderEpoch)
		p.limitPurged()
		p.replicas = isr.Lead(p.nodeID, state, p.progress(), p.hw.Load(), p.rules(), now)
		p.role.Store(packRole(state.LeaderEpoch, true))
		p.moved = nil
		p.stateless.Store(false) // followers take their producers from this replica now
	}
	p.silent.Store(p.replicas.Silent(-1))
	p.advance()
	if !p.replicas.Enough() {
		p.queue.fail(kerr.NotEnoughReplicasAfterAppend)
	}
	if p.hw.Load() < p.log.EndOffset() {
		p.log.RequestSync()
	}
	p.mu.Unlock()
	p.settle()
	p.watch.notify(p)
	p.copies.notify(p)
}

// MovedError is a NOT_LEADER_OR_FOLLOWER that says who leads now, -1 for nobody. The metadata in force may not say it yet.
type MovedError struct{ Leader, Epoch int32 }

// Error says who leads.
func (e *MovedError) Error() string {
	return fmt.Sprintf("broker %d leads in epoch %d: %v", e.Leader, e.Epoch, e.Unwrap())
}

// Unwrap returns what clients are told.
func (*MovedError) Unwrap() error { return kerr.NotLeaderForPartition }

// Standing is what a follower has to know of the metadata before it truncates its log.
type Standing struct {
	InISR        bool
	UncleanEpoch int32 // the latest leader epoch whose leader may have lacked committed records; 0 for none
}

// SetStanding is called before Follow.
func (p *Partition) SetStanding(s Standing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.standing = s
}

// InSyncSince reports whether this replica was in the ISR when it last heard, and that was in a given leader epoch or later.
func (p *Partition) InSyncSince(epoch int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, leads := p.leadership()
	return known >= epoch && (leads || p.standing.InISR)
}

// Follow makes this broker a follower of a leader in the given epoch. Whoever waits for an append is
// answered NOT_LEADER_OR_FOLLOWER: its outcome is the new leader's to tell.
func (p *Partition) Follow(leader, epoch int32) {
	p.mu.Lock()
	if now, _ := p.leadership(); epoch < now || p.closed != nil {
		p.mu.Unlock()
		return
	}
	p.role.Store(packRole(epoch, false))
	p.moved = &MovedError{leader, epoch}
	p.queue.fail(p.moved)
	p.mu.Unlock()
	p.settle()
	p.watch.notify(p)
	p.copies.notify(p)
}

// Review returns the in-sync set that the leader wants to have instead of the one it knows, and false where that is
// right. lives tells the epoch of a broker's life, 0 while it is not in service.
func (p *Partition) Review(lives func(id int32) int64) (metadata.InSync, bool) {
	now := p.env.Clock.Now()
	want := metadata.InSync{Topic: p.id, Partition: p.index}
	p.mu.Lock()
	if _, leads := p.leadership(); leads {
		want.ISR = p.replicas.Review(now, lives)
		state := p.replicas.State()
		want.LeaderEpoch, want.PartitionEpoch = state.LeaderEpoch, state.PartitionEpoch
		p.advance()
		if high := p.hw.Load(); high > p.reviewed {
			p.reviewed = high
		} else if p.doubtful() {
			p.queue.fail(p.elsewhere()) // those who wait may be served by the broker that has taken over
			p.watch.stir()
		}
	}
	p.mu.Unlock()
	p.settle()
	return want, want.ISR != nil
}

// Crowded tells whether the disk had no room for a batch since the last call. Replicas on other disks may have.
func (p *Partition) Crowded() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	crowded := p.crowded
	p.crowded = false
	return crowded
}

// Close ends the partition's service: every waiter, and every later call, is answered with the
// cause, which must not claim that an append failed for good. The log is not closed.
func (p *Partition) Close(cause error) {
	p.mu.Lock()
	if p.closed != nil {
		p.mu.Unlock()
		return
	}
	p.closed = cause
	epoch, _ := p.leadership()
	p.role.Store(packRole(epoch, false))
	p.queue.fail(cause)
	if p.timer != nil {
		p.timer.Stop()
	}
	p.mu.Unlock()
	p.settle()
	p.watch.notify(p)
	p.copies.notify(p)
}

// Status is a glance at a partition; the offsets were not all true at the same instant.
type Status struct {
	Leader                                bool
	Epoch                                 int32
	Start, End, HighWatermark, LastStable int64
	Size                                  int64 // bytes of the log
	Waiting                               int   // appends and others that wait for the high watermark
}

// Status returns the partition's present offsets and role.
func (p *Partition) Status() Status {
	p.mu.Lock()
	waiting := p.queue.len()
	p.mu.Unlock()
	epoch, leader := p.leadership()
	return Status{
		Leader: leader, Epoch: epoch, Start: p.log.StartOffset(), End: p.log.EndOffset(),
		HighWatermark: p.hw.Load(), LastStable: p.LastStable(), Size: p.log.Size(), Waiting: waiting,
	}
}

// EndOffset is the offset that the next record gets.
func (p *Partition) EndOffset() int64 { return p.log.EndOffset() }

// DeletedOffset is the offset below which other replicas are to delete records.
func (p *Partition) DeletedOffset() int64 { return p.log.DeletedOffset() }

// Leads tells whether this broker leads in an epoch.
func (p *Partition) Leads(epoch int32) bool {
	now, leads := p.leadership()
	return leads && now == epoch
}

// Leading tells whether this broker leads.
func (p *Partition) Leading() bool {
	_, leads := p.leadership()
	return leads
}

// HighWatermark is the offset below which consumers may read.
func (p *Partition) HighWatermark() int64 { return p.hw.Load() }

// LastStable is the offset below which consumers that ask for committed data may read. It is never below
// the log start, where the records of an open transaction may be deleted.
func (p *Partition) LastStable() int64 { return max(p.lso.Load(), p.log.StartOffset()) }

// Producers lists the producers with state on this partition.
func (p *Partition) Producers() []producer.Info {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.producers.Producers()
}

// LastBatches tells compaction what it has to leave of the producers that may write again.
func (p *Partition) LastBatches() map[int64]commitlog.ProducerLast {
	last := map[int64]commitlog.ProducerLast{}
	for _, i := range p.Producers() {
		last[i.ID] = commitlog.ProducerLast{Offset: i.LastOffset, Epoch: i.Epoch}
	}
	return last
}

// ExpireProducers forgets producers that have been idle for the given time and have no open
// transaction, and returns how many.
func (p *Partition) ExpireProducers(idle time.Duration) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetFailed()
	p.log.WithReplayer(func() { n = p.producers.Expire(p.env.Clock.Now().UnixMilli(), idle.Milliseconds()) })
	return n
}

func packRole(epoch int32, leader bool) uint64 {
	role := uint64(uint32(epoch)) << 1
	if leader {
		role |= 1
	}
	return role
}

func (p *Partition) leadership() (epoch int32, leader bool) {
	role := p.role.Load()
	return int32(role >> 1), role&1 != 0
}

// fence checks the leader epoch of a read and demands that this broker leads. Whoever comes with the epoch in which it did
// hears that another one leads now: FENCED_LEADER_EPOCH, which Kafka says then, costs clients seconds of looking.
func (p *Partition) fence(epoch int32) error {
	current, leader := p.leadership()
	if !leader && epoch <= current {
		return p.notLeading()
	}
	return isr.CheckEpoch(epoch, current)
}

func (p *Partition) notLeading() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed != nil {
		return p.closed
	}
	return p.elsewhere()
}

// elsewhere says who leads, as far as that is known. The caller holds the mutex.
func (p *Partition) elsewhere() error {
	if p.moved != nil {
		return p.moved
	}
	return kerr.NotLeaderForPartition
}
