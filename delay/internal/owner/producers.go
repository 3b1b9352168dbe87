package owner

import (
	"context"

	"github.com/weirstream/weir/internal/kafka"
)

// producerPair is two producers that alternate transactions. Apache Kafka responds to EndTxn before the markers are
// written, and until then the same producer cannot start another transaction: it is retried after 20 ms, and every due
// record waits. The other producer can start immediately. At 100 records per second, this lowers the p99 lateness from
// 71 ms to between 15 and 28 ms.
//
// Two alternatives were rejected. Due records could accumulate until the markers are written, but a producer is not
// notified of that, and on Weir they would wait needlessly. Or records could be written early and committed when they
// are due, but read_uncommitted consumers would then see them early.
//
// The producer that is opened first also sends first. Two owners that open their producers at the same time may get one
// each. The owner that lacks the first producer then fails before it has sent anything.
type producerPair struct{ current, next *kafka.TxnProducer }

// open creates the producers, which fences those of earlier owners.
func (pp *producerPair) open(openProducer func(n int) (*kafka.TxnProducer, error)) (err error) {
	if pp.current, err = openProducer(0); err == nil {
		pp.next, err = openProducer(1)
	}
	return err
}

// commit commits the current producer's transaction and switches to the other producer.
func (pp *producerPair) commit(ctx context.Context) error {
	err := pp.current.Commit(ctx)
	if err == nil {
		pp.current, pp.next = pp.next, pp.current
	}
	return err
}

func (pp *producerPair) close() {
	for _, u := range []*kafka.TxnProducer{pp.current, pp.next} {
		if u != nil {
			u.Close()
		}
	}
	*pp = producerPair{}
}
