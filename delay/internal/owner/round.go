package owner

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// The commands for the request and the response of a [barrier] round.
const (
	opRoundRequest delayformat.Op = "meet" // asks all owners to publish the commands and claims in their tiers
	opRoundAck     delayformat.Op = "met"  // one owner has done so
)

// RoundAck confirms that an owner has read everything written to its tiers before the commands that precede offset Next.
type RoundAck struct {
	Partition int32  `json:"partition"`
	Next      int64  `json:"next"`
	Layout    uint64 `json:"layout,omitempty"` // see Options; 0 from earlier versions
}

// startupBarrier keeps a starting owner from sending anything until its first round is complete.
//
// Invariant: commands that were written during downtime are applied before overdue records are sent. For example, a
// record is due at 10:00, the service stops at 9:00, a producer writes a cancel to another partition at 9:30, and the
// service restarts at 11:00. The record is overdue and already in the index, but the cancel reaches this owner only
// after the other partition's owner has read it and forwarded it to the command topic.
//
// The [barrier] alone would hold back that record, but would defer it and let later records overtake it after
// stallTimeout. Holding the whole timeline keeps the backlog in due-time order while the owners catch up.
//
// Waiting without a limit was rejected, because one partition without an owner would stop all delivery. So the wait ends
// startupTimeout after this owner last made progress on its own backlog. Records with an id still wait for the round.
type startupBarrier struct {
	ends  map[uint32]int64 // end offsets of the logs at startup
	until time.Time        // when the owner stops waiting
}

// startupTimeout is how long an owner waits for the other owners after it has read its own tiers. Some of them may not
// be running. After that it sends the records that have no id.
const startupTimeout = 10 * time.Second

// beginStartup publishes the claims that an earlier version omitted, and starts the first round.
func (o *Owner) beginStartup(ctx context.Context) error {
	o.barrier, o.stall, o.verified = newBarrier(), stall{}, make(chan struct{}, 1)
	if err := o.barrier.deferral.restore(o.tl, o.now()); err != nil {
		return err
	}
	if o.tl.Next(o.Commands) == 0 { // a new command topic: the others may not have read the claims in the old one
		o.tl.ForgetClaims()
	}
	if err := o.tl.Announce(o.now(), func(s *timeline.Step) error { return o.commit(ctx, s, nil) }); err != nil {
		return err
	}
	ends, err := o.ends(ctx, false)
	if err != nil {
		return err
	}
	if err := o.startRound(ctx); err != nil {
		return err
	}
	ends[o.Commands] = o.barrier.pending.offset + 1
	o.startup = startupBarrier{ends: ends, until: o.Clock.Now().Add(startupTimeout)}
	return nil
}

// startRound sends a request to the owners of all partitions, including this one, unless a round is in flight.
func (o *Owner) startRound(ctx context.Context) error {
	if o.barrier.pending != nil {
		return nil
	}
	now, ingested := o.now(), map[uint32]int64{}
	for log := range o.tl.Progress().Logs { // includes deleted tiers
		ingested[log] = o.tl.Next(log)
	}
	for _, l := range o.Logs {
		ingested[l.Number] = o.tl.Next(l.Number)
	}
	request, err := Command{Op: opRoundRequest, Stable: o.barrier.started > 0}.Record()
	if err != nil {
		return err
	}
	o.verifying.Go(func() { o.verify(ctx) })
	if err := o.produce(ctx, []*kgo.Record{request}); err != nil {
		return err
	}
	o.barrier.begin(now, request.Offset, ingested, max(o.Partitions, o.Partition+1))
	return nil
}

// verifyTimeout bounds one attempt to verify the layout, and verifyBackoff is the delay before the next.
const verifyTimeout, verifyBackoff = 5 * time.Second, time.Second

// verify signals o.verified once the layout is known to be current. It runs concurrently with the loop, so that it holds
// up no other record. If the layout has changed, it retries until the service stops this owner.
func (o *Owner) verify(ctx context.Context) {
	for attempt := 1; o.Verify != nil; attempt++ {
		limited, cancel := context.WithTimeout(ctx, verifyTimeout)
		err := o.Verify(limited, o.Layout)
		if cancel(); err == nil {
			break
		}
		if attempt == 2 && ctx.Err() == nil { // the first failure is normal after a change
			o.Log.Warn("cannot verify the partitions of the tiers; records with a delay.id wait; retrying",
				slog.Int("partition", int(o.Partition)), slog.Any("error", err))
		}
		if !env.Sleep(ctx, o.Clock, verifyBackoff) {
			return
		}
	}
	env.Notify(o.verified)
}

