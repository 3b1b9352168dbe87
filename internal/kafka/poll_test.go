package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPollErrorClasses(t *testing.T) {
	for _, c := range []struct {
		err   error
		class PollClass
		fails bool
	}{
		{context.Canceled, PollInterrupted, false},
		{context.DeadlineExceeded, PollInterrupted, true},
		{&kgo.ErrDataLoss{}, PollDataLoss, false},
		{kerr.UnknownTopicID, PollUnknownTopic, false},
		{kerr.NotLeaderForPartition, PollRetriable, false},
		{kerr.TopicAuthorizationFailed, PollFatal, true},
		{kgo.ErrClientClosed, PollFatal, true},
		{&kgo.ErrGroupSession{Err: kerr.UnknownMemberID}, PollOther, true},
	} {
		class, err := ClassifyPoll(c.err), CheckPoll(kgo.NewErrFetch(c.err), context.Canceled)
		if class != c.class || (err != nil) != c.fails {
			t.Errorf("%v: class %d and error %v, want class %d and failure %t", c.err, class, err, c.class, c.fails)
		}
	}
}
