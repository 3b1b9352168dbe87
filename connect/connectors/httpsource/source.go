package httpsource

import (
	"context"
	"fmt"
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

// source is the task. Only Committed gives a request a success.
type source struct {
	*settings

	conditions plugin.Conditions
	queue      *queue
	server     *server
	sweep      *time.Ticker

	batch  []*request // taken from the queue, and not finished
	pages  []page     // with the keys of batch
	isRead bool       // the worker has batch, and has neither committed nor refused it
}

var _ interface {
	plugin.Confirmer
	sourcestate.Receiver
} = (*source)(nil)

func open(ctx context.Context, e env.Env, t plugin.Task) (plugin.Source, error) {
	s, problems := newSettings(t.Config)
	if i := slices.IndexFunc(problems, func(p plugin.Problem) bool { return !p.Warning }); i >= 0 {
		return nil, fmt.Errorf("%s: %s", problems[i].Key, problems[i].Text)
	}
	m, err := loadMemory(s.window, t.Position)
	if err != nil {
		return nil, err
	}
	q := newQueue(m, s.maxKeys)
	server, err := serve(ctx, e, t, s.listen, &handler{settings: s, queue: q, log: t.Log, budget: budget{limit: s.maxPending}})
	if err != nil {
		return nil, err
	}
	return &source{settings: s, conditions: t.Conditions, queue: q, server: server, sweep: time.NewTicker(sweepInterval)}, nil
}

// Read implements plugin.Source. It returns all requests that have arrived during the last commit, and waits for no others.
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
			return plugin.Batch{Positions: s.expire()}, nil
		case <-s.queue.wake:
			s.batch = s.queue.take()
		}
	}
	var b plugin.Batch
	for _, r := range s.batch {
		b.Records = s.appendRecords(b.Records, r)
	}
	s.pages, s.isRead = s.queue.plan(s.batch), true
	for _, p := range s.pages {
		b.Positions = append(b.Positions, p.position())
	}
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
	}
	return records
}

func (s *source) expire() []plugin.Position {
	emptied, wasFull := s.queue.expire()
	full := plugin.TaskCondition{Code: keysFull, Text: fmt.Sprintf("The connector remembers %d idempotency keys, and refuses requests with new ones.", s.maxKeys)}
	if wasFull {
		s.conditions.Raise(full)
	} else {
		s.conditions.Clear(full)
	}
	return emptied
}

// Committed implements plugin.Confirmer.
func (s *source) Committed(context.Context, []plugin.Position) error {
	s.queue.commit(s.batch, s.pages)
	s.batch, s.pages, s.isRead = nil, nil, false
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
				s.queue.fail(r, rest.Errorf(http.StatusUnprocessableEntity, "event %d cannot be stored: %.1000v", i+1, reason))
				return true
			}
		}
		return false
	})
	s.pages, s.isRead = nil, false
}

// Close implements plugin.Source.
func (s *source) Close() error {
	s.sweep.Stop()
	s.queue.close(s.batch)
	s.batch = nil
	s.server.stop()
	return nil
}
