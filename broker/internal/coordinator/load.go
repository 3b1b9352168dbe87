package coordinator

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/weirstream/weir/broker/internal/machine"
	"github.com/weirstream/weir/broker/internal/record"
)

const (
	loadChunk        = 1 << 20   // bytes read from the log at a time
	maxInflatedBatch = 128 << 20 // bytes that one batch of the log may decompress to
)

// queueLoad queues the shard for a loader unless it is already queued.
func (s *shard) queueLoad() {
	if !s.queued {
		s.queued = true
		s.runtime.loads <- s
	}
}

// retryLoad queues a load after ReloadDelay.
func (s *shard) retryLoad() {
	term := s.term
	s.runtime.options.Env.Clock.AfterFunc(s.runtime.options.ReloadDelay, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.term == term && s.state == loading {
			s.queueLoad()
		}
	})
}

// load replays the log into an empty machine and activates it, unless the shard's term changed in the meantime.
// A failed load is retried until the shard is unloaded.
func (s *shard) load(ctx context.Context) {
	s.mu.Lock()
	s.queued = false
	term, epoch, log, logger, stillLoading := s.term, s.epoch, s.log, s.logger(), s.state == loading
	s.mu.Unlock()
	if !stillLoading {
		return
	}
	clock := s.runtime.options.Env.Clock
	begin := clock.Now()
	m, err := s.replay(ctx, epoch, log, logger)

	if s.finishLoad(ctx, term, m, err) {
		if observe := s.runtime.options.Observe; observe != nil {
			observe(s.partition, clock.Now().Sub(begin))
		}
	}
}

// finishLoad handles the result of a load and reports whether the machine is now active.
func (s *shard) finishLoad(ctx context.Context, term uint64, m machine.Machine, err error) bool {
	var out outbox
	s.mu.Lock()
	defer s.unlockAndRun(&out)
	if s.term != term || ctx.Err() != nil {
		return false
	}
	if err != nil {
		s.logger().Warn("coordinator load failed", slog.Any("err", err))
		s.retryLoad()
		return false
	}
	s.start(m, &out)
	return true
}

// start activates a loaded machine.
func (s *shard) start(m machine.Machine, out *outbox) {
	s.machine, s.state = m, active
	s.decide(machine.Input{Event: machine.Loaded{}}, out)
	for _, event := range s.queuedEvents {
		s.decide(machine.Input{Event: event}, out)
	}
	s.queuedEvents = nil
}

// replay reads the log up to its current end offset and waits until that offset is committed: no response may depend on
// records that a crash or a new leader could still truncate. A record that makes the machine panic fails only this
// shard's load.
func (s *shard) replay(ctx context.Context, epoch int32, log Log, logger *slog.Logger) (m machine.Machine, err error) {
	defer func() {
		if v := recover(); v != nil {
			m, err = nil, fmt.Errorf("panic: %v\n%s", v, debug.Stack())
		}
	}()
	m = s.runtime.options.Machine(s.partition, epoch)
	buffered := newBacklog(m, logger)
	end := log.EndOffset()
	for at := log.StartOffset(); at < end; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		chunk, next, err := log.Read(at, loadChunk)
		if err != nil {
			return nil, err
		}
		if next <= at {
			return nil, fmt.Errorf("log ends at offset %d, before %d", at, end)
		}
		at = next
		for len(chunk) > 0 {
			var b record.Batch
			if b, chunk, err = record.Split(chunk); err != nil {
				return nil, err
			}
			if err := replayBatch(buffered, b); err != nil {
				return nil, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
			}
		}
		buffered.flush()
	}
	return m, log.Committed(ctx, end)
}

func replayBatch(buffered *backlog, b record.Batch) error {
	if b.IsControl() {
		buffered.flush()
		return replayControl(buffered.machine, b)
	}
	var txn *machine.Txn
	if b.IsTransactional() {
		txn = &machine.Txn{ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch()}
	}
	body, err := b.Body(nil, nil, maxInflatedBatch) // Records would hide the decompressed size
	if err != nil {
		return err
	}
	w := b.Walk(body)
	for w.Next() {
		r := w.Record()
		buffered.add(machine.Record{Key: r.Key, Value: r.Value, Txn: txn}, r.Offset)
	}
	if len(body) > len(b) { // do not accumulate decompressed batches
		buffered.flush()
	}
	return w.Err()
}

func replayControl(m machine.Machine, b record.Batch) error {
	if b.Count() == 0 {
		return nil // Kafka's compaction leaves an empty control batch once a transaction's records are gone
	}
	c, err := b.Control()
	if err != nil {
		return err
	}
	if !c.IsEndTxn() {
		return nil
	}
	m.ReplayMarker(machine.Marker{
		ProducerID:       b.ProducerID(),
		ProducerEpoch:    b.ProducerEpoch(),
		CoordinatorEpoch: c.CoordinatorEpoch,
		Commit:           c.Type == record.Commit,
	})
	m.Commit(1)
	return nil
}
