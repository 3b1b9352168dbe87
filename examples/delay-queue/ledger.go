package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// outcome is the status of an order, derived from the records.
type outcome struct {
	order
	Placed     bool  `json:"placed"`
	Paid       bool  `json:"paid"`
	Arrived    int64 `json:"arrived"` // when its reminder arrived, in Unix milliseconds; 0 if it has not
	Deliveries int   `json:"-"`       // how many times the reminder arrived
}

// ledger consumes all of the shop's topics and tracks each order from those records alone.
type ledger struct {
	cl    *kgo.Client
	story *story
	done  chan struct{}

	mu      sync.Mutex
	all     map[string]*outcome
	changed chan struct{} // closed and replaced after each poll
}

func openLedger(ctx context.Context, brokers []string, story *story) (*ledger, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(placed, paid, unpaid), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	l := &ledger{cl: cl, story: story, done: make(chan struct{}), all: map[string]*outcome{}, changed: make(chan struct{})}
	go func() {
		defer close(l.done)
		for {
			fetches := cl.PollFetches(ctx)
			if fetches.IsClientClosed() || ctx.Err() != nil {
				return
			}
			now := time.Now()
			l.mu.Lock()
			fetches.EachRecord(func(r *kgo.Record) { l.apply(r, now) })
			close(l.changed)
			l.changed = make(chan struct{})
			l.mu.Unlock()
		}
	}()
	return l, nil
}

func (l *ledger) close() {
	l.cl.Close()
	<-l.done
}

func (l *ledger) apply(r *kgo.Record, now time.Time) {
	var o order
	if json.Unmarshal(r.Value, &o) != nil {
		return
	}
	entry := l.all[o.ID]
	if entry == nil {
		entry = &outcome{order: o}
		l.all[o.ID] = entry
	}
	if r.Timestamp.UnixMilli() < l.story.start.UnixMilli() { // it arrived in an earlier run
		now = r.Timestamp
	}
	switch {
	case r.Topic == placed:
		entry.order, entry.Placed = o, true // a payment from the page has only the ID
	case r.Topic == unpaid:
		entry.Arrived, entry.Deliveries = now.UnixMilli(), entry.Deliveries+1
		l.story.canceled(entry.order, now)
	case !entry.Paid:
		entry.Paid = true
		l.story.paid(entry.order, now)
	}
}

// counts summarizes one run.
type counts struct {
	Scheduled int   `json:"scheduled"`
	Fired     int   `json:"fired"`
	Cancelled int   `json:"cancelled"`
	Early     int   `json:"early"`
	P50       int64 `json:"late_ms_p50"`
	P99       int64 `json:"late_ms_p99"`

	resolved int // orders with an outcome; an order with two counts once here, but in both Fired and Cancelled
}

func (c counts) writeJSON(w io.Writer) error { return json.NewEncoder(w).Encode(c) }

// count counts the orders whose IDs have the prefix run.
func (l *ledger) count(run string) counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	var c counts
	var late []int64
	for id, entry := range l.all {
		if !strings.HasPrefix(id, run) {
			continue
		}
		if entry.Placed {
			c.Scheduled++
		}
		if entry.Paid {
			c.Cancelled++
		}
		if entry.Placed && (entry.Paid || entry.Deliveries > 0) {
			c.resolved++
		}
		if entry.Deliveries > 0 {
			c.Fired += entry.Deliveries
			late = append(late, entry.Arrived-entry.Due)
		}
		if entry.Deliveries > 0 && entry.Arrived < entry.Due {
			c.Early++
		}
	}
	if slices.Sort(late); len(late) > 0 {
		c.P50, c.P99 = late[len(late)/2], late[len(late)*99/100]
	}
	return c
}

// outcomeTimeout is how long to wait for the next outcome, or for a payment to go through.
const outcomeTimeout = 30 * time.Second

// awaitOutcomes waits until n orders are placed and each is either paid or has had its reminder delivered.
func (l *ledger) awaitOutcomes(ctx context.Context, run string, n int) (counts, error) {
	idle := time.NewTimer(outcomeTimeout)
	defer idle.Stop()
	last := counts{}
	for {
		l.mu.Lock()
		changed := l.changed
		l.mu.Unlock()
		c := l.count(run)
		if c.resolved == n {
			return c, nil
		}
		if c != last {
			last = c
			idle.Reset(outcomeTimeout)
		}
		select {
		case <-ctx.Done():
			return c, ctx.Err()
		case <-idle.C:
			if c.Scheduled == 0 {
				return c, errors.New("no orders were received")
			}
			return c, nil
		case <-changed:
		}
	}
}

// newest returns the n orders with the latest due times.
func (l *ledger) newest(n int) []outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]outcome, 0, len(l.all))
	for _, entry := range l.all {
		all = append(all, *entry)
	}
	slices.SortFunc(all, func(a, b outcome) int { return cmp.Or(cmp.Compare(b.Due, a.Due), cmp.Compare(a.ID, b.ID)) })
	return all[:min(n, len(all))]
}
