package httpsource

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// sweepInterval is how often the memory of expired keys is freed.
const sweepInterval = 10 * time.Second

// maxLinger limits the wait for further requests after a commit.
const maxLinger = 20 * time.Millisecond

// maxWindow leaves room in a Duration for the second that Start adds.
const maxWindow = math.MaxInt64 - time.Second

// source is the task. Only Committed gives a request a success.
type source struct {
	*settings

	env     env.Env
	task    plugin.Task
	queue   *queue
	sweep   *time.Ticker
	journal sourcestate.Journal // of the keys
	server  *server             // nil until the keys are loaded

	batch  []*request // taken from the queue, and not finished
	isRead bool       // the worker has batch, and has neither committed nor refused it
	readAt time.Time  // when it got batch

	hasEvents, hasKeys, hasTimes bool // some event was read; one with key.field; one with time.field
}

var _ interface {
	plugin.Confirmer
	sourcestate.Receiver
	sourcestate.Journaler
} = (*source)(nil)

func open(e env.Env, t plugin.Task) (plugin.Source, error) {
	s, problems := newSettings(t.Config)
	if i := slices.IndexFunc(problems, func(p plugin.Problem) bool { return !p.Warning }); i >= 0 {
		return nil, fmt.Errorf("%s: %s", problems[i].Key, problems[i].Text)
	}
	return &source{settings: s, env: e, task: t, queue: newQueue(e.Clock, newMemory(s.window), s.maxKeys), sweep: time.NewTicker(sweepInterval)}, nil
}

// Start implements sourcestate.Journaler. It loads the keys, and only then opens the port.
func (s *source) Start(ctx context.Context, j sourcestate.Journal) (err error) {
	if s.journal = j; s.window > 0 {
		// An entry's time is rounded up, so it can be a second younger than its record.
		if err := j.Replay(ctx, s.window+time.Second, func(entries []byte) { s.queue.memory.add(entries, s.queue.steadyTime()) }); err != nil {
			return fmt.Errorf("idempotency keys: %w", err)
		}
	}
	s.server, err = serve(ctx, s.env, s.task, s.listen, &handler{settings: s.settings, queue: s.queue, log: s.task.Log, budget: budget{limit: s.maxPending}})
	return err
}

// Read implements plugin.Source. It returns all requests that have arrived since the last batch.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	if s.isRead { // Transforms have dropped all its records. Without a position the worker has nothing to commit, or to confirm.
		return plugin.Batch{Positions: []plugin.Position{{Partition: map[string]any{sourcestate.Key: "empty commit"}, Offset: map[string]any{}}}}, nil
	}
	for len(s.batch) == 0 {
		select {
		case <-ctx.Done():
			return plugin.Batch{}, ctx.Err()
		case <-s.server.done:
			return plugin.Batch{}, fmt.Errorf("HTTP listener: %w", s.server.err)
		case <-s.sweep.C:
			s.expire()
			s.checkField("key.field", s.fields.key, s.hasKeys)
			s.checkField("time.field", s.fields.time, s.hasTimes)
		case <-s.queue.wake:
			s.batch = s.queue.take()
		}
	}
	var b plugin.Batch
	var entries []byte
	s.isRead, s.readAt = true, time.Now()
	for _, r := range s.batch {
		if b.Records = s.appendRecords(b.Records, r); r.key != nil {
			entries = r.key.appendTo(entries)
		}
	}
	b.Positions = s.journal.Append(entries)
	return b, nil
}

// appendRecords makes new records each time, since transforms have changed those of a batch that was refused.
func (s *source) appendRecords(records []*plugin.Record, r *request) []*plugin.Record {
	received := []plugin.Header{{Name: "http.received", Value: plugin.Value{Data: r.received.UnixMilli()}}}
	for _, e := range r.events {
		record := &plugin.Record{Topic: s.topic, Partition: plugin.AnyPartition, Time: e.time, Key: e.key, Headers: slices.Concat(received, r.headers)}
		if record.Value, record.Failed = s.value(e.text); e.time.IsZero() {
			record.Time = r.received
		}
		records = append(records, record)
		s.hasEvents, s.hasKeys, s.hasTimes = true, s.hasKeys || !e.key.IsNull(), s.hasTimes || !e.time.IsZero()
	}
	return records
}

func (s *source) expire() {
	full := plugin.TaskCondition{Code: keysFull, Text: fmt.Sprintf("The connector remembers %d idempotency keys, and refuses requests with new ones.", s.maxKeys)}
	if s.queue.expire() {
		s.task.Conditions.Raise(full)
	} else {
		s.task.Conditions.Clear(full)
	}
}

// checkField points out a mistyped field. It cannot be an error, since one webhook delivers many types of events.
func (s *source) checkField(key, field string, isFound bool) {
	missing := plugin.TaskCondition{Code: fieldMissing, Column: field, Text: fmt.Sprintf("No event has had the field %s, which %s names.", field, key)}
	if isFound {
		s.task.Conditions.Clear(missing)
	} else if field != "" && s.hasEvents {
		s.task.Conditions.Raise(missing)
	}
}

// Committed implements plugin.Confirmer. It responds, and then waits for the next requests of those senders, for at most half the time
// that the commit took.
//
// Without that, senders that wait for each response split into two groups, which take turns: twice the commits, and each request waits
// for two. The wait costs little, since the broker holds a new transaction anyway until it has written the markers of the last.
func (s *source) Committed(context.Context, []plugin.Position) error {
	s.journal.Committed()
	gathered := s.queue.commit(s.batch)
	s.batch, s.isRead = nil, false
	select {
	case <-gathered:
	case <-time.After(min(time.Since(s.readAt)/2, maxLinger)):
	}
	return nil
}

// Refuse implements sourcestate.Receiver. A request with a failed record stores nothing. The next Read returns the others and no new
// ones, so that a stream of bad requests cannot hold them up.
func (s *source) Refuse(reasons map[int]error) {
	first := 0 // the index of a request's first record
	s.batch = slices.DeleteFunc(s.batch, func(r *request) bool {
		defer func() { first += len(r.events) }()
		for i := range r.events {
			if reason := reasons[first+i]; reason != nil {
				s.queue.fail(r, refusal(i, reason))
				return true
			}
		}
		return false
	})
	s.isRead = false
}

// refusal returns the response to a request whose event at an index has failed.
func refusal(index int, reason error) error {
	if _, ok := errors.AsType[*sourcestate.RetryError](reason); ok {
		return retryLater(http.StatusServiceUnavailable, 5*time.Second, fmt.Sprintf("event %d cannot be stored yet: %.1000v", index+1, reason))
	}
	return rest.Errorf(http.StatusUnprocessableEntity, "event %d cannot be stored: %.1000v", index+1, reason)
}

// Close implements plugin.Source.
func (s *source) Close() error {
	s.sweep.Stop()
	s.queue.close(s.batch)
	if s.batch = nil; s.server != nil {
		s.server.stop()
	}
	return nil
}
