package txn

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/txn"
)

// AddPartitionsToTxn handles AddPartitionsToTxn (24). It adds either all or none of the partitions to the ongoing
// transaction.
//
// Versions: 2 PRODUCER_FENCED (KIP-588); 3 flexible; 4 batched transactions and verify-only, for brokers;
// 5 partitions added implicitly by Produce (KIP-890).
func AddPartitionsToTxn(d Deps) route.Route {
	return route.New(0, 5, func(
		_ context.Context, s *route.Session, req *kmsg.AddPartitionsToTxnRequest, resp *kmsg.AddPartitionsToTxnResponse,
	) *route.Pending {
		if req.Version >= 4 {
			return d.addForBroker(s, req, resp)
		}
		a := addition{event: txn.AddPartitions{
			TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Explicit: true,
		}}
		for i := range req.Topics {
			a.addTopic(req.Topics[i].Topic, req.Topics[i].Partitions)
		}
		p := route.NewPending()
		d.add(s, &a, req.Version, func() {
			resp.Topics = a.topics
			p.Complete()
		})
		return p
	})
}

// addForBroker handles another broker's request to add or verify partitions for several transactions.
func (d *Deps) addForBroker(s *route.Session, req *kmsg.AddPartitionsToTxnRequest, resp *kmsg.AddPartitionsToTxnResponse) *route.Pending {
	if err := route.AuthorizeCluster(d.Authorizer, s, route.ClusterAction); err != nil {
		resp.ErrorCode = route.Code(err)
		return nil
	}
	resp.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(req.Transactions))
	p := route.NewPending()
	all := route.NewCountdown(len(req.Transactions), p.Complete)
	for i := range req.Transactions {
		in, out := &req.Transactions[i], &resp.Transactions[i]
		*out = kmsg.NewAddPartitionsToTxnResponseTransaction()
		out.TransactionalID = in.TransactionalID
		a := addition{event: txn.AddPartitions{
			TransactionalID: in.TransactionalID, ProducerID: in.ProducerID, ProducerEpoch: in.ProducerEpoch,
			Verify: in.VerifyOnly, Explicit: req.Version < 5,
		}}
		for j := range in.Topics {
			a.addTopic(in.Topics[j].Topic, in.Topics[j].Partitions)
		}
		d.add(s, &a, req.Version, func() {
			for _, t := range a.topics {
				r := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
				r.Topic = t.Topic
				for _, p := range t.Partitions {
					q := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
					q.Partition, q.ErrorCode = p.Partition, p.ErrorCode
					r.Partitions = append(r.Partitions, q)
				}
				out.Topics = append(out.Topics, r)
			}
			all.Done()
		})
	}
	return p
}

// addition holds the coordinator event for one transaction and its response entries, in request order.
type addition struct {
	event  txn.AddPartitions
	topics []kmsg.AddPartitionsToTxnResponseTopic
}

func (a *addition) addTopic(topic string, partitions []int32) {
	r := kmsg.NewAddPartitionsToTxnResponseTopic()
	r.Topic = topic
	for _, partition := range partitions {
		p := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
		p.Partition = partition
		r.Partitions = append(r.Partitions, p)
		a.event.Partitions = append(a.event.Partitions, txn.TopicPartition{Topic: topic, Partition: partition})
	}
	a.topics = append(a.topics, r)
}

// each visits the partitions in the order of the event.
func (a *addition) each(f func(i int, topic string, p *kmsg.AddPartitionsToTxnResponseTopicPartition)) {
	i := 0
	for t := range a.topics {
		for p := range a.topics[t].Partitions {
			f(i, a.topics[t].Topic, &a.topics[t].Partitions[p])
			i++
		}
	}
}

// add submits the partitions to the coordinator. If any is unauthorized or unknown, none is added.
func (d *Deps) add(s *route.Session, a *addition, version int16, then func()) {
	if err := d.checkAdd(s, a, version); err != nil {
		a.each(func(_ int, _ string, p *kmsg.AddPartitionsToTxnResponseTopicPartition) {
			if p.ErrorCode == 0 {
				p.ErrorCode = route.Code(err)
			}
		})
		then()
		return
	}
	submit(d, a.event.TransactionalID, &a.event, func(errs []error, err error) {
		a.each(func(i int, _ string, p *kmsg.AddPartitionsToTxnResponseTopicPartition) {
			switch {
			case err != nil:
				p.ErrorCode = d.code(err, version, 2)
			case i < len(errs):
				p.ErrorCode = d.code(errs[i], version, 2)
			}
		})
		then()
	})
}

// checkAdd sets the error code of each partition that cannot be added, and returns the error for all the others.
// Requests from brokers skip the client's ACL checks, which the sending broker has already done.
func (d *Deps) checkAdd(s *route.Session, a *addition, version int16) error {
	client := version < 4
	if client {
		if err := d.checkTransactionalID(s, a.event.TransactionalID); err != nil {
			return err
		}
	}
	image := d.Image()
	var othersErr error
	a.each(func(_ int, topic string, p *kmsg.AddPartitionsToTxnResponseTopicPartition) {
		var err error
		if client {
			err = d.authorizeWrite(s, topic)
		}
		if _, ok := image.Partition(topic, p.Partition); err == nil && !ok {
			err = kerr.UnknownTopicOrPartition
		}
		if err != nil {
			p.ErrorCode, othersErr = route.Code(err), kerr.OperationNotAttempted
		}
	})
	return othersErr
}

// authorizeWrite authorizes a write to a topic. Internal topics are always denied, because a client's transaction
// marker would interfere with the coordinator's own records.
func (d *Deps) authorizeWrite(s *route.Session, topic string) error {
	if metadata.IsInternal(topic) {
		return kerr.TopicAuthorizationFailed
	}
	return route.AuthorizeTopic(d.Authorizer, s, route.Write, topic)
}
