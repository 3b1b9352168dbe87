// Package owner works for one partition of all tiers: it reads what comes, sends what is due, and keeps
// what the timeline says of it in Kafka, in the same transactions.
//
// Whoever has the transactional ids of a partition owns it. A new owner fences the one before it, reads how far that
// was, and goes on there.
package owner

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/statestore"
)

// Log is a topic of which a timeline reads a partition.
type Log struct {
	Tier   delayformat.Tier
	Number uint32 // stands for the topic; another one with its name has another number
}

// Options are what an owner is made of.
type Options struct {
	Partition  int32
	Partitions int32              // how many there are, each with an owner
	Logs       []Log              // of the tiers that have the partition
	Tiers      []delayformat.Tier // all of the list, also those whose topics were deleted
	Commands   uint32             // the number of the topic with the commands
	Cluster    kafka.Cluster
	Engine     statestore.Engine
	Dir        string // of the indexes
	Clock      env.Clock
	Watch      *Watch // of all owners of the process
	FS         env.FS
	CatchUp    int           // records a second that may be sent late, 0 for any number
	Chores     time.Duration // how often the logs are cut off
	Counts     *Counts
	Log        *slog.Logger

	// Layout identifies the tiers and partitions that all owners read together. Verify returns an error unless the cluster has
	// that layout now; nil is for one that cannot change.
	Layout uint64
	Verify func(ctx context.Context, layout uint64) error
}

// Owner is the owner of one partition.
type Owner struct {
	Options
	tiers   map[uint32]delayformat.Tier
	numbers map[string]uint32

	turns   turns       // send
	cl      *kgo.Client // reads
	adm     *kadm.Client
	targets targets
	large   map[string]bool // topics that get large records
	tl      *timeline.Timeline
	orders  []order // commands that wait until all before them was read
	meeting meeting
	barrier barrier
	stall   stall
	unknown []string              // headers that were reported
	starts  map[uint32]int64      // where the logs begin
	cuts    chan map[uint32]int64 // tells where they begin after a cut, nil while none is under way
	index   string                // the folder of the index in use, "" for one that has none

	verifying sync.WaitGroup
	verified  chan struct{} // signalled once for each round

	brake     brake
	endsRetry time.Time // see findEnds

	trim struct{ offset, at int64 } // of the command topic: see obsoleteCommands

	overdue struct{ since, until int64 } // records that were put off: since when the first of them is due, until when the last one waits

	db     statestore.DB
	status atomic.Pointer[Status]
}

// New returns an owner that does not work yet.
func New(o Options) *Owner {
	own := &Owner{Options: o, tiers: map[uint32]delayformat.Tier{}, large: map[string]bool{}, numbers: map[string]uint32{delayformat.CommandTopic: o.Commands}, brake: brake{rate: o.CatchUp}}
	own.barrier = newBarrier()
	own.targets = targets{clock: func() time.Time { return time.UnixMilli(own.now()) }, fails: map[string]time.Time{}}
	for _, l := range o.Logs {
		own.tiers[l.Number], own.numbers[l.Tier.Topic] = l.Tier, l.Number
	}
	return own
}

// tier returns the tier of a log. The topic may have been deleted while records of it wait.
func (o *Owner) tier(log uint32) delayformat.Tier {
	if t, ok := o.tiers[log]; ok {
		return t
	}
	gone := delayformat.Tier{Topic: o.tl.Progress().Logs[log].Topic}
	if i := slices.IndexFunc(o.Tiers, func(t delayformat.Tier) bool { return t.Topic == gone.Topic }); i >= 0 {
		return o.Tiers[i]
	}
	return gone
}

const (
	// grace is how long a transaction may go on when the owner is to stop.
	grace = 5 * time.Second
	// idle is the longest time between two looks at the clock, which may have been set.
	idle = time.Minute
)

// Run works until ctx ends. An error may be one of the moment: another Run goes on where this one was.
func (o *Owner) Run(ctx context.Context) error {
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer o.verifying.Wait()
	defer cancel()
	defer context.AfterFunc(ctx, func() { o.Clock.AfterFunc(grace, cancel) })()
	defer o.close()
	if err := o.open(ctx); err != nil {
		return err
	}
	if err := o.meet(work); err != nil {
		return err
	}
	fetched, reading := make(chan kgo.Fetches), sync.WaitGroup{}
	defer reading.Wait()
	read, stop := context.WithCancel(ctx)
	defer stop()
	reading.Go(func() {
		for read.Err() == nil {
			select {
			case fetched <- o.cl.PollRecords(read, batchRecords):
			case <-read.Done():
			}
		}
	})
	return o.loop(ctx, work, fetched)
}

