package replicafetcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

const (
	dialTimeout = 2 * time.Second
	// grace is how long a leader may be silent beyond the time that a request waits for records.
	grace = 5 * time.Second
	// retry is how long a fetcher waits after a failure.
	retry = 50 * time.Millisecond
	// soon is how long a partition waits after its first failure. Mostly the new leader hears of its election a moment
	// later, and producers wait meanwhile. A partition that fails again waits twice as long each time, up to seldom.
	soon   = 10 * time.Millisecond
	seldom = time.Second
	// logAfterFailures is the number of consecutive failures at which a partition logs an error, after about a second.
	logAfterFailures = 8
)

// follower is one partition that follows a leader in one epoch.
type follower struct {
	partition.Watch
	id        peer.PartitionID
	partition *partition.Partition
	epoch     int32
	fetcher   *fetcher

	// What follows is the fetcher's to guard.
	asked    bool  // for the records behind the log
	queued   bool  // its progress is to be told
	synced   int64 // as it was told last
	failures int   // consecutive failures
	rests    bool  // it waits so long
	gone     bool
	begins   bool // it waits for a checkpoint, and takes nothing else meanwhile
}

// Advanced has the progress of a sync told. A log that was found damaged counts as shorter, and its records are asked for again.
func (c *follower) Advanced(p *partition.Partition) {
	told := c.fetcher.toldOf(c) // first: a request that leaves in between must not look like a loss
	switch _, synced := p.Tail(); {
	case synced > told:
		c.fetcher.tell(c)
	case synced < told:
		c.fetcher.again(c, nil)
	}
}

// fetcher follows one leader.
type fetcher struct {
	o      *Options
	leader int32
	wake   chan struct{} // has room for one: there is something to tell

	beginning sync.WaitGroup // requests for checkpoints
	turns     chan struct{}  // has room for those that run at a time

	mu     sync.Mutex
	copies map[peer.PartitionID]*follower
	due    []*follower // each once
	left   []peer.PartitionID
	failed error     // nil once the leader answers
	since  time.Time // it has failed
	said   string    // what was logged last, and when
	saidAt time.Time
}

func newFetcher(o *Options, leader int32) *fetcher {
	return &fetcher{
		o: o, leader: leader, wake: make(chan struct{}, 1), turns: make(chan struct{}, checkpointsAtOnce),
		copies: map[peer.PartitionID]*follower{},
	}
}

func (f *fetcher) add(c *follower) {
	f.mu.Lock()
	f.copies[c.id] = c // before anything can be told of it: the answer would be taken for an old one
	f.mu.Unlock()
	c.Watcher = c
	c.partition.WatchEnd(&c.Watch)
	f.tell(c)
}

func (f *fetcher) remove(c *follower) {
	c.Cancel()
	f.mu.Lock()
	defer f.mu.Unlock()
	c.gone = true
	delete(f.copies, c.id)
	f.left = append(f.left, c.id)
	f.stir()
}

// toldOf is how far the leader knows a log to be synced.
func (f *fetcher) toldOf(c *follower) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return c.synced
}

// tell has the progress of a partition told with the next request.
func (f *fetcher) tell(c *follower) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !c.queued && !c.gone {
		c.queued = true
		f.due = append(f.due, c)
	}
	f.stir()
}

func (f *fetcher) stir() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// run keeps a connection to the leader while there is anything to follow.
func (f *fetcher) run(ctx context.Context) error {
	defer f.beginning.Wait()
	for f.wanted(ctx) {
		if err := f.session(ctx); ctx.Err() == nil {
			f.report(err)
			env.Sleep(ctx, f.o.Clock, retry)
		}
	}
	return nil
}

// wanted waits until there is something to follow, and tells whether that came before ctx ended.
func (f *fetcher) wanted(ctx context.Context) bool {
	for {
		f.mu.Lock()
		n := len(f.copies)
		f.mu.Unlock()
		if n > 0 {
			return ctx.Err() == nil
		}
		select {
		case <-f.wake:
		case <-ctx.Done():
			return false
		}
	}
}

// repeatAfter is how long the same failure is not logged again.
const repeatAfter = time.Minute

