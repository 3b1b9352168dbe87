package replicamanager

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/group"
	"github.com/weirstream/weir/broker/internal/machine"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/txn"
)

// Transactions brings the two sides of a transaction together: partitions ask its
// coordinator whether they are part of it, and the coordinator has its end written
// to them. On one node both are calls, among brokers they are requests of Kafka's.
type Transactions struct {
	// Coordinators host the transactions, on the partitions of __transaction_state.
	Coordinators *Coordinators

	replicas *Replicas
}

// AddPartitions asks the coordinator of a transactional id.
func (t *Transactions) AddPartitions(e *txn.AddPartitions, done func(errs []error, err error)) {
	index := t.Coordinators.Partition(e.TransactionalID)
	if leader, away := t.away(metadata.TransactionState, index); away {
		t.ask(leader, e, done)
		return
	}
	t.Coordinators.Submit(index, e, func(value any, err error) {
		errs, ok := value.([]error)
		if err == nil && (!ok || len(errs) != len(e.Partitions)) {
			err = fmt.Errorf("bug: the coordinator answers %d partitions with %T", len(e.Partitions), value)
		}
		done(errs, err)
	})
}

// away returns the leader of a partition, and whether that is another broker.
func (t *Transactions) away(topic string, index int32) (int32, bool) {
	p, ok := t.replicas.o.Image().Partition(topic, index)
	if !ok || p.Leader < 0 || p.Leader == t.replicas.o.NodeID {
		return -1, false
	}
	return p.Leader, true
}

// Send does what a coordinator asks for.
func (t *Transactions) Send(s machine.Send, done func(value any, err error)) {
	switch r := s.Request.(type) {
	case *txn.WriteMarkers:
		t.deliver(r, func(errs []error) { done(errs, nil) })
	case *group.JoinTransaction:
		e := &txn.AddPartitions{
			TransactionalID: r.TransactionalID, ProducerID: r.ProducerID, ProducerEpoch: r.ProducerEpoch, Verify: !r.Add,
			Partitions: []txn.TopicPartition{{Topic: metadata.ConsumerOffsets, Partition: t.replicas.Groups.Partition(r.Group)}},
		}
		t.AddPartitions(e, func(errs []error, err error) {
			if err == nil {
				err = errs[0]
			}
			done(nil, err)
		})
	default:
		done(nil, fmt.Errorf("bug: %T sent to another broker", s.Request))
	}
}

// WriteMarkers ends a transaction on partitions of this node, on all of them at
// once, and answers when every marker is durable or refused.
func (t *Transactions) WriteMarkers(w *txn.WriteMarkers, done func(errs []error)) {
	all := &marking{errs: make([]error, len(w.Partitions)), done: done}
	all.left.Store(int32(len(w.Partitions)) + 1)
	control := record.EndTxn(w.Commit, w.CoordinatorEpoch)
	now := t.replicas.o.Env.Clock.Now().UnixMilli()
	for i, tp := range w.Partitions {
		p, err := t.find(tp)
		switch {
		case err != nil:
			all.end(i, err)
		case tp.Topic == metadata.ConsumerOffsets:
			m := machine.Marker{ProducerID: w.ProducerID, ProducerEpoch: w.ProducerEpoch, CoordinatorEpoch: w.CoordinatorEpoch, Commit: w.Commit, Bumped: w.Bumped}
			t.replicas.Groups.runtime.Load().Mark(tp.Partition, m, func(_ any, err error) { all.end(i, err) })
		default:
			request := partition.AppendRequest{Acks: partition.AcksAll, Timeout: appendTimeout, Internal: true, Bumped: w.Bumped, CurrentEpoch: -1, Token: i}
			p.Append(record.NewEndTxn(w.ProducerID, w.ProducerEpoch, control, now), request, all)
		}
	}
	all.finish()
}

// find returns a partition of this node. UNKNOWN_TOPIC_OR_PARTITION says that it is
// deleted for good, and its marker is forgotten. So a partition that is only not
// open yet, as at the start, has another error.
func (t *Transactions) find(tp txn.TopicPartition) (*partition.Partition, error) {
	p, err := t.replicas.Partition(tp.Topic, tp.Partition)
	if err == nil {
		return p, nil
	}
	image := t.replicas.o.Image()
	topic, known := image.Topic(tp.Topic)
	if image.ClusterID() == "" || known && tp.Partition >= 0 && int(tp.Partition) < len(topic.Partitions) {
		return nil, kerr.NotLeaderForPartition
	}
	return nil, err
}

// marking is a WriteMarkers under way.
type marking struct {
	errs []error // one place for each partition, written before left counts it
	left atomic.Int32
	done func(errs []error)
}

// Appended takes the outcome of one partition.
func (m *marking) Appended(token int, _ partition.AppendResult, err error) { m.end(token, err) }

// end takes the outcome of one partition. NOT_COORDINATOR is about the group's
// coordinator; here the partition has no leader to write the marker.
func (m *marking) end(i int, err error) {
	if errors.Is(err, kerr.NotCoordinator) {
		err = kerr.NotLeaderForPartition
	}
	m.errs[i] = err
	m.finish()
}

func (m *marking) finish() {
	if m.left.Add(-1) == 0 {
		m.done(m.errs)
	}
}
