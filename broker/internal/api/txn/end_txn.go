package txn

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/txn"
)

// EndTxn handles EndTxn (26). It commits or aborts the ongoing transaction. The response is sent once the decision is
// in the transaction log. From then on it is final, and the markers are written asynchronously.
//
// Versions: 2 PRODUCER_FENCED (KIP-588); 3 flexible; 4 TRANSACTION_ABORTABLE; 5 the epoch is bumped after each
// transaction and returned in the response (KIP-890).
func EndTxn(d Deps) route.Route {
	return route.New(0, 5, func(ctx context.Context, s *route.Session, req *kmsg.EndTxnRequest, resp *kmsg.EndTxnResponse) *route.Pending {
		if err := d.checkTransactionalID(s, req.TransactionalID); err != nil {
			resp.ErrorCode = route.Code(err)
			return nil
		}
		p := route.NewPending()
		event := func(newID int64) any {
			return &txn.EndTxn{
				TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch,
				Commit: req.Commit, Bump: req.Version >= 5, NewProducerID: newID,
			}
		}
		end := func() {
			d.submitWithProducerID(ctx, req.TransactionalID, event, func(next txn.Producer, err error) {
				if req.Commit {
					d.Commits.decided()
				}
				if err != nil {
					resp.ErrorCode = d.code(err, req.Version, 2)
				} else {
					resp.ProducerID, resp.ProducerEpoch = next.ID, next.Epoch
				}
				p.Complete()
			})
		}
		if req.Commit {
			d.Commits.pass(end)
		} else {
			end()
		}
		return p
	})
}
