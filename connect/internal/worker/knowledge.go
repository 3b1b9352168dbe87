package worker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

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

// pen writes the topic of configurations. Any worker may hold it: to take it is to fence
// the one that had it, so that each change is made with all earlier ones in view, and no
// worker has to ask a leader.
type pen struct {
	mu      sync.Mutex
	cluster kafka.Cluster
	topic   string
	id      string
	unit    *kafka.TxnProducer // nil until it is taken
}

// tries is how often a change is made again because another worker took the pen.
const tries = 10

// write makes a change: decide gets what is known and returns the records to write, or why
// there are none.
func (w *Worker) write(ctx context.Context, decide func(*state.Configs) ([]state.Record, error)) error {
	w.pen.mu.Lock()
	defer w.pen.mu.Unlock()
	var failed error
	for range tries {
		if w.pen.unit == nil {
			_, failed = kafka.WithTxnTimeout(ctx, w.pen.cluster, w.pen.id, penTimeout, func(timeout time.Duration) (err error) {
				w.pen.unit, err = kafka.OpenTxnProducer(ctx, w.pen.cluster, w.pen.id, timeout)
				return err
			})
			if failed != nil {
				return fmt.Errorf("change configurations: %w", failed)
			}
		}
		if err := w.known.configTable.Refresh(ctx); err != nil {
			return err
		}
		var records []state.Record
		var refused error
		w.known.with(func(c *state.Configs, _ *state.Offsets, _ *state.Statuses) { records, refused = decide(c) })
		if refused != nil || len(records) == 0 {
			return refused
		}
		if failed = w.pen.unit.Send(ctx, toKafka(w.pen.topic, records), false); failed == nil {
			failed = w.pen.unit.Commit(ctx)
		}
		if failed == nil {
			return w.known.configTable.Refresh(ctx)
		}
		w.pen.unit.Close()
		w.pen.unit = nil
		if ctx.Err() != nil {
			break
		}
	}
	return fmt.Errorf("change configurations: %w", failed)
}

func toKafka(topic string, records []state.Record) []*kgo.Record {
	out := make([]*kgo.Record, len(records))
	for i, r := range records {
		out[i] = &kgo.Record{Topic: topic, Partition: -1, Key: []byte(r.Key), Value: r.Value}
	}
	return out
}
