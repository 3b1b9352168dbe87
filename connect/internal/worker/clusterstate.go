package worker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// clusterState is the in-memory view of the config, offset and status topics. It follows the topics in the background.
type clusterState struct {
	configTable, offsetTable, statusTable *kafka.Table

	mu       sync.Mutex
	configs  state.Configs
	offsets  state.Offsets
	statuses state.Statuses
	restarts []state.Restart // requested and not yet handled
	loaded   bool            // the initial read is complete; restart requests before that are history

	changed chan struct{} // capacity 1; signals a change in the config topic
	log     *slog.Logger
}

func newClusterState(log *slog.Logger) *clusterState {
	return &clusterState{changed: make(chan struct{}, 1), log: log}
}

// load reads the topics to their ends, and keeps following them until close is called.
func (s *clusterState) load(ctx context.Context, c kafka.Cluster, configs, offsets, statuses string) (err error) {
	if s.configTable, err = kafka.OpenTable(ctx, c, configs, s.applyConfig); err != nil {
		return err
	}
	if s.statusTable, err = kafka.OpenTable(ctx, c, statuses, s.applyStatus); err != nil {
		return err
	}
	if s.offsetTable, err = kafka.OpenTable(ctx, c, offsets, s.applyOffset); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loaded = true
	return nil
}

func (s *clusterState) close() {
	for _, t := range []*kafka.Table{s.configTable, s.offsetTable, s.statusTable} {
		if t != nil {
			t.Close()
		}
	}
}

// logInvalid logs a record that cannot be parsed. The record stays in its topic.
func (s *clusterState) logInvalid(r *kgo.Record, err error) {
	s.log.Error("skipping invalid record in a Connect internal topic", slog.String("topic", r.Topic),
		slog.Int64("offset", r.Offset), slog.Any("error", err))
}

func (s *clusterState) applyConfig(r *kgo.Record) {
	s.mu.Lock()
	restart, err := s.configs.Apply(string(r.Key), r.Value)
	if restart != nil && s.loaded {
		s.restarts = append(s.restarts, *restart)
	}
	s.mu.Unlock()
	if err != nil {
		s.logInvalid(r, err)
	}
	s.notify()
}

// notify wakes the worker's run loop.
func (s *clusterState) notify() { env.Notify(s.changed) }

func (s *clusterState) applyOffset(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.offsets.Apply(r.Key, r.Value); err != nil {
		s.logInvalid(r, err)
	}
}

func (s *clusterState) applyStatus(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.statuses.Apply(string(r.Key), r.Value); err != nil {
		s.logInvalid(r, err)
	}
}

// withLock calls f with the state while holding the lock. f must not retain the pointers.
func (s *clusterState) withLock(f func(*state.Configs, *state.Offsets, *state.Statuses)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.configs, &s.offsets, &s.statuses)
}

func (s *clusterState) connector(name string) (c state.Connector, ok bool) {
	s.withLock(func(configs *state.Configs, _ *state.Offsets, _ *state.Statuses) { c, ok = configs.Connector(name) })
	return c, ok
}

// drainRestarts returns the restart requests received since the last call.
func (s *clusterState) drainRestarts() []state.Restart {
	s.mu.Lock()
	defer s.mu.Unlock()
	requested := s.restarts
	s.restarts = nil
	return requested
}

// maxWriteAttempts bounds the attempts at a change while other workers keep fencing this one.
const maxWriteAttempts = 10

// write changes the config topic. decide gets the current configurations and returns the records to write, or an
// error that rejects the change. Any worker may write, so requests need not be forwarded to a leader.
func (w *Worker) write(ctx context.Context, decide func(*state.Configs) ([]state.Record, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(w.cl.Context(), cancel)() //nolint:contextcheck // a REST request can outlive the worker
	if err := w.configWriter.Lock(ctx); err != nil {
		return fmt.Errorf("change configurations: %w", err)
	}
	defer w.configWriter.Unlock()
	for attempt := 1; ; attempt++ {
		var records []state.Record
		var rejected error
		err := w.configWriter.Attempt(ctx, func(p *kafka.TxnProducer) error {
			// A decision that writes nothing would not notice that this writer was fenced, so always refresh.
			if err := w.refreshConfigs(ctx); err != nil {
				return err
			}
			w.state.withLock(func(c *state.Configs, _ *state.Offsets, _ *state.Statuses) { records, rejected = decide(c) })
			if rejected != nil || len(records) == 0 {
				return nil //nolint:nilerr // a rejected change is not a failure of the writer
			}
			if err := p.Send(ctx, toKafka(w.settings.Get("config.storage.topic"), records), false); err != nil {
				return err
			}
			return p.Commit(ctx)
		})
		switch {
		case err == nil && (rejected != nil || len(records) == 0):
			return rejected
		case err == nil:
			return w.refreshConfigs(ctx)
		case len(records) == 0 || ctx.Err() != nil || attempt == maxWriteAttempts: // only a failed transaction is retried
			return fmt.Errorf("change configurations: %w", err)
		}
	}
}

func (w *Worker) refreshConfigs(ctx context.Context) error { return w.state.configTable.Refresh(ctx) }

func toKafka(topic string, records []state.Record) []*kgo.Record {
	out := make([]*kgo.Record, len(records))
	for i, r := range records {
		out[i] = &kgo.Record{Topic: topic, Partition: -1, Key: []byte(r.Key), Value: r.Value}
	}
	return out
}
