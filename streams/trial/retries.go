package trial

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/trial/internal/sandbox"
)

// Each run gets the whole retry log as it is at the end. The app then holds back the records that production has held back, and processes
// their returns where production did. It writes no second dead letter, so only new ones are a difference, and those whose records are now skipped.

func (t *trial) retryCopies() []*sandbox.Copy {
	topic := retrylog.Topic(t.cfg.ApplicationID)
	if t.end.Topics[topic] == nil {
		return nil
	}
	return []*sandbox.Copy{{Name: topic, Spans: t.end.Whole(topic)}}
}

// findEarlyFailures sets [trial.lacksReturns]. The app repeats a return only if it reads the record that has failed.
func (t *trial) findEarlyFailures(ctx context.Context) error {
	topic := retrylog.Topic(t.cfg.ApplicationID)
	if t.from == nil || t.from.Topics[topic] == nil {
		return nil
	}
	log, err := t.main.broker.Open(ctx, topic)
	if err != nil {
		return err
	}
	held := map[retrylog.ID]bool{}
	return log.Each(ctx, func(r *kgo.Record) error {
		e, _, _ := retrylog.Read(headersOf(r))
		if isEarly := r.Offset < t.from.Topics[topic].Bounds[0].End; !isEarly && e.Kind == retrylog.Held {
			held[e.Ticket.ID] = true
		} else if !isEarly && e.Kind == retrylog.Taken && !held[e.Ticket.ID] {
			t.lacksReturns = true
		}
		return nil
	})
}

// failure identifies the first failure of a source's record.
type failure struct {
	topic, operator string
	partition       int32
	offset          int64
}

func (r *replay) noteSkipped(e *streams.ErrorEvent) {
	if isReturn := e.FirstFailed.Before(r.t.end.Time); !isReturn && !e.Result && slices.Contains(r.t.sources, e.Topic) {
		r.skipped.Store(failure{e.Topic, e.Err.Operator, e.Partition, e.Offset}, nil)
	}
}

// hasSkipped reports whether the run has skipped the record of a dead letter, for the same failure.
func (r *replay) hasSkipped(l *dlqheaders.DeadLetter) bool {
	_, isSkipped := r.skipped.Load(failure{l.Origin.Topic, l.Operator, l.Origin.Partition, l.Origin.Offset})
	return isSkipped && l.Component == r.t.cfg.ApplicationID
}

func headersOf(r *kgo.Record) (headers []dlqheaders.Header) {
	for _, h := range r.Headers {
		headers = append(headers, dlqheaders.Header(h))
	}
	return headers
}
