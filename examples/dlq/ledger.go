package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer"
)

// counts are the orders by outcome. At the end, In equals Done plus Dead.
type counts struct {
	In          int `json:"in"`
	Done        int `json:"done"`        // charged, including after a replay
	Dead        int `json:"dead"`        // not charged, because they are dead letters
	Replayed    int `json:"replayed"`    // orders that were replayed
	Quarantined int `json:"quarantined"` // the subset of Dead that failed again after too many replays

	open int // the subset of Dead that a replay would send
}

// ledger tracks what became of each order, from the topic of charged orders and the dead letters.
type ledger struct {
	counts

	cl       *kgo.Client // consumes the charged orders
	dlq      letterAPI
	charged  map[string]bool
	dead     map[string]letter
	replayed map[string]bool
	failures sync.Map           // the last error of each order that has failed in this process
	reported map[string]outcome // the last outcome that was printed for each order
}

func openLedger(brokers []string, dlq letterAPI, orders int) (*ledger, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(chargedTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return &ledger{counts: counts{In: orders}, cl: cl, dlq: dlq, charged: map[string]bool{}, reported: map[string]outcome{}}, err
}

// noteFailures is a [consumer.Middleware]. A failure that a retry overcomes leaves no dead letter, so only the handler sees it.
func (l *ledger) noteFailures(next consumer.Handler) consumer.Handler {
	return func(ctx context.Context, r *consumer.Record, out *consumer.Output) error {
		err := next(ctx, r, out)
		if err != nil {
			l.failures.Store(string(r.Key), err)
		}
		return err
	}
}

// pollInterval is how long the example waits before it asks again.
const pollInterval = 100 * time.Millisecond

// refresh reads what has happened since the last call. It waits up to pollInterval for charged orders.
func (l *ledger) refresh(ctx context.Context) error {
	pollCtx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	l.cl.PollFetches(pollCtx).EachRecord(func(r *kgo.Record) { l.charged[string(r.Key)] = true })
	letters, err := l.dlq.list(ctx)
	if err != nil {
		return err
	}
	l.dead, l.replayed = map[string]letter{}, map[string]bool{}
	for _, letter := range letters { // an order has one for each time that it failed
		switch {
		case letter.State == "replayed":
			l.replayed[letter.Key] = true
		case letter.State != "edited" && !l.charged[letter.Key]:
			l.dead[letter.Key] = letter
		}
	}
	l.counts = counts{In: l.In, Done: len(l.charged), Dead: len(l.dead), Replayed: len(l.replayed)}
	for _, letter := range l.dead {
		switch letter.State {
		case "open":
			l.open++
		case "quarantined":
			l.Quarantined++
		}
	}
	return nil
}

// awaitOutcomes waits until every order is charged or a dead letter.
func (l *ledger) awaitOutcomes(ctx context.Context) error {
	for {
		if err := l.refresh(ctx); err != nil || l.Done+l.Dead >= l.In {
			return err
		}
	}
}

// outcome is what became of an order that has failed. Orders with equal outcomes share a line of the report.
type outcome struct{ result, kind string }

// outcomeOf returns the outcome of an order and the reason for it. Both are zero if it has never failed, or is being handled.
func (l *ledger) outcomeOf(key string) (_ outcome, reason string) {
	letter, isDead := l.dead[key]
	failure, hasFailed := l.failures.Load(key)
	switch {
	case isDead && letter.State == "open":
		return outcome{"dead letter", letter.Kind}, letter.Title
	case isDead:
		return outcome{letter.State, letter.Kind}, fmt.Sprintf("%s (replayed %d times)", letter.Title, letter.Replays)
	case l.charged[key] && l.replayed[key]:
		return outcome{result: "charged on replay"}, ""
	case l.charged[key] && hasFailed:
		return outcome{result: "charged on retry"}, fmt.Sprint(failure)
	}
	return outcome{}, ""
}

// report prints the outcomes that are new since the last report, each with the first order that has it.
func (l *ledger) report(w io.Writer) {
	var firsts []string
	sizes := map[outcome]int{}
	for i := range l.In {
		key := orderKey(i)
		if o, _ := l.outcomeOf(key); o != (outcome{}) && o != l.reported[key] {
			l.reported[key] = o
			if sizes[o]++; sizes[o] == 1 {
				firsts = append(firsts, key)
			}
		}
	}
	for _, orders := range firsts {
		o, reason := l.outcomeOf(orders)
		if sizes[o] > 1 {
			orders += fmt.Sprintf(" and %d more", sizes[o]-1)
		}
		printf(w, "  %s\n", strings.TrimSpace(fmt.Sprintf("%-21s %-18s %s", orders, o.result, reason)))
	}
}
