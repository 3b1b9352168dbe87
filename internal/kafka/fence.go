package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Fence fences all producers with these transactional IDs. They can no longer commit, and their open transactions are
// aborted.
func Fence(ctx context.Context, c Cluster, timeout time.Duration, ids ...string) error {
	for _, id := range ids {
		cl, err := c.Client(context.WithoutCancel(ctx), kgo.TransactionalID(id), kgo.TransactionTimeout(timeout))
		if err != nil {
			return err
		}
		_, _, err = cl.ProducerID(ctx)
		cl.Close()
		if err != nil {
			return fmt.Errorf("fence %s: %w", id, err)
		}
	}
	return nil
}

// WithTxnTimeout calls open with a transaction timeout, and returns the timeout used. If the broker rejects it, open is
// called again with the broker's maximum.
func WithTxnTimeout(
	ctx context.Context, c Cluster, id string, timeout time.Duration, open func(time.Duration) error,
) (time.Duration, error) {
	err := open(timeout)
	if !errors.Is(err, kerr.InvalidTransactionTimeout) {
		return timeout, err
	}
	if timeout, err = MaxTxnTimeout(ctx, c, id); err != nil {
		return 0, err
	}
	return timeout, open(timeout)
}

// MaxTxnTimeout returns the broker's transaction.max.timeout.ms, in whole seconds. It searches by initializing the
// producer, which fences the id: reading the setting would need an ACL on the cluster.
func MaxTxnTimeout(ctx context.Context, c Cluster, id string) (time.Duration, error) {
	const kafkaDefault = 15 * time.Minute
	allowed, rejected := time.Second, math.MaxInt32*time.Millisecond
	for candidate := kafkaDefault; rejected-allowed > time.Second; {
		switch err := Fence(ctx, c, candidate, id); {
		case errors.Is(err, kerr.InvalidTransactionTimeout):
			rejected = candidate
		case err != nil:
			return 0, err
		default:
			allowed = candidate
		}
		if candidate == kafkaDefault && allowed == kafkaDefault {
			candidate += time.Second
		} else {
			candidate = max(((allowed + rejected) / 2).Truncate(time.Second), allowed+time.Second)
		}
	}
	return allowed, nil
}
