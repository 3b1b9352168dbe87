package replicamanager

import (
	"errors"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/txn"
)

// The versions in which brokers ask one another about transactions: those with an epoch for each (KIP-890).
const (
	addVersion    = 5
	markerVersion = 2
)

// ask has a coordinator on another broker add partitions to a transaction, or verify them.
func (t *Transactions) ask(leader int32, e *txn.AddPartitions, done func(errs []error, err error)) {
	in := kmsg.NewAddPartitionsToTxnRequestTransaction()
	in.TransactionalID, in.ProducerID, in.ProducerEpoch, in.VerifyOnly = e.TransactionalID, e.ProducerID, e.ProducerEpoch, e.Verify
	for _, tp := range e.Partitions { // each as a topic of its own, so that the answers have the same order
		topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		topic.Topic, topic.Partitions = tp.Topic, []int32{tp.Partition}
		in.Topics = append(in.Topics, topic)
	}
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.SetVersion(addVersion)
	req.Transactions = append(req.Transactions, in)
	t.replicas.o.Ask(leader, req, func(answer kmsg.Response, err error) {
		resp, ok := answer.(*kmsg.AddPartitionsToTxnResponse)
		switch {
		case err != nil || !ok:
			done(nil, kerr.CoordinatorNotAvailable)
			return
		case resp.ErrorCode != 0:
			done(nil, kerr.ErrorForCode(resp.ErrorCode))
			return
		case len(resp.Transactions) != 1 || len(resp.Transactions[0].Topics) != len(e.Partitions):
			done(nil, kerr.CoordinatorNotAvailable)
			return
		}
		errs := make([]error, len(e.Partitions))
		for i, topic := range resp.Transactions[0].Topics {
			for _, p := range topic.Partitions {
				errs[i] = kerr.ErrorForCode(p.ErrorCode)
			}
		}
		done(errs, nil)
	})
}

// deliver has a marker written to partitions wherever they are led.
func (t *Transactions) deliver(w *txn.WriteMarkers, done func(errs []error)) {
	places := map[int32][]int{} // indexes of partitions by their leader, -1 for this node
	for i, tp := range w.Partitions {
		leader, _ := t.away(tp.Topic, tp.Partition)
		places[leader] = append(places[leader], i)
	}
	errs := make([]error, len(w.Partitions))
	var left atomic.Int32
	left.Store(int32(len(places)) + 1)
	over := func() {
		if left.Add(-1) == 0 {
			done(errs)
		}
	}
	for leader, of := range places {
		part := *w
		part.Partitions = make([]txn.TopicPartition, len(of))
		for n, i := range of {
			part.Partitions[n] = w.Partitions[i]
		}
		take := func(answers []error) {
			for n, i := range of {
				errs[i] = answers[n]
			}
			over()
		}
		if leader < 0 {
			t.WriteMarkers(&part, take)
			continue
		}
		t.writeAway(leader, &part, take)
	}
	over()
}

// writeAway has another broker write a marker to partitions that it leads.
func (t *Transactions) writeAway(leader int32, w *txn.WriteMarkers, done func(errs []error)) {
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	marker.ProducerID, marker.ProducerEpoch, marker.CoordinatorEpoch, marker.Committed = w.ProducerID, w.ProducerEpoch, w.CoordinatorEpoch, w.Commit
	if w.Bumped {
		marker.TransactionVersion = 2
	}
	for _, tp := range w.Partitions {
		topic := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
		topic.Topic, topic.Partitions = tp.Topic, []int32{tp.Partition}
		marker.Topics = append(marker.Topics, topic)
	}
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.SetVersion(markerVersion)
	req.Markers = append(req.Markers, marker)
	t.replicas.o.Ask(leader, req, func(answer kmsg.Response, err error) {
		errs := make([]error, len(w.Partitions))
		resp, ok := answer.(*kmsg.WriteTxnMarkersResponse)
		whole := err == nil && ok && len(resp.Markers) == 1 && len(resp.Markers[0].Topics) == len(errs)
		for i := range errs {
			if errs[i] = kerr.NotLeaderForPartition; !whole {
				continue
			}
			for _, p := range resp.Markers[0].Topics[i].Partitions {
				errs[i] = kerr.ErrorForCode(p.ErrorCode)
			}
			// The leader of a new topic may not know it yet. Taken for deleted, it would never get its marker.
			if _, there := t.replicas.o.Image().Partition(w.Partitions[i].Topic, w.Partitions[i].Partition); there && errors.Is(errs[i], kerr.UnknownTopicOrPartition) {
				errs[i] = kerr.NotLeaderForPartition
			}
		}
		done(errs)
	})
}
