package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// watchInterval is how often a task checks its slot and its publication.
func (s *settings) watchInterval() time.Duration {
	return min(max(s.StatusInterval(), 100*time.Millisecond), 10*time.Second)
}

// nextCheck returns when the slot and the publication are due. A check reads the layout of every table, and the stream waits for it, so with
// thousands of tables it is made less often.
func (s *source) nextCheck() time.Time {
	const workPerCheck = 10
	return s.lastCheck.Add(max(s.watchInterval(), min(workPerCheck*s.checkCost, time.Minute)))
}

// chunkBackoff is the delay before retrying a chunk whose MVCC snapshot missed a streamed transaction.
const chunkBackoff = 50 * time.Millisecond

// nextDeadline returns when an idle task next has work to do.
func (s *source) nextDeadline() time.Time {
	next := s.nextCheck()
	if s.tx.open { // everything else waits for the commit
		return next
	}
	if s.unsaved || s.wantsSnapshot() || s.chunkReady() {
		return time.Time{}
	}
	if save := s.saved.time.Add(s.StatusInterval()); s.at.commit != s.saved.commit && save.Before(next) {
		next = save
	}
	if s.Int("heartbeat.interval.ms") > 0 && s.nextHeartbeat.Before(next) {
		next = s.nextHeartbeat
	}
	if s.at.queue.Running() && s.chunk == nil {
		next = slices.MinFunc([]time.Time{next, s.nextChunkTime()}, time.Time.Compare)
	}
	if poll := time.Now().Add(signalInterval); (s.signals.topic.Active() || len(s.at.queue.Gaps) > 0) && poll.Before(next) {
		next = poll
	}
	return next
}

// nextChunkTime returns when the running request can continue.
func (s *source) nextChunkTime() time.Time {
	if s.snapshot != nil {
		return time.Now().Add(chunkBackoff)
	}
	return slices.MaxFunc([]time.Time{s.signals.retryAt, s.repairer.WaitEnd(), time.Now().Add(time.Millisecond)}, time.Time.Compare)
}

// heartbeat sends a heartbeat if it is time for one.
func (s *source) heartbeat(ctx context.Context) (sent bool, err error) {
	interval := s.Duration("heartbeat.interval.ms")
	if interval == 0 || time.Now().Before(s.nextHeartbeat) {
		return false, nil
	}
	s.nextHeartbeat = time.Now().Add(interval)
	s.out = append(s.out, s.maker.Heartbeat(s.HeartbeatTopic(), time.Now()))
	if query := s.String("heartbeat.action.query"); query != "" {
		_, err = client.Detached(ctx, func(ctx context.Context) (any, error) { return s.db.Exec(ctx, query) })
		if err != nil {
			err = fmt.Errorf("heartbeat.action.query: %w; fix the query or remove it: the slot advances without it", err)
		}
	}
	return true, err
}

// watch periodically checks the slot and the publication. It reports the retained WAL and the conditions to the worker.
func (s *source) watch(ctx context.Context) error {
	began := time.Now()
	if began.Before(s.nextCheck()) || s.String("snapshot.mode") == config.InitialOnly {
		return nil
	}
	_, err := client.Detached(ctx, func(ctx context.Context) (any, error) { return nil, s.inspect(ctx) })
	s.lastCheck, s.checkCost = time.Now(), time.Since(began)
	return err
}

func (s *source) inspect(ctx context.Context) error {
	state, err := s.findSlot(ctx, s.db)
	if err != nil {
		return err
	}
	if err := s.checkUsable(state); err != nil { // no stream holds the slot during a snapshot
		return err
	}
	if err := s.checkRenames(ctx); err != nil {
		return err
	}
	if err := s.checkTables(ctx); err != nil {
		return err
	}
	if s.retained = state.retained; !s.tx.open {
		s.reportPassedGaps()
	}
	s.report()
	return s.reportSlot(ctx, state)
}

// wantsSnapshot reports whether a snapshot starts once the records read so far have been returned.
func (s *source) wantsSnapshot() bool { return s.signals.blocking != "" }
