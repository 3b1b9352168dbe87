package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// offsetStore is the topic of source offsets in one Kafka cluster.
type offsetStore struct {
	topic string
	cl    *kgo.Client
	known *knowledge
}

func (w *Worker) ownOffsets() offsetStore {
	return offsetStore{w.settings.Get("offset.storage.topic"), w.cl, w.known}
}

func (s offsetStore) at(name string, partition map[string]any) (at map[string]any) {
	s.known.with(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) { at = o.At(name, partition) })
	return at
}

// record returns the record that stores a position.
func (s offsetStore) record(name string, p plugin.Position) (r *kgo.Record, err error) {
	r = &kgo.Record{Topic: s.topic, Partition: -1}
	s.known.with(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) { r.Key, r.Value, err = o.Set(name, p) })
	return r, err
}

// write stores positions outside of any transaction.
func (s offsetStore) write(ctx context.Context, name string, to []plugin.Position) error {
	if len(to) == 0 {
		return nil
	}
	records := make([]*kgo.Record, 0, len(to))
	for _, p := range to {
		if len(p.Partition) == 0 {
			return invalid("an offset without its partition")
		}
		r, err := s.record(name, p)
		if err != nil {
			return err
		}
		records = append(records, r)
	}
	if err := s.cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("offsets: %w", err)
	}
	return s.known.offsetTable.Refresh(ctx)
}

// sourceOffsets are the stores that have the offsets of one source. Offsets are in the transactions of their records, so a source
// that writes to another cluster has them there. The worker's own store counts for partitions that have none there yet.
type sourceOffsets struct {
	all   []offsetStore // the first one that has an offset counts
	lapse string        // why the store in the other cluster is missing, for the status
	close func()
}

// openOffsets opens the stores of a source, whose configuration is as it is stored.
func (w *Worker) openOffsets(ctx context.Context, config map[string]string) (*sourceOffsets, error) {
	s := &sourceOffsets{all: []offsetStore{w.ownOffsets()}, close: func() {}}
	cluster, cl, err := w.otherCluster(ctx, config)
	if cl == nil {
		return s, err
	}
	other := offsetStore{s.all[0].topic, cl, newKnowledge(w.log)}
	if _, err = w.create(ctx, cl, w.settings.storageTopic("offset")); err == nil {
		other.known.offsetTable, err = kafka.OpenTable(ctx, cluster, other.topic, other.known.applyOffset)
	}
	if err == nil {
		s.all, s.close = []offsetStore{other, s.all[0]}, func() {
			other.known.close()
			cl.Close()
		}
		return s, nil
	}
	cl.Close()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, fmt.Errorf("offsets in the producer's cluster: %w", err)
	}
	// Earlier releases ran such a source without these rights.
	s.lapse = fmt.Sprintf("The source sends its records again at each restart. Create the compacted topic %s in the producer's cluster, "+
		"allow the producer's user to read it, and restart the task: %v", other.topic, err)
	return s, nil
}

func (s *sourceOffsets) refresh(ctx context.Context) error {
	for _, store := range s.all {
		if err := store.known.offsetTable.Refresh(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *sourceOffsets) at(name string, partition map[string]any) map[string]any {
	for _, store := range s.all {
		if at := store.at(name, partition); at != nil {
			return at
		}
	}
	return nil
}

// positions returns the offsets that are committed now.
func (s *sourceOffsets) positions(ctx context.Context, name string) ([]plugin.Position, error) {
	all := []plugin.Position{}
	if err := s.refresh(ctx); err != nil {
		return nil, err
	}
	for i, store := range s.all {
		var own []plugin.Position
		store.known.with(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) { own = o.Positions(name) })
		all = append(all, slices.DeleteFunc(own, func(p plugin.Position) bool { return i > 0 && s.all[0].at(name, p.Partition) != nil })...)
	}
	return all, nil
}

// otherCluster returns the cluster that a source writes to, and a client of it. The client is nil if that is the worker's own
// cluster, under whatever address.
func (w *Worker) otherCluster(ctx context.Context, config map[string]string) (kafka.Cluster, *kgo.Client, error) {
	const brokers = "bootstrap.servers"
	if w.settings.client(client.Producer, config)[brokers] == w.settings.client(client.Admin, nil)[brokers] {
		return w.cluster, nil, nil
	}
	values, err := w.overrides(config)
	if err != nil {
		return w.cluster, nil, err
	}
	cluster, err := w.settings.cluster(client.Producer, values, w.Machine.ReadFile)
	if err != nil {
		return w.cluster, nil, err
	}
	cluster.Logger = w.log
	cl, err := cluster.Client(context.WithoutCancel(ctx))
	if err != nil {
		return w.cluster, nil, err
	}
	own, ownErr := w.adm.BrokerMetadata(ctx)
	other, err := kadm.NewClient(cl).BrokerMetadata(ctx)
	if err != nil {
		err = fmt.Errorf("connect to the producer's %s: %w", brokers, err)
	}
	if err = errors.Join(ownErr, err); err != nil || own.Cluster == other.Cluster {
		cl.Close()
		return w.cluster, nil, err
	}
	return cluster, cl, nil
}

// fence fences the producers of the first tasks of a source.
func (w *Worker) fence(ctx context.Context, name string, config map[string]string, tasks int) error {
	if tasks == 0 {
		return nil
	}
	cluster, cl, err := w.otherCluster(ctx, config)
	if err != nil {
		return err
	}
	if cl != nil {
		cl.Close()
	}
	timeout := sourceTimeout
	for n := 0; n < tasks && err == nil; n++ {
		id := w.producer(name, n)
		timeout, err = kafka.WithTxnTimeout(ctx, cluster, id, timeout, func(d time.Duration) error { return kafka.Fence(ctx, cluster, d, id) })
	}
	return err
}
