package runtime

import (
	"context"
	"log/slog"
	"time"
)

// A task with several sources takes records in the order of their times, so it waits while one of its partitions
// has records that were not fetched yet. No length of that wait proves that there are none: the broker may be
// away. But an end may also be one that no record reaches, after compaction or deletion, and a fetch does not
// report that. So the worker asks about partitions that stand still, in the background.
const (
	firstProbe   = 500 * time.Millisecond // after which a partition that stands still is asked about
	maxProbeWait = 5 * time.Second        // between two questions
	probeTimeout = 15 * time.Second       // after which a question is asked again
	firstReport  = 10 * time.Second       // after which a wait is logged
	reportEvery  = time.Minute
)

// stall is a partition that stands still before its end.
type stall struct {
	next     int64
	since    time.Time
	probeAt  time.Time
	reportAt time.Time
	answer   chan probeAnswer // nil unless a question is on its way
	reason   string
}

type probeAnswer struct {
	next, end int64
	err       error
}

// awaitSources follows the partitions that tasks wait for.
func (w *Worker) awaitSources(ctx context.Context) {
	now := time.Now()
	for _, s := range w.order {
		if s.state != running {
			continue
		}
		for _, tp := range s.tps {
			next, end, lacks := s.task.Lacks(tp)
			if !lacks || len(s.tps) == 1 && w.busy { // a single source only has its offset to commit
				delete(s.stalls, tp)
				continue
			}
			st := s.stalls[tp]
			if st == nil || st.next != next {
				st = &stall{next: next, since: now, probeAt: now.Add(firstProbe), reportAt: now.Add(firstReport)}
				if end < 0 {
					st.probeAt = now
				}
				s.stalls[tp] = st
			}
			w.probe(ctx, s, tp, st, now)
			if len(s.tps) > 1 && !now.Before(st.reportAt) {
				st.reportAt = now.Add(reportEvery)
				w.log.Warn("task waits for records of a source, to keep the order of time", slog.String("task", s.id.String()),
					slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)), slog.Int64("offset", next),
					slog.Int64("end", end), slog.Duration("waited", now.Sub(st.since)), slog.String("reason", st.reason))
			}
		}
	}
}

// probe takes the answer about a stalled partition, or asks if it is time to.
func (w *Worker) probe(ctx context.Context, s *slot, tp TP, st *stall, now time.Time) {
	select {
	case a := <-st.answer:
		st.answer, st.probeAt = nil, now.Add(min(max(firstProbe, now.Sub(st.since)), maxProbeWait))
		switch {
		case a.err != nil:
			st.reason = "the broker cannot be asked: " + a.err.Error()
		case a.next < a.end:
			st.reason = "the broker has records that have not arrived"
		default:
			s.task.SetEnd(tp, a.next, a.end)
			delete(s.stalls, tp)
		}
	default:
		if st.answer != nil || now.Before(st.probeAt) {
			return
		}
		answer, kafka, from := make(chan probeAnswer, 1), w.kafka, st.next
		st.answer = answer
		if st.reason == "" {
			st.reason = "the broker does not answer"
		}
		go func() {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			next, end, err := kafka.Probe(ctx, tp, from)
			answer <- probeAnswer{next, end, err}
		}()
	}
}
