package worker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/internal/kafka"
)

// knowledge is what the three topics of the cluster add up to, kept up to date.
type knowledge struct {
	configTable, offsetTable, statusTable *kafka.Table

	mu       sync.Mutex
	configs  state.Configs
	offsets  state.Offsets
	statuses state.Statuses
	restarts []state.Restart // that were asked for and are not carried out
	open     bool            // the topics were read to their ends: restarts count from now on

	changed chan struct{} // has room for one: something about configurations changed
	log     *slog.Logger
}

func newKnowledge(log *slog.Logger) *knowledge {
	return &knowledge{changed: make(chan struct{}, 1), log: log}
}

// learn reads the topics, and keeps reading them until close.
func (k *knowledge) learn(ctx context.Context, c kafka.Cluster, configs, offsets, statuses string) (err error) {
	if k.configTable, err = kafka.OpenTable(ctx, c, configs, k.applyConfig); err != nil {
		return err
	}
	if k.statusTable, err = kafka.OpenTable(ctx, c, statuses, k.applyStatus); err != nil {
		return err
	}
	if k.offsetTable, err = kafka.OpenTable(ctx, c, offsets, k.applyOffset); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.open = true
	return nil
}

func (k *knowledge) close() {
	for _, t := range []*kafka.Table{k.configTable, k.offsetTable, k.statusTable} {
		if t != nil {
			t.Close()
		}
	}
}

// unreadable tells of a record that nobody here understands. It is left in its topic.
func (k *knowledge) unreadable(r *kgo.Record, err error) {
	k.log.Error("a record of the workers cannot be read and is passed over", slog.String("topic", r.Topic),
		slog.Int64("offset", r.Offset), slog.Any("error", err))
}

func (k *knowledge) applyConfig(r *kgo.Record) {
	k.mu.Lock()
	restart, err := k.configs.Apply(string(r.Key), r.Value)
	if restart != nil && k.open {
		k.restarts = append(k.restarts, *restart)
	}
	k.mu.Unlock()
	if err != nil {
		k.unreadable(r, err)
	}
	k.stir()
}

// stir wakes the worker.
func (k *knowledge) stir() {
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

func (k *knowledge) applyOffset(r *kgo.Record) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.offsets.Apply(r.Key, r.Value); err != nil {
		k.unreadable(r, err)
	}
}

func (k *knowledge) applyStatus(r *kgo.Record) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.statuses.Apply(string(r.Key), r.Value); err != nil {
		k.unreadable(r, err)
	}
}

// with gives f what is known. f keeps none of the pointers.
func (k *knowledge) with(f func(*state.Configs, *state.Offsets, *state.Statuses)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f(&k.configs, &k.offsets, &k.statuses)
}

func (k *knowledge) connector(name string) (c state.Connector, ok bool) {
	k.with(func(configs *state.Configs, _ *state.Offsets, _ *state.Statuses) { c, ok = configs.Connector(name) })
	return c, ok
}

// takeRestarts returns what was asked for since the last call.
func (k *knowledge) takeRestarts() []state.Restart {
	k.mu.Lock()
	defer k.mu.Unlock()
	asked := k.restarts
	k.restarts = nil
	return asked
}

// maxWriteAttempts bounds the attempts at a change while other workers keep fencing this one.
const maxWriteAttempts = 10

// write changes the config topic. decide gets the current configurations and returns the records to write, or an
// error that rejects the change. Any worker may write, so requests need not be forwarded to a leader.
func (w *Worker) write(ctx context.Context, decide func(*state.Configs) ([]state.Record, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(w.cl.Context(), cancel)() // a REST request can outlast the worker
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
			w.known.with(func(c *state.Configs, _ *state.Offsets, _ *state.Statuses) { records, rejected = decide(c) })
			if rejected != nil || len(records) == 0 {
				return nil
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

func (w *Worker) refreshConfigs(ctx context.Context) error { return w.known.configTable.Refresh(ctx) }

func toKafka(topic string, records []state.Record) []*kgo.Record {
	out := make([]*kgo.Record, len(records))
	for i, r := range records {
		out[i] = &kgo.Record{Topic: topic, Partition: -1, Key: []byte(r.Key), Value: r.Value}
	}
	return out
}