// report takes why nothing is fetched, or nil, and logs what is new.
func (f *fetcher) report(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.o.Clock.Now()
	if f.failed == nil || err == nil {
		f.since = now
	}
	f.failed = err
	if err == nil {
		return
	}
	said := err.Error()
	if peer.Gone(err) {
		said = "gone" // the text has ports, which change
	}
	if said == f.said && now.Sub(f.saidAt) < repeatAfter {
		return
	}
	f.said, f.saidAt = said, now
	f.o.Logger.Warn("a leader cannot be followed", slog.Int("leader", int(f.leader)), slog.Any("error", err))
}

// vanished tells whether the connection to the leader has just ended, and none has worked since.
func (f *fetcher) vanished() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failed != nil && len(f.copies) > 0 && peer.Gone(f.failed) && f.o.Clock.Now().Sub(f.since) < mourning
}

// knock finds out whether anybody is at the address of the leader. It asks on a pooled connection, so it dials only after that
// has ended.
//
// It waits for a response. An open port is no sign of life: a process that is just ending may close it last. A fixed pause
// instead of a request would be too short on a busy machine, or slow down all requests for metadata.
func (f *fetcher) knock(ctx context.Context) {
	f.mu.Lock()
	n := len(f.copies)
	f.mu.Unlock()
	addr := f.o.Address(f.leader)
	if n == 0 || addr == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastBreath)
	defer cancel()
	if err := f.o.Peers.Call(ctx, addr, peer.KeyIntroduce, struct{}{}, new(struct{})); peer.Gone(err) {
		f.report(err)
	}
}

// lastBreath is how long the end of a process may take, once its clients have seen it. A machine that does not answer in that
// time is for others to judge.
const lastBreath = 100 * time.Millisecond

// mourning is how long another broker may need to take over from one that has died. A leader that cannot be reached for
// longer can be reached by others.
const mourning = 5 * time.Second

var errAlone = errors.New("there is no address for the leader, or this broker is not registered yet")

// session follows the leader over one connection until that fails.
func (f *fetcher) session(ctx context.Context) error {
	addr, epoch := f.o.Address(f.leader), f.o.Epoch()
	if addr == "" || epoch == 0 {
		return errAlone
	}
	g, live := errgroup.WithContext(ctx)
	g.Go(func() error { return f.watchAddress(live, addr) })
	g.Go(func() error {
		dialing, cancel := context.WithTimeout(live, dialTimeout)
		conn, err := f.o.Peers.Dial(dialing, addr)
		cancel()
		if err != nil {
			return err
		}
		f.anew()
		context.AfterFunc(live, func() { _ = conn.Close() })
		var open atomic.Int32 // requests that wait for an answer
		g.Go(func() error { return f.send(live, conn, epoch, &open) })
		return f.receive(live, conn, &open)
	})
	return g.Wait()
}

// addressCheck is how often a session compares the leader's address with the one that it has dialed.
const addressCheck = 250 * time.Millisecond

// watchAddress returns an error once the leader has another address. The connection to the old one need not fail: another
// broker may have taken that address, or packets to it may be dropped.
func (f *fetcher) watchAddress(ctx context.Context, addr string) error {
	due, stop := env.Every(f.o.Clock, addressCheck)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-due:
		}
		if now := f.o.Address(f.leader); now != addr {
			return fmt.Errorf("the leader has moved from %s to %q", addr, now)
		}
	}
}

// anew has everything told: the leader knows nothing of a new connection.
func (f *fetcher) anew() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.due, f.left = f.due[:0], f.left[:0]
	for _, c := range f.copies {
		c.asked, c.queued, c.synced = false, true, -1
		f.due = append(f.due, c)
	}
	f.stir()
}

// send tells the leader what is new, and sees to it that a request always waits for records.
func (f *fetcher) send(ctx context.Context, conn *peer.Conn, epoch int64, open *atomic.Int32) error {
	r := peer.CopyRequest{Node: f.o.NodeID, Epoch: epoch, MaxWait: int32(f.o.MaxWait.Milliseconds()), MaxBytes: int32(f.o.MaxBytes)}
	for {
		select {
		case <-f.wake:
		case <-ctx.Done():
			return nil
		}
		f.fill(&r)
		if len(r.Parts) == 0 && open.Load() > 0 {
			continue
		}
		open.Add(1)
		if err := conn.Send(peer.KeyCopy, r.Append); err != nil {
			return fmt.Errorf("ask for records: %w", err)
		}
	}
}

