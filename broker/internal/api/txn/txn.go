// Package txn handles the APIs of idempotent and transactional producers, one per file. The handlers validate requests
// and convert them to events. The transaction state machine (broker/internal/txn) processes the events on the
// __transaction_state partition of the transactional id.
package txn

import (
	"context"
	"errors"
	"log/slog"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/coordinator"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/txn"
)

// Coordinator is the transaction coordinator. coordinator.Runtime implements it.
type Coordinator interface {
	Partition(key string) int32
	Partitions() int32
	Submit(partition int32, event any, done coordinator.Done)
}

// Deps holds the dependencies of the handlers.
type Deps struct {
	Coordinator    Coordinator
	GroupPartition func(group string) int32 // the group's __consumer_offsets partition
	ProducerIDs    *ProducerIDs
	Commits        *CommitGate
	Image          func() *metadata.Image
	Authorizer     route.Authorizer
	Logger         *slog.Logger
}

// submit sends an event to the coordinator of a transactional id and calls then with the reply. If the reply has no
// value, v is the zero value.
func submit[V any](d *Deps, id string, event any, then func(v V, err error)) {
	submitTo(d, d.Coordinator.Partition(id), event, then)
}

func submitTo[V any](d *Deps, partition int32, event any, then func(v V, err error)) {
	d.Coordinator.Submit(partition, event, func(value any, err error) {
		v, _ := value.(V)
		then(v, err)
	})
}

// submitWithProducerID submits an event, and resubmits it with a new producer id if the coordinator needs one.
func (d *Deps) submitWithProducerID(ctx context.Context, id string, event func(newID int64) any, then func(p txn.Producer, err error)) {
	resubmit := func(newID int64) { submit(d, id, event(newID), then) }
	submit(d, id, event(-1), func(p txn.Producer, err error) {
		if !errors.Is(err, txn.ErrProducerIDNeeded) {
			then(p, err)
			return
		}
		if newID, ok := d.ProducerIDs.tryNext(); ok {
			resubmit(newID)
			return
		}
		route.Go(ctx, func(ctx context.Context) {
			newID, err := d.ProducerIDs.Next(ctx)
			if err != nil {
				then(txn.Producer{}, err)
				return
			}
			resubmit(newID)
		})
	})
}

// checkTransactionalID checks that the session is authorized to use the transactional id and that the id is valid.
func (d *Deps) checkTransactionalID(s *route.Session, id string) error {
	if !d.Authorizer.Authorize(s, route.Write, route.TransactionalID, id) {
		return kerr.TransactionalIDAuthorizationFailed
	}
	if id == "" || !utf8.ValidString(id) {
		return kerr.InvalidRequest
	}
	return nil
}

// code returns the error code of err for a response version. Versions that predate PRODUCER_FENCED (KIP-588) get
// INVALID_PRODUCER_EPOCH instead.
func (d *Deps) code(err error, version, fencedSince int16) int16 {
	if errors.Is(err, kerr.ProducerFenced) && version < fencedSince {
		return kerr.InvalidProducerEpoch.Code
	}
	return route.LogCode(d.Logger, err)
}
