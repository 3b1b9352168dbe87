package runtime

import (
	"context"
	"log/slog"
	"time"
)

// A task with several sources processes records in timestamp order, so it waits while one of its partitions has
// unfetched records. No timeout can prove that there are none, because the broker may be unavailable. But after
// compaction or deletion there may be no record just below the end offset, and a fetch does not report that. So the
// worker probes stalled partitions in the background.
const (
	firstProbeDelay  = 500 * time.Millisecond // delay before a stalled partition is first probed
	maxProbeWait     = 5 * time.Second        // maximum interval between probes
	probeTimeout     = 15 * time.Second       // after this, a probe is retried
	firstReportDelay = 10 * time.Second       // delay before a stall is first logged
	reportInterval   = time.Minute
)

// stall tracks a partition that has stopped advancing before its end offset.
type stall struct {
	next     int64
	since    time.Time
	probeAt  time.Time
	reportAt time.Time
	result   chan probeResult // nil unless a probe is in flight
	reason   string
}

type probeResult struct {
	next, end int64
	err       error
}

// awaitSources monitors the partitions that tasks are waiting for. fetched is the result of the last poll.
func (w *Worker) awaitSources(ctx context.Context, fetched []Fetched) {
	now, polled := time.Now(), 0
	for i := range fetched {
		polled += len(fetched[i].Messages)
	}
	// Under a backlog, partitions only wait for their turn in the polls, and a probe would fetch their records a second time.
	backlog := w.busy || polled > w.o.PollRecords/2
	for _, s := range w.order {
		if s.state != running {
			continue
		}
		for _, tp := range s.tps {
			in := s.task.Input(tp)
			// With a single source, a probe only advances the offset to commit, which is urgent only if a barrier waits for it.
			if !in.AwaitsFetch || len(s.tps) == 1 && backlog && len(w.barriers) == 0 {
				delete(s.stalls, tp)
				continue
			}
			st := s.stalls[tp]
			if st == nil || st.next != in.Next {
				st = &stall{next: in.Next, since: now, probeAt: now.Add(firstProbeDelay), reportAt: now.Add(firstReportDelay)}
				if in.End < 0 {
					st.probeAt = now
				}
				s.stalls[tp] = st
			}
			w.probe(ctx, s, tp, st, now)
			if len(s.tps) > 1 && !now.Before(st.reportAt) {
				st.reportAt = now.Add(reportInterval)
				w.log.Warn("task is waiting for records from a source to preserve timestamp order", slog.String("task", s.id.String()),
					slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)), slog.Int64("offset", in.Next),
					slog.Int64("end", in.End), slog.Duration("waited", now.Sub(st.since)), slog.String("reason", st.reason))
			}
		}
	}
}

// probe handles the result of a stalled partition's probe, or starts a probe if one is due.
func (w *Worker) probe(ctx context.Context, s *slot, tp TopicPartition, st *stall, now time.Time) {
	select {
	case a := <-st.result:
		st.result, st.probeAt = nil, now.Add(min(max(firstProbeDelay, now.Sub(st.since)), maxProbeWait))
		switch {
		case a.err != nil:
			st.reason = "cannot query the broker: " + a.err.Error()
		case a.next < a.end:
			st.reason = "the broker has records that have not been fetched"
		default:
			s.task.SetEnd(tp, a.next, a.end)
			delete(s.stalls, tp)
		}
	default:
		if st.result != nil || now.Before(st.probeAt) {
			return
		}
		result, kafka, from := make(chan probeResult, 1), w.kafka, st.next
		st.result = result
		if st.reason == "" {
			st.reason = "the broker is not responding"
		}
		go func() {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			next, end, err := kafka.Probe(ctx, tp, from)
			result <- probeResult{next, end, err}
		}()
	}
}
