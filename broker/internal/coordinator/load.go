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

// queueLoad asks a loader to load the shard, once.
func (s *shard) queueLoad() {
	if !s.queued {
		s.queued = true
		s.runtime.loads <- s
	}
}

// retryLoad asks for a load after a while.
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

// load reads the log into an empty machine and puts that to work, unless the shard was hosted anew
// meanwhile. A load that fails is tried again until the shard is unloaded.
func (s *shard) load(ctx context.Context) {
	s.mu.Lock()
	s.queued = false
	term, epoch, log, logger, wanted := s.term, s.epoch, s.log, s.logger(), s.state == loading
	s.mu.Unlock()
	if !wanted {
		return
	}
	clock := s.runtime.options.Env.Clock
	begin := clock.Now()
	m, err := s.replay(ctx, epoch, log, logger)

	if s.loaded(ctx, term, m, err) {
		if observe := s.runtime.options.Observe; observe != nil {
			observe(s.partition, clock.Now().Sub(begin))
		}
	}
}

// loaded takes the outcome of a load and reports whether there is a machine at work now.
func (s *shard) loaded(ctx context.Context, term uint64, m machine.Machine, err error) bool {
	var out outbox
	s.mu.Lock()
	defer s.leave(&out)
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

// start puts a loaded machine to work.
func (s *shard) start(m machine.Machine, out *outbox) {
	s.machine, s.state = m, active
	s.decide(machine.Input{Event: machine.Loaded{}}, out)
	for _, event := range s.later {
		s.decide(machine.Input{Event: event}, out)
	}
	s.later = nil
}

// replay reads the log up to where it ends now, and waits until all of that is committed: nobody may be answered
// from records that a crash or another leader can still take back. A record that makes the machine panic fails
// the load, and no other shard's.
func (s *shard) replay(ctx context.Context, epoch int32, log Log, logger *slog.Logger) (m machine.Machine, err error) {
	defer func() {
		if v := recover(); v != nil {
			m, err = nil, fmt.Errorf("panic: %v\n%s", v, debug.Stack())
		}
	}()
	m = s.runtime.options.Machine(s.partition, epoch)
	later := newBacklog(m, logger)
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
			if err := replayBatch(later, b); err != nil {
				return nil, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
			}
		}
		later.flush()
	}
	return m, log.Committed(ctx, end)
}

func replayBatch(later *backlog, b record.Batch) error {
	if b.IsControl() {
		later.flush()
		return replayControl(later.machine, b)
	}
	var txn *machine.Txn
	if b.IsTransactional() {
		txn = &machine.Txn{ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch()}
	}
	body, err := b.Body(nil, nil, maxInflatedBatch) // Records would hide how large the batch has become
	if err != nil {
		return err
	}
	w := b.Walk(body)
	for w.Next() {
		r := w.Record()
		later.add(machine.Record{Key: r.Key, Value: r.Value, Txn: txn}, r.Offset)
	}
	if len(body) > len(b) { // inflated batches must not pile up
		later.flush()
	}
	return w.Err()
}

func replayControl(m machine.Machine, b record.Batch) error {
	if b.Count() == 0 {
		return nil // Kafka's compaction leaves these of a transaction that is all gone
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
