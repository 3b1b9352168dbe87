package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/kafka"
)

// session is a run of a consumer: a reader that polls, workers that handle, a committer, and a
// watcher of them all around one [flow.Flow], which decides.
//
// At least once, the member of the group sends outputs itself, and progress passes a record when they
// have arrived. With ExactlyOnce they wait in the flow until a transaction takes them and the progress.
type session struct {
	c      *Config
	handle Handler
	topics *topics

	life context.Context //nolint:containedctx // of all clients and handlers; a run lasts longer than the context of Run
	kill context.CancelFunc
	halt context.CancelCauseFunc // ends the reading for an error

	cl    *kgo.Client // the member of the group
	guard kafka.MemberGuard
	room  chan struct{} // the reader may look again whether there is room
	full  chan struct{} // the committer should not wait

	mu      sync.Mutex
	flow    *flow.Flow
	work    sync.Cond // there may be something to take, or the end has come
	calm    sync.Cond // something ended
	idle    int       // workers that wait
	calming int       // goroutines that wait for calm
	paused  bool
	stopped bool
	workers []*worker
	retried int64
	buried  int64
	pace    flow.Pace
	longest time.Duration // that a handler has been at its record

	failures, timeouts int64
	outage             string       // the error of the record that was suspended last
	clock              atomic.Int64 // the latest tick of the flow, for workers to read without the lock

	steering   sync.Mutex // orders what the client is told about paused partitions
	committing sync.Mutex
	exactly    exactly
	sending    sending
	judging    judging
}

func newSession(ctx context.Context, c *Config, handle Handler, t *topics) *session {
	s := &session{
		c: c, handle: handle, topics: t, room: make(chan struct{}, 1), full: make(chan struct{}, 1),
		flow: flow.New(flow.Options{Order: c.order(), Records: c.MaxRecords, Bytes: c.MaxBytes, Hold: c.ExactlyOnce, Retries: c.Retries}),
	}
	s.life, s.kill = context.WithCancel(context.WithoutCancel(ctx))
	s.work.L, s.calm.L = &s.mu, &s.mu
	return s
}

func (s *session) run(ctx context.Context) error { //nolint:contextcheck // what has begun outlives the context that says when to stop
	defer s.kill()
	reading, halt := context.WithCancelCause(ctx)
	defer halt(nil)
	s.halt = halt
	if err := s.join(); err != nil {
		return err
	}
	beside, rest := context.WithCancel(s.life)
	defer rest()
	for range s.c.Workers {
		s.workers = append(s.workers, &worker{most: 1})
	}
	for _, w := range s.workers {
		go s.serve(w)
	}
	var side sync.WaitGroup
	side.Go(func() { s.commits(beside) })
	side.Go(func() { s.watch(beside) })
	side.Go(func() { s.measure(beside) })
	s.read(reading)
	s.finish() //nolint:contextcheck // see run
	rest()
	side.Wait()
	s.leave() //nolint:contextcheck // see run
	if err := context.Cause(reading); !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// fail ends the run with an error.
func (s *session) fail(err error) { s.halt(&fatalError{err}) }

// fatalError tells an error that ends the run from the end of the context that was given to it.
type fatalError struct{ error }

// fetchWait is how long a fetch waits for records, and so how long one of a resumed partition may wait for
// a fetch that began without it.
const fetchWait = 500 * time.Millisecond

// join makes the member, which joins the group in the background.
func (s *session) join() error {
	start := kgo.NewOffset().AtStart()
	if s.c.ResetToEnd {
		start = kgo.NewOffset().AtEnd()
	}
	cl, err := s.c.cluster().Client(s.life,
		kgo.ConsumerGroup(s.c.Group), kgo.ConsumeTopics(append([]string{s.topics.retry}, s.c.Topics...)...),
		kgo.ConsumeStartOffset(start), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(fetchWait), kgo.FetchMaxBytes(int32(min(max(s.c.MaxBytes, 1<<20), 50<<20))),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(s.c.SessionTimeout), kgo.RebalanceTimeout(max(time.Minute, 2*s.c.StopTimeout)),
		kgo.OnPartitionsAssigned(s.assigned), kgo.OnPartitionsRevoked(s.revoked), kgo.OnPartitionsLost(s.lost),
		kgo.OnOffsetsFetched(s.fetched), kgo.AdjustFetchOffsetsFn(s.begin), kgo.ProducerBatchMaxBytesFn(s.topics.batch))
	s.cl = cl
	return err
}

// finish lets what runs come to its end, and commits it.
func (s *session) finish() {
	s.mu.Lock()
	parts := s.flow.Parts()
	s.mu.Unlock()
	s.drain(parts)
	ctx, cancel := context.WithTimeout(s.life, stopWait)
	defer cancel()
	if err := s.commit(ctx); err != nil {
		s.c.Logger.Warn("the last records are not committed and come again", slog.Any("error", err))
	}
	s.mu.Lock()
	s.stopped = true
	s.work.Broadcast()
	s.mu.Unlock()
	s.drop(parts)
}

// stopWait bounds the last words with Kafka. A rebalance may wait for members that stop as well.
const stopWait = 5 * time.Second

// leave takes the member out of the group.
func (s *session) leave() {
	ctx, cancel := context.WithTimeout(s.life, stopWait)
	defer cancel()
	s.cl.AllowRebalance()
	if err := s.cl.LeaveGroupContext(ctx); err != nil {
		s.c.Logger.Debug("left in the middle of a rebalance", slog.Any("error", err))
	}
	s.exactly.close()
	s.sending.close()
	s.kill()
	s.cl.CloseAllowingRebalance()
}

// pause keeps handlers from beginning, or lets them.
func (s *session) pause(paused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = paused
	s.work.Broadcast()
}

// advance moves the clock on, under the lock. Attempts that begin from now on are later than all before.
func (s *session) advance(now time.Time) flow.Tick {
	tick := s.flow.Advance(now)
	s.clock.Store(int64(tick))
	return tick
}

// after ends a change of the flow: it unlocks it and tells those whom the change concerns.
func (s *session) after() {
	stirred, stopped := s.flow.Stirred(), s.flow.Stopped()
	if s.idle > 0 && s.flow.Ready() {
		s.work.Signal()
	}
	if s.calming > 0 {
		s.calm.Broadcast()
	}
	s.mu.Unlock()
	if stopped {
		poke(s.full)
	}
	if stirred {
		s.steer()
		poke(s.room)
	}
}

// steer tells the client which partitions to fetch, and returns how many records there is room for.
func (s *session) steer() int {
	s.steering.Lock()
	defer s.steering.Unlock()
	s.mu.Lock()
	pause, resume, room := s.flow.Steer()
	s.mu.Unlock()
	if len(pause) > 0 {
		s.cl.PauseFetchPartitions(byTopic(pause))
	}
	if len(resume) > 0 {
		s.cl.ResumeFetchPartitions(byTopic(resume))
	}
	return room
}

func byTopic(places []flow.Place) map[string][]int32 {
	by := map[string][]int32{}
	for _, p := range places {
		by[p.Topic] = append(by[p.Topic], p.Partition)
	}
	return by
}

// poke lets whoever waits on a channel look again.
func poke(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// final says whether an error of Kafka ends the run.
func final(err error) bool { return kafka.IsFatal(err) }

func place(r *Record) string {
	return fmt.Sprintf("%s-%d at offset %d", r.Topic, r.Partition, r.Offset)
}
