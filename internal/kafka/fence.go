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

// Fence ends whatever producers have these transactional ids: none of them can commit
// anything from then on, and what they had open is aborted.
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

// WithTxnTimeout calls open with a transaction timeout, and returns that timeout. If the broker refuses it, open is called again with
// the longest one that the broker allows.
func WithTxnTimeout(ctx context.Context, c Cluster, id string, timeout time.Duration, open func(time.Duration) error) (time.Duration, error) {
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
	const usual = 15 * time.Minute
	allowed, refused := time.Second, math.MaxInt32*time.Millisecond
	for try := usual; refused-allowed > time.Second; {
		switch err := Fence(ctx, c, try, id); {
		case errors.Is(err, kerr.InvalidTransactionTimeout):
			refused = try
		case err != nil:
			return 0, err
		default:
			allowed = try
		}
		if try == usual && allowed == usual {
			try += time.Second
		} else {
			try = max(((allowed + refused) / 2).Truncate(time.Second), allowed+time.Second)
		}
	}
	return allowed, nil
}