// fill puts into a request what there is to tell.
func (f *fetcher) fill(r *peer.CopyRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r.Parts = r.Parts[:0]
	for _, id := range f.left {
		r.Parts = append(r.Parts, peer.CopyAsk{PartitionID: id, Leave: true})
	}
	for _, c := range f.due {
		if c.queued = false; c.gone {
			continue
		}
		ask := peer.CopyAsk{PartitionID: c.id, LeaderEpoch: c.epoch, Wants: !c.asked}
		ask.Tail, ask.Synced = c.partition.Tail()
		c.asked, c.synced = true, ask.Synced
		r.Parts = append(r.Parts, ask)
	}
	f.due, f.left = f.due[:0], f.left[:0]
}

// receive takes answers until the connection ends.
func (f *fetcher) receive(ctx context.Context, conn *peer.Conn, open *atomic.Int32) error {
	conn.Patience(f.o.MaxWait + grace)
	for {
		b, err := conn.Receive()
		if err != nil {
			return fmt.Errorf("wait for records: %w", err)
		}
		answer, err := peer.ReadCopyAnswer(b)
		if err != nil {
			return err
		}
		f.report(nil)
		for {
			part, records, more, err := answer.Next()
			if err != nil {
				return err
			}
			if !more {
				break
			}
			f.take(ctx, &part, records)
		}
		open.Add(-1)
		f.stir()
	}
}

// take brings one partition in line with what its leader tells. Whatever is wrong with it holds up no other one.
func (f *fetcher) take(ctx context.Context, part *peer.CopyPart, records []byte) {
	c := f.addressee(part)
	if c == nil {
		return
	}
	err := kerr.ErrorForCode(part.Code)
	switch tail, _ := c.partition.Tail(); {
	case err != nil:
	case len(records) > 0 && part.At.End != tail.End:
	case part.Again:
		err = c.partition.CopyAgain(c.epoch)
	case part.Parted:
		err = c.partition.Cut(c.epoch, part.At)
	case c.partition.MissedPurge(part.Purged, part.LogStart):
		err = c.missedPurge(part)
	default:
		if err = c.partition.InheritPurged(part.Purged); err != nil {
			break
		}
		if c.partition.NeedsCheckpoint(c.epoch, records, part.LogStart) && f.o.Level(f.leader) >= peer.KnowsCheckpoint {
			f.begin(ctx, c)
			return
		}
		err = c.partition.Copy(c.epoch, records, part.HighWatermark, part.LogStart)
	}
	if err != nil || part.Parted || part.Records >= 0 {
		f.again(c, err)
	}
}

// addressee returns the follower that a part is for, or nil if it answers a request of an earlier epoch, or for a log that is
// being replaced.
func (f *fetcher) addressee(part *peer.CopyPart) *follower {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c := f.copies[part.PartitionID]; c != nil && part.LeaderEpoch == c.epoch && !c.begins {
		return c
	}
	return nil
}

// missedPurge empties a log that lacks tombstones or markers which the leader has removed, if the leader sends records for it
// all the same. Committed records are saved first, because only the leader knows whether its own log is whole. An answer with
// nothing but the high watermark is ignored: the leader has yet to see how far this log reaches, and decides then.
func (c *follower) missedPurge(part *peer.CopyPart) error {
	if part.Records < 0 {
		return nil
	}
	return c.partition.SaveAndCopyAgain(c.epoch)
}

// again has the records behind a log asked for once more: at once, or a while after a failure.
func (f *fetcher) again(c *follower, err error) {
	f.mu.Lock()
	if err != nil && c.rests { // the leader says the same to whatever it was told meanwhile
		f.mu.Unlock()
		return
	}
	if c.failures++; err == nil {
		c.failures = 0
	}
	failures := c.failures
	c.rests = err != nil
	f.mu.Unlock()
	ask := func() {
		f.mu.Lock()
		c.asked, c.rests = false, false
		f.mu.Unlock()
		f.tell(c)
	}
	switch {
	case err == nil:
		ask()
		return
	case errors.Is(err, commitlog.ErrOffline):
		return // for good
	}
	f.o.Clock.AfterFunc(env.Backoff{Min: soon, Max: seldom}.Delay(failures), ask)
	if failures == logAfterFailures && !errors.Is(err, commitlog.ErrNoSpace) { // a full disk is told of once
		f.o.Logger.Error("a partition cannot be copied from its leader", slog.String("topic", c.partition.Topic()),
			slog.Int("partition", int(c.partition.Index())), slog.Int("leader", int(f.leader)), slog.Any("error", err))
	}
}
