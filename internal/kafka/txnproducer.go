package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
)

// TxnProducer sends records in transactions: from the first Send to Commit, all of them count or
// none. A producer with the same id that comes later ends whatever an earlier one has open,
// so what is read afterwards is the truth.
//
// After any error but a [RejectedError] nobody knows how the transaction ended. The unit is
// closed then, and a new one opened.
type TxnProducer struct {
	id     string
	cl     *kgo.Client
	open   bool
	member *Member // of whose group it has committed offsets
}

// OpenTxnProducer makes the producer of a transactional id, and waits until it has fenced the
// earlier ones. The broker aborts a transaction that is older than timeout.
func OpenTxnProducer(ctx context.Context, c Cluster, id string, timeout time.Duration, opts ...kgo.Opt) (*TxnProducer, error) {
	// The first retry is quick: Apache Kafka rejects the first records of a transaction (CONCURRENT_TRANSACTIONS) for the few
	// milliseconds that it takes to complete the previous one.
	backoff := kgo.RetryBackoffFn(env.Backoff{Min: 10 * time.Millisecond, Max: time.Second}.Delay)
	opts = append([]kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(timeout), backoff, OffsetsByName()}, opts...)
	cl, err := c.Client(context.WithoutCancel(ctx), opts...)
	if err != nil {
		return nil, err
	}
	if _, _, err := cl.ProducerID(ctx); err != nil {
		cl.Close()
		return nil, fmt.Errorf("producer %s: %w", id, err)
	}
	return &TxnProducer{id: id, cl: cl}, nil
}

// InTransaction reports whether Send was called since the last commit or abort.
func (u *TxnProducer) InTransaction() bool { return u.open }

// RejectedError is a failure of some records, by index, that the broker would refuse again. The
// transaction has to be aborted.
type RejectedError map[int]error

// Error names one of them.
func (r RejectedError) Error() string {
	for _, err := range r {
		return fmt.Sprintf("%d records are refused: %v", len(r), err)
	}
	return "no record is refused"
}

// SendError is a failure to send to a topic that may be over later.
type SendError struct {
	Topic string
	Err   error
}

// Error names the topic.
func (e *SendError) Error() string { return fmt.Sprintf("send to %s: %v", e.Topic, e.Err) }

// Unwrap returns what went wrong.
func (e *SendError) Unwrap() error { return e.Err }

// Send sends records and waits for their answers. With alone, each is a request of its own,
// which tells those that are refused from others in the same batch.
func (u *TxnProducer) Send(ctx context.Context, records []*kgo.Record, alone bool) error {
	if !u.open {
		if err := u.cl.BeginTransaction(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		u.open = true
	}
	var mu sync.Mutex
	refused, failed := RejectedError{}, error(nil)
	answer := func(r *kgo.Record, err error) { // one for all, which are many
		if err == nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if IsRecordRejected(err) {
			if errors.Is(err, kerr.MessageTooLarge) {
				err = fmt.Errorf("%w; max.request.size of the producer and max.message.bytes of the topic bound it", err)
			}
			refused[slices.Index(records, r)] = fmt.Errorf("topic %s: %w", r.Topic, err)
		} else if failed == nil {
			failed = &SendError{r.Topic, err}
		}
	}
	for _, r := range records {
		u.cl.Produce(ctx, r, answer)
		if alone {
			if err := u.cl.Flush(ctx); err != nil {
				return fmt.Errorf("flush: %w", err)
			}
		}
	}
	if err := u.cl.Flush(ctx); err != nil {
		return fmt.Errorf("flush: %w", err)
	}
	mu.Lock()
	defer mu.Unlock()
	if len(refused) > 0 {
		return refused
	}
	return failed
}

// IsRecordRejected says that a record gets this answer however often it is sent.
func IsRecordRejected(err error) bool {
	for _, final := range []*kerr.Error{
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.InvalidTopicException,
		kerr.TopicAuthorizationFailed, kerr.PolicyViolation, kerr.UnsupportedForMessageFormat,
	} {
		if errors.Is(err, final) {
			return true
		}
	}
	return false
}

// AddOffsets makes offsets of a group a part of the transaction, to which Send has sent something. member is
// a client that is in the group. After an error the transaction can be aborted.
func (u *TxnProducer) AddOffsets(ctx context.Context, group string, member *kgo.Client, offsets []Offset, holds CheckMember) error {
	if u.member == nil {
		implicit, err := AddsGroupsImplicitly(ctx, u.cl)
		if err != nil {
			return fmt.Errorf("versions of transactions: %w", err)
		}
		u.member = &Member{Group: group, Client: member, Implicit: implicit}
	}
	u.member.CheckMember = holds
	if err := AddOffsets(ctx, u.cl, u.id, u.member, offsets); err != nil {
		return fmt.Errorf("offsets of group %s: %w", group, err)
	}
	return nil
}

// Commit ends the transaction, if there is one. After an error it may have been committed
// all the same.
func (u *TxnProducer) Commit(ctx context.Context) error {
	if !u.open {
		return nil
	}
	if err := u.cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	u.open = false
	return nil
}

// Abort takes everything back since the last commit.
func (u *TxnProducer) Abort(ctx context.Context) error {
	if !u.open {
		return nil
	}
	err := u.cl.AbortBufferedRecords(ctx)
	if err == nil {
		err = u.cl.EndTransaction(ctx, kgo.TryAbort)
	}
	if err != nil {
		return fmt.Errorf("abort: %w", err)
	}
	u.open = false
	return nil
}

// Close ends the producer. What is not committed is aborted by the next one, or in time.
func (u *TxnProducer) Close() { u.cl.Close() }
