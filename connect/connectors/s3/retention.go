package s3

import (
	"context"
	"log/slog"
	"time"
)

// A buffered record has no other copy than that in its topic. So unless the user has chosen a schedule, it is written after a quarter of the
// time for which the topic still keeps it. The rest of that time is for an outage of the worker or the store.
const (
	maxBufferTime = time.Hour
	// minBufferTime keeps a backlog that is about to expire from becoming an object for each record.
	minBufferTime = 10 * time.Second
	// assumedRetention applies if the worker may not read a topic's configuration.
	assumedRetention = time.Hour
	// retentionInterval is how often the retention of a topic with new records is read again.
	retentionInterval = time.Minute
)

// retention is the retention.ms of a topic.
type retention struct {
	limit  time.Duration // negative for none
	readAt time.Time
}

// deadline returns when a record with a timestamp is due, if it is buffered now.
func (r retention) deadline(timestamp, now time.Time) time.Time {
	if r.limit < 0 {
		return now.Add(maxBufferTime)
	}
	left := r.limit
	if age := now.Sub(timestamp); timestamp.UnixMilli() > 0 && age > 0 {
		left -= age
	}
	return now.Add(min(max(left/4, minBufferTime), r.limit/4, maxBufferTime))
}

// UseRetention implements [sinkstate.RetentionUser].
func (s *sink) UseRetention(describe func(ctx context.Context, topic string) (time.Duration, error)) {
	s.describeRetention = describe
}

// retentionOf returns the retention of a topic. If that cannot be read, the last one that was read still applies.
func (s *sink) retentionOf(ctx context.Context, topic string, now time.Time) retention {
	r, known := s.retentions[topic]
	if !known {
		r.limit = assumedRetention
	}
	if s.describeRetention == nil || known && now.Sub(r.readAt) < retentionInterval {
		return r
	}
	if limit, err := s.describeRetention(ctx, topic); err == nil {
		r.limit = limit
	} else if !known {
		s.log.Warn("cannot read the topic's retention.ms, and takes it for an hour; allow DescribeConfigs, or set "+scheduleKey,
			slog.String("topic", topic), slog.Any("error", err))
	}
	r.readAt = now
	s.retentions[topic] = r
	return r
}
