package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// PollClass is the class of an error that a poll returned.
type PollClass int8

// The classes of poll errors.
const (
	PollOther        PollClass = iota // not known to be transient or permanent, such as a lost group session
	PollInterrupted                   // a context was canceled or timed out
	PollDataLoss                      // the log was truncated, and the client has reset its position
	PollUnknownTopic                  // the topic was deleted, or the broker's metadata is stale
	PollRetriable                     // the client retries by itself
	PollFatal                         // see IsFatal; also a closed client
)

// ClassifyPoll returns the class of a poll error.
func ClassifyPoll(err error) PollClass {
	switch lost := (*kgo.ErrDataLoss)(nil); {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return PollInterrupted
	case errors.As(err, &lost):
		return PollDataLoss
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return PollUnknownTopic
	case kerr.IsRetriable(err):
		return PollRetriable
	case IsFatal(err), errors.Is(err, kgo.ErrClientClosed):
		return PollFatal
	}
	return PollOther
}

// CheckPoll returns the first error of a poll that the client is not known to recover from. It skips expected, the
// context error with which the caller interrupts its polls, which may be nil.
func CheckPoll(fetches kgo.Fetches, expected error) error {
	for _, e := range fetches.Errors() {
		class := ClassifyPoll(e.Err)
		if class == PollFatal || class == PollOther || class == PollInterrupted && !errors.Is(e.Err, expected) {
			return fmt.Errorf("read %s-%d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	return nil
}