// extend restarts the timeout while the owner is still reading the backlog that existed at startup.
func (b *startupBarrier) extend(log uint32, from int64, now time.Time) {
	if from < b.ends[log] {
		b.until = now.Add(startupTimeout)
	}
}

// startupWait returns how much longer the startup barrier blocks delivery. It also warns about a stuck round.
func (o *Owner) startupWait() time.Duration {
	if wait := o.startup.until.Sub(o.Clock.Now()); wait > 0 && o.barrier.done.number == 0 {
		return wait
	}
	if r := o.barrier.pending; o.barrier.age(o.now()) >= startupTimeout.Milliseconds() && !r.warned && len(r.missing) > 0 {
		r.warned = true
		o.Log.Warn("partitions do not respond; records with a delay.id wait for them, because a replacement or cancel may be there",
			slog.Int("partition", int(o.Partition)), slog.Any("unresponsive", slices.Sorted(maps.Keys(r.missing))))
	}
	return 0
}

// scanLimit bounds the records that one index scan reads. scanRate bounds the average records per millisecond that scans
// for ready records read; a higher rate would slow down the round that those records wait for.
const scanLimit, scanRate = 100_000, 50

// stall tracks records that are ready but blocked by one that is not cleared.
type stall struct {
	nextLookahead, nextScan int64 // earliest times of the next scans

	blocked timeline.Key // the first ready record at the last scan
	since   int64        // when that was first seen; 0 if there was none
}

// find returns the key of the first record in a time range whose cleared state is the given one, and how many precede it.
func (o *Owner) find(from, to int64, cleared bool) (k timeline.Key, ok bool, seen int64, err error) {
	for e, err := range timeline.Between(o.db, timeline.Key{Due: from}, to+1) {
		if err != nil || o.barrier.cleared(e.Key, e.ID, e.When()) == cleared {
			return e.Key, err == nil, seen, err
		}
		if seen++; seen == scanLimit {
			break
		}
	}
	return k, false, seen, nil
}

// prepareRound starts a round if a record that is due soon needs one. due is the first record's due time. It returns how
// many milliseconds may pass before the next call.
func (o *Owner) prepareRound(ctx context.Context, now, due int64) (int64, error) {
	switch {
	case !o.tl.HasIDs():
		return idle.Milliseconds(), nil
	case due-lookahead > now:
		return due - lookahead - now, nil
	case o.barrier.pending != nil || now < o.stall.nextLookahead:
		return scanInterval, nil
	}
	o.stall.nextLookahead = now + scanInterval
	_, needed, _, err := o.find(now, now+lookahead, false)
	if needed {
		err = o.startRound(ctx)
	}
	return scanInterval, err
}

// next returns the step that sends up to n due records, or nil if they wait for a round. Normally a record that is not
// cleared stops the timeline for the few milliseconds that its round takes, which keeps the order. If that holds up ready
// records for too long, the step includes it, and [Owner.prepare] defers it.
func (o *Owner) next(ctx context.Context, now, due int64, n int) (*timeline.Step, error) {
	s, err := o.tl.FireWhile(now, n, batchBytes, o.barrier.cleared)
	if s != nil || err != nil {
		return s, err
	}
	if err := o.startRound(ctx); err != nil {
		return nil, err
	}
	st := &o.stall
	if now < st.nextScan {
		return nil, nil
	}
	blocked, ok, seen, err := o.find(due, now, true)
	switch {
	case !ok:
		st.since = 0
	case st.since == 0 || blocked != st.blocked:
		st.blocked, st.since = blocked, now
	}
	if ok && max(now-st.since, o.barrier.age(now)) >= stallTimeout {
		return o.tl.Fire(now, n, batchBytes)
	}
	st.nextScan = o.now() + max(scanInterval, seen/scanRate)
	return nil, err
}

// commandRetention is how long the command topic keeps what all owners have applied, in milliseconds. It leaves the owner
// of a new partition time to start.
const commandRetention = 60 * 60 * 1000

// obsoleteCommands returns an offset before which the command topic can be deleted, or 0. Claims and rounds would otherwise
// fill it for a month. Every owner commits its position with its response, so none needs what precedes a completed round.
// While the service is paused nothing is deleted: a new partition has to find that command.
func (o *Owner) obsoleteCommands(now int64) (offset int64) {
	if o.tl.Progress().Paused || o.commandTrim.offset > 0 && now-o.commandTrim.at < commandRetention {
		return 0
	}
	offset, o.commandTrim.offset, o.commandTrim.at = o.commandTrim.offset, o.barrier.done.offset, now
	return offset
}
