package task

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// receiver follows the last batch of a [sourcestate.Receiver]. Its methods do nothing if it is nil.
type receiver struct {
	source    sourcestate.Receiver
	indexes   []int         // for each record that is sent, its index in the batch; transforms may have dropped others
	reasons   map[int]error // by index in the batch
	uncounted int64         // records that were read since the last commit or refusal
}

// checkTime calls s.CheckTime for a receiver's record, if its timestamp is not recent.
func (s *Source) checkTime(ctx context.Context, record *kgo.Record, now time.Time) error {
	if at := record.Timestamp; s.receiver == nil || at.IsZero() || now.Sub(at).Abs() < time.Minute {
		return nil
	}
	return s.CheckTime(ctx, record.Topic, record.Timestamp, now)
}

func newReceiver(source plugin.Source) *receiver {
	if r, ok := source.(sourcestate.Receiver); ok {
		return &receiver{source: r}
	}
	return nil
}

func (r *receiver) reset() {
	if r != nil {
		r.indexes, r.reasons = r.indexes[:0], map[int]error{}
	}
}

// countRead counts the records of a batch. Those of a receiver count only once they are committed or have failed, since it may return
// the others again.
func (s *Source) countRead(records int) {
	if s.receiver == nil {
		s.Counts.Read.Add(int64(records))
	} else {
		s.receiver.uncounted += int64(records)
	}
}

// note records the outcome of encoding a record, and reports whether it goes back to its sender.
func (r *receiver) note(index int, result *kgo.Record, failed *failure) bool {
	switch {
	case r == nil:
	case failed != nil && failed.blamesRecord():
		if r.reasons[index] = failed.err; failed.stage != stagePoll && failed.stage != stageProduce { // name the transform or converter
			r.reasons[index] = fmt.Errorf("%s: %w", failed.class, failed.err)
		}
		return true
	case result != nil:
		r.indexes = append(r.indexes, index)
	}
	return false
}

// refuseRejected returns the last batch to the source, because the broker rejects some of the records that were sent.
func (s *Source) refuseRejected(records []*kgo.Record, reasons map[int]error) {
	for i, reason := range reasons {
		if errors.Is(reason, kerr.InvalidTimestamp) {
			reason = fmt.Errorf("%w; check the event's time and its sender's clock, or raise the topic's message.timestamp.after.max.ms", reason)
		} else if errors.Is(reason, kerr.InvalidRecord) && records[i].Key == nil {
			reason = fmt.Errorf("a compacted topic accepts no event without a key; check the event and key.field: %w", reason)
		}
		s.receiver.reasons[s.receiver.indexes[i]] = reason
	}
	s.refuseFailed()
}

// refuseFailed returns the last batch to a receiver if some of its records have failed, and reports whether it did.
func (s *Source) refuseFailed() bool {
	r := s.receiver
	if r == nil || len(r.reasons) == 0 {
		return false
	}
	for i, reason := range r.reasons {
		text := s.Redactor.Text(reason.Error())
		r.reasons[i] = errors.New(text)
		if _, ok := errors.AsType[*sourcestate.RetryError](reason); ok {
			r.reasons[i] = &sourcestate.RetryError{Text: text}
		}
	}
	r.uncounted = 0
	s.Counts.Read.Add(int64(len(r.reasons)))
	s.Counts.Failed.Add(int64(len(r.reasons)))
	s.Counts.LastErrorTime.Store(time.Now().UnixMilli())
	r.source.Refuse(r.reasons)
	return true
}