// loop does one thing after another until ctx ends. What it does, work bounds.
func (o *Owner) loop(ctx, work context.Context, fetched <-chan kgo.Fetches) error {
	wake, chores := make(chan struct{}, 1), make(chan struct{}, 1)
	timer := o.Clock.AfterFunc(idle, func() { signal(wake) })
	defer timer.Stop()
	chore := o.Clock.AfterFunc(o.Chores, func() { signal(chores) })
	defer chore.Stop()
	cutting, stop := context.WithCancel(work)
	defer func() {
		if stop(); o.cuts != nil {
			<-o.cuts
		}
	}()
	for ctx.Err() == nil {
		wait, err := o.fire(work)
		if err != nil {
			return err
		}
		if len(o.orders) > 0 {
			wait = min(wait, endsBackoff)
		}
		if wait > 0 {
			timer.Reset(wait)
		} else {
			signal(wake) // more is due, but what has come is taken in between
		}
		select {
		case <-ctx.Done():
		case f := <-fetched:
			err = o.take(work, f)
		case <-wake:
			err = o.obey(work)
		case <-o.verified:
			o.barrier.confirm()
		case <-chores:
			if err = o.chores(work); err == nil && o.cuts == nil {
				o.cut(cutting)
			}
			chore.Reset(o.Chores)
		case starts := <-o.cuts:
			maps.Copy(o.starts, starts)
			o.cuts = nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// now returns the time in milliseconds since 1970.
func (o *Owner) now() int64 {
	now, jumped := o.Watch.tell(o.Clock.Now())
	if jumped != 0 {
		o.Counts.Jumps.Add(1)
		o.Log.Warn("the clock was set; records are sent by the old time until the new one has stood for a while",
			slog.Duration("by", jumped), slog.Duration("for", doubt))
	}
	return now
}

const (
	// batchRecords and batchBytes bound what one transaction sends, and with it how late a record may be for
	// the work on others.
	batchRecords = 5000
	batchBytes   = 4 << 20
	// late is from when on a record is overdue, in milliseconds.
	late = 1000
)

// fire sends some of what is due, and returns after what time there is more to do.
func (o *Owner) fire(ctx context.Context) (time.Duration, error) {
	now := o.now()
	due, any, err := o.tl.Due()
	o.publish(due, any)
	o.barrier.deferral.expire(now, due, any)
	switch {
	case err != nil:
		return 0, err
	case !any || o.tl.Progress().Paused:
		return idle, nil
	}
	if wait, err := o.prepareRound(ctx, now, due); err != nil || due > now {
		return time.Duration(min(idle.Milliseconds(), wait, max(due-o.now(), 0))) * time.Millisecond, err
	}
	if wait := o.meets(); wait > 0 {
		return wait, nil
	}
	n := batchRecords
	if now-due > late {
		var wait int64
		if n, wait = o.brake.pass(now, n); n == 0 {
			return time.Duration(wait) * time.Millisecond, nil
		}
		defer func() { o.brake.passed(n) }()
	}
	s, err := o.next(ctx, now, due, n)
	if s == nil || err != nil {
		n = 0
		return scanInterval * time.Millisecond, err
	}
	n = len(s.Send)
	return 0, o.commit(ctx, s, nil)
}

// chores lets the timeline forget.
func (o *Owner) chores(ctx context.Context) error {
	if _, err := o.FS.Stat(o.index); o.index != "" && errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("somebody has deleted the index, and it is built anew: %w", err) // before it cannot write any more
	}
	if o.meets() > 0 {
		return nil // what it has yet to read may be overdue
	}
	s, err := o.tl.Rest(o.now())
	if err == nil && s != nil {
		err = o.commit(ctx, s, nil)
	}
	return err
}

// cut deletes what nobody needs any more, beside the loop: all replicas of a tier have to do it, and one may hang. If it fails the logs
// only stay longer than they need to.
func (o *Owner) cut(ctx context.Context) {
	all, until := kadm.Offsets{}, map[uint32]int64{}
	for _, l := range o.Logs {
		if at := o.tl.Needed(l.Number); at > o.starts[l.Number] {
			all.Add(kadm.Offset{Topic: l.Tier.Topic, Partition: o.Partition, At: at, LeaderEpoch: -1})
			until[l.Number] = at
		}
	}
	if at := o.obsoleteCommands(o.now()); at > 0 {
		all.Add(kadm.Offset{Topic: delayformat.CommandTopic, At: at, LeaderEpoch: -1})
	}
	if len(all) == 0 {
		return
	}
	done := make(chan map[uint32]int64, 1)
	o.cuts = done
	go func() {
		resp, err := o.adm.DeleteRecords(ctx, all)
		if err == nil {
			err = resp.Error()
		}
		if err != nil {
			until = nil
			if ctx.Err() == nil {
				o.Log.Warn("cannot delete finished records from the tiers or from __delay_commands", slog.Any("error", err))
			}
		}
		done <- until
	}()
}

func (o *Owner) close() {
	o.turns.close()
	if o.cl != nil {
		o.cl.Close()
	}
	o.status.Store(nil)
	if o.db != nil {
		if err := o.db.Close(); err != nil {
			o.Log.Warn("close the index", slog.Any("error", err))
		}
	}
	o.cl, o.db = nil, nil
}
