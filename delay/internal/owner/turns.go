package owner

import (
	"context"

	"github.com/weirstream/weir/internal/kafka"
)

// turns are two producers that send one transaction after the other. Apache Kafka answers the end of a transaction before
// its markers are written, and until then the same producer cannot begin another one: the broker tries again after 20 ms,
// and everything that is due waits. The other producer can begin at once. Of a hundred records a second, one in a hundred is
// 15 to 28 ms late then, and not 71.
//
// Two ways were not taken. Records that are due could gather until the markers are written. Nobody tells a producer when
// that is, and on Weir they would wait for nothing. Or they could be written before they are due, and committed then.
// Consumers that read what is not committed would have them early.
//
// The producer that is opened first also sends first. Two owners that open theirs at the same time may get one each. The one
// that lacks the first producer then fails before it has sent anything.
type turns struct{ now, next *kafka.TxnProducer }

// open makes the producers, and fences those of earlier owners.
func (t *turns) open(unit func(n int) (*kafka.TxnProducer, error)) (err error) {
	if t.now, err = unit(0); err == nil {
		t.next, err = unit(1)
	}
	return err
}

// commit ends the transaction of one producer, and the turn of it.
func (t *turns) commit(ctx context.Context) error {
	err := t.now.Commit(ctx)
	if err == nil {
		t.now, t.next = t.next, t.now
	}
	return err
}

func (t *turns) close() {
	for _, u := range []*kafka.TxnProducer{t.now, t.next} {
		if u != nil {
			u.Close()
		}
	}
	*t = turns{}
}
