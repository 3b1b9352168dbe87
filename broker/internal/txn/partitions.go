package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// addPartitions adds partitions to the ongoing transaction, starting one if needed, or only verifies that they are in it.
func (t *decision) addPartitions(e *AddPartitions) {
	x := t.find(e.TransactionalID)
	requester := Producer{e.ProducerID, e.ProducerEpoch}
	switch {
	case e.TransactionalID == "":
		t.reject(kerr.InvalidRequest)
	case x == nil:
		t.reject(kerr.InvalidProducerIDMapping)
	case x.state.completing() && x.nextProducer() == requester && !e.Verify:
		t.hold(e.TransactionalID, e)
	case x.producerID != e.ProducerID:
		t.reject(kerr.InvalidProducerIDMapping)
	case x.epoch != e.ProducerEpoch:
		t.reject(kerr.ProducerFenced)
	case x.state.completing():
		t.reject(kerr.ConcurrentTransactions)
	case e.Verify:
		t.respond(verifyPartitions(x, e.Partitions))
	default:
		t.addToTransaction(e, x)
	}
}

func verifyPartitions(x *transaction, partitions []TopicPartition) []error {
	errs := make([]error, len(partitions))
	for i, p := range partitions {
		if x.state != Ongoing || !x.has(p) {
			errs[i] = kerr.TransactionAbortable
		}
	}
	return errs
}

func (t *decision) addToTransaction(e *AddPartitions, x *transaction) {
	isNew := func(p TopicPartition) bool { return !x.has(p) }
	if x.state == Ongoing && !slices.ContainsFunc(e.Partitions, isNew) {
		t.respond(make([]error, len(e.Partitions)))
		return
	}
	now := t.now.UnixMilli()
	next := x.transition(Ongoing, now)
	if x.state != Ongoing {
		next.started, next.partitions = now, nil
	}
	next.partitions = next.with(e.Partitions)
	next.version = version2
	if e.Explicit {
		next.version = version1
	}
	if len(next.encode())+len(e.TransactionalID) > t.options.MaxRecordBytes {
		t.reject(kerr.PolicyViolation)
		return
	}
	t.set(e.TransactionalID, next)
	t.armAbortTimer()
	t.respond(make([]error, len(e.Partitions)))
}
