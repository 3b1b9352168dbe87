package mysql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	// maxLinger is how long records wait for their batch to fill while there is a backlog.
	maxLinger = 100 * time.Millisecond
	// saveInterval is how often a position is stored that has moved without records, so that it outlives purges.
	saveInterval = 5 * time.Second
	// signalInterval is how often an idle task checks for signals from the topic.
	signalInterval = 200 * time.Millisecond
	// gapInterval is how often it checks whether a failed repair is to be retried.
	gapInterval = time.Second
)

// streamState is the state of a task while it has a reader.
type streamState struct {
	tables        map[*logevent.Table]*streamedTable
	before, after table.Row     // buffers
	source        change.Source // likewise
	timer         *time.Timer
	lookahead     binlog.Lookahead

	inTxn                  bool
	txnStart, txnStartSize int  // where the open transaction starts in the batch
	moved                  bool // the position has changed since it was stored
	behind                 bool // the last batch promised that the next does not wait

	transactionTopic  string // "" without provide.transaction.metadata
	heartbeatInterval time.Duration
	nextHeartbeat     time.Time
}

// openReader opens the stream at the task's position.
func (s *source) openReader(ctx context.Context) (err error) {
	s.streamState = streamState{tables: map[*logevent.Table]*streamedTable{}, timer: time.NewTimer(saveInterval)}
	if s.Flag("provide.transaction.metadata") {
		s.transactionTopic = s.builder.Topic(s.String("topic.prefix"), s.String("topic.transaction"))
	}
	if s.snapshot == nil { // its lock could block heartbeat.action.query
		s.heartbeatInterval = s.Duration("heartbeat.interval.ms")
	}
	s.newParents = false
	s.reader, err = binlog.Open(ctx, s.server.Binlog, s.position)
	return err
}

// reopenReader continues at the stored position, with the tables that the task now needs.
func (s *source) reopenReader(ctx context.Context) error {
	s.closeReader()
	return s.openReader(ctx)
}

func (s *source) closeReader() {
	if s.reader != nil {
		_ = s.reader.Close() // nothing was written
	}
	s.reader, s.window = nil, nil
}

// readChanges returns the next changes. A batch ends between transactions, unless a transaction is larger than a batch.
// With an error it also returns the preceding records, if the reader has not moved past the event that failed.
func (s *source) readChanges(ctx, wait context.Context) (plugin.Batch, error) {
	for s.reader != nil {
		if s.newParents && !s.inTxn {
			return s.endBatch(false), s.reopenReader(ctx)
		}
		if err := s.scheduleRepairs(); err != nil {
			return s.endBatch(false), err
		}
		if err := s.runPeriodicWork(ctx); err != nil {
			return plugin.Batch{}, err
		}
		if s.isReady() {
			return s.endBatch(s.isFull() && s.reader != nil && s.reader.Waiting()), nil
		}
		switch intact, err := s.readEvent(ctx, wait); {
		case err == nil:
		case intact:
			return s.endBatch(false), err
		default:
			return plugin.Batch{}, err
		}
	}
	return s.endBatch(false), nil
}

// readEvent handles the next event, if one arrives before other work is due. With an error it reports whether the batch can be stored.
func (s *source) readEvent(ctx, wait context.Context) (intact bool, err error) {
	e, err := s.reader.Next(wait, s.wakeUp())
	switch {
	case err != nil && errors.Is(err, wait.Err()):
		return false, errInterrupted
	case err != nil, e == nil:
		return true, err
	case s.snapshot != nil:
		return e.Kind == binlog.Unreadable, s.catchUp(ctx, e)
	}
	return e.Kind == binlog.Unreadable, s.handleEvent(ctx, e)
}

// isReady reports whether the batch should be returned now.
func (s *source) isReady() bool {
	switch {
	case s.reader == nil: // a blocking snapshot has started
		return true
	case s.inTxn:
		return len(s.out)-s.txnStart >= s.MaxBatchSize || s.size-s.txnStartSize >= maxBatchBytes
	case s.isPending():
		return s.isFull() || !s.reader.Waiting() || time.Since(s.savedAt) >= maxLinger
	}
	return s.moved && time.Since(s.savedAt) >= saveInterval
}

func (s *source) isPending() bool { return len(s.out) > 0 || s.unsaved || s.behind }

// wakeUp returns a channel that fires when the task has work to do without an event.
func (s *source) wakeUp() <-chan time.Time {
	if s.inTxn || s.reader.Waiting() {
		return nil
	}
	wait := saveInterval
	if s.moved {
		wait -= time.Since(s.savedAt)
	}
	if s.heartbeatInterval > 0 {
		wait = min(wait, time.Until(s.nextHeartbeat))
	}
	if s.signals.Active() {
		wait = min(wait, signalInterval)
	}
	if len(s.queue.Gaps) > 0 {
		wait = min(wait, gapInterval)
	}
	if s.needsChunk() {
		wait = min(wait, max(time.Until(s.chunker.RetryAt), time.Until(s.repairer.WaitEnd())))
	}
	s.timer.Reset(wait)
	return s.timer.C
}

// runPeriodicWork handles signals, incremental snapshots and heartbeats, but only between transactions.
func (s *source) runPeriodicWork(ctx context.Context) error {
	if s.inTxn {
		return nil
	}
	arrived, moved := s.signals.Drain()
	s.unsaved = s.unsaved || moved
	for _, signal := range arrived {
		if err := s.handleSignal(ctx, signal); err != nil {
			return err
		}
	}
	if err := s.advanceChunks(ctx); err != nil {
		return err
	}
	return s.sendHeartbeat(ctx)
}

// sendHeartbeat emits a heartbeat if one is due.
func (s *source) sendHeartbeat(ctx context.Context) error {
	if s.heartbeatInterval <= 0 || time.Now().Before(s.nextHeartbeat) {
		return nil
	}
	if query := s.String("heartbeat.action.query"); query != "" {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if _, err := s.db.ExecContext(ctx, query); err != nil {
			return fmt.Errorf("heartbeat.action.query: %w; fix the query or remove it: the offset advances without it", err)
		}
	}
	s.nextHeartbeat = time.Now().Add(s.heartbeatInterval)
	s.out = append(s.out, s.builder.Heartbeat(s.HeartbeatTopic(), time.Now()))
	return nil
}
