package consumer

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/consumer/internal/flow"
)

const (
	// look is the time between two looks at the workers, and how exact the waits of records in memory are.
	look = 100 * time.Millisecond
	// hangs is how long a handler is at one record before it is told of. The next time is after twice as long.
	hangs = time.Minute
	// ask is the time between two looks at how much there is to read.
	ask = 5 * time.Second
)

// watch looks after the workers.
func (s *session) watch(ctx context.Context) {
	tick := time.NewTicker(look)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			s.lookAt(now)
		}
	}
}

func (s *session) lookAt(now time.Time) {
	s.mu.Lock()
	s.flow.Wake(now)
	s.longest = 0
	for _, w := range s.workers {
		if w.from == w.end {
			w.told = 0
			continue
		}
		if at := w.at.Load(); at != w.seen || w.run != w.last {
			w.seen, w.last, w.since, w.told = at, w.run, now, 0
			continue
		}
		s.relieve(w)
		took := now.Sub(w.since)
		s.longest = max(s.longest, took)
		if took >= max(s.c.overdue(), 2*w.told) {
			w.told = took
			s.c.Logger.Warn("a handler does not come back; records that must follow it wait until it does",
				slog.String("record", place(w.items[w.from].Record)), slog.Duration("for", took.Round(time.Second)))
		}
	}
	s.after()
}

// overdue is how long a handler works on one record before the log names it.
func (c Config) overdue() time.Duration {
	if c.HandlerTimeout > 0 {
		return c.HandlerTimeout + lastWait
	}
	return hangs
}

// relieve gives what a worker took and did not begin to others, as it takes long with one record. What it has done
// before that is reported.
func (s *session) relieve(w *worker) {
	at := w.at.Load()
	if at == 0 || at >= closed || !w.at.CompareAndSwap(at, closed) {
		return
	}
	current := int(at) - 1
	if current >= w.end { // it is about to report
		return
	}
	if current > w.from {
		s.flow.Succeeded(w.taken)
	}
	s.flow.Finish(w.items[w.from:current])
	s.flow.Return(w.items[at:w.end])
	w.from, w.end, w.seen = current, int(at), closed
}

// measure asks how much there is to read, and whether records can wait elsewhere.
func (s *session) measure(ctx context.Context) {
	tick := time.NewTicker(ask)
	defer tick.Stop()
	adm := kadm.NewClient(s.cl)
	for {
		ends, err := adm.ListCommittedOffsets(ctx, append([]string{s.topics.retry}, s.c.Topics...)...)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			s.c.Logger.Debug("cannot tell how much there is to read", slog.Any("error", err))
		}
		s.topics.look(ctx, s.c, adm)
		s.mu.Lock()
		ends.Each(func(o kadm.ListedOffset) {
			if o.Err == nil {
				s.flow.SetEnd(flow.Place{Topic: o.Topic, Partition: o.Partition}, o.Offset)
			}
		})
		arrived, handled := s.flow.Moved()
		s.pace.Note(time.Now(), arrived, handled)
		s.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Stats is how far a consumer is. Numbers are those of its own partitions, so those of the group are the sums over its
// members.
type Stats struct {
	Partitions int   // that it has
	Lag        int64 // offsets from the first record that is not done to the ends of the partitions
	Handled    int64 // records that went well
	Retried    int64 // records that failed and were sent to the delay topics
	Dead       int64 // records that became dead letters
	Failures   int64 // attempts that failed
	Timeouts   int64 // of those, the ones that exceeded Config.HandlerTimeout

	// Retrying is how many records in memory have failed and are not done.
	Retrying int
	// Suspended is how many of them have used their attempts and wait for the end of what looks like an outage.
	Suspended int
	// Waiting says why they wait and how to go on, with the last error. It is empty while Suspended is 0.
	Waiting string

	Arriving float64 // records a second that are written to the partitions, about
	Handling float64 // records a second that are handled, about
	// CaughtUp is when the backlog will be gone at these rates. It is zero while it grows, and without a backlog.
	CaughtUp time.Time

	InMemory int           // records that were read and are not done
	Longest  time.Duration // that a handler has been at one record; it counts from a tenth of a second on
}

func (s *session) stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	lag := s.flow.Lag()
	retrying, suspended := s.flow.Failing()
	waiting := ""
	if suspended > 0 {
		waiting = s.c.outageAdvice() + "; last error: " + s.outage
	}
	return Stats{
		Failures: s.failures, Timeouts: s.timeouts, Retrying: retrying, Suspended: suspended, Waiting: waiting,
		Partitions: len(s.flow.Parts()), Lag: lag, Handled: s.flow.Handled() - s.retried - s.buried, Retried: s.retried, Dead: s.buried,
		Arriving: s.pace.Arriving, Handling: s.pace.Handling, CaughtUp: s.pace.CaughtUp(now, lag),
		InMemory: s.flow.Records(), Longest: s.longest,
	}
}
