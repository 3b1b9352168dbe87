package client

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// How long a partition is quiet before the broker is asked about it: at first, and at most.
const (
	firstTailWait = 250 * time.Millisecond
	lastTailWait  = 5 * time.Second
)

// tails finds the ends of partitions that no record reaches, because compaction has
// removed the last records or markers. The client passes over those without a word. Only
// an answer of the broker moves a position; time says no more than when to ask.
type tails struct {
	ask     func(ctx context.Context, tp runtime.TP, next int64) (past, end int64, err error)
	of      map[runtime.TP]*tail
	answers chan []tailAnswer // capacity 1; nil while nobody asks
	asking  sync.WaitGroup
}

// tail is one partition that is read.
type tail struct {
	next, end int64
	due       time.Time
	probes    int // since the last record
}

type tailAnswer struct {
	tp              runtime.TP
	of              *tail
	next, past, end int64
}

func (t *tails) begin(tp runtime.TP, at int64) {
	t.of[tp] = &tail{end: math.MaxInt64}
	t.of[tp].move(at)
}

func (t *tail) move(next int64) {
	t.next, t.probes, t.due = next, 0, time.Now().Add(firstTailWait)
}

// follow notes what a poll brought, and appends the progress that the broker has told of.
// It never waits: the questions are asked beside the polls, until ctx ends.
func (t *tails) follow(ctx context.Context, fetched []runtime.Fetched) []runtime.Fetched {
	for i := range fetched {
		if f := &fetched[i]; t.of[f.TP] != nil && f.Next > t.of[f.TP].next {
			t.of[f.TP].move(f.Next)
			t.of[f.TP].end = math.MaxInt64 // f.End leaves out open transactions
		}
	}
	select {
	case answers := <-t.answers:
		t.answers = nil
		for _, a := range answers {
			if t.of[a.tp] != a.of || a.of.next != a.next {
				continue // records came meanwhile
			}
			if a.end >= a.next { // else it is a new leader that lags
				a.of.end = a.end
			}
			if a.past > a.next {
				a.of.next, a.of.due = a.past, time.Now()
				fetched = append(fetched, runtime.Fetched{TP: a.tp, Next: a.past, End: a.past})
			}
		}
	default:
	}
	if t.answers == nil {
		t.askDue(ctx)
	}
	return fetched
}

func (t *tails) askDue(ctx context.Context) {
	var due []tailAnswer
	now := time.Now()
	for tp, of := range t.of {
		// One that seems to be at its end is asked too, rarely: a new leader may have told an end that was too low.
		if !now.Before(of.due) && (of.next < of.end || now.Sub(of.due) >= idleTailWait) {
			of.probes++
			of.due = now.Add(env.Backoff{Min: 2 * firstTailWait, Max: lastTailWait}.Delay(of.probes))
			due = append(due, tailAnswer{tp: tp, of: of, next: of.next})
		}
	}
	if len(due) == 0 {
		return
	}
	answers := make(chan []tailAnswer, 1)
	t.answers = answers
	t.asking.Go(func() {
		for i := range due {
			a := &due[i]
			var err error
			if a.past, a.end, err = t.ask(ctx, a.tp, a.next); err != nil {
				a.past, a.end = a.next, -1 // it is asked again; the polls report what is wrong with the broker
			}
		}
		answers <- due
	})
}

// idleTailWait is the time between questions about a partition that is read to its end.
const idleTailWait = 30 * time.Second
