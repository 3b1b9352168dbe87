package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer"
	"github.com/weirstream/weir/deadletter"
)

const (
	group        = "shop-example"
	ordersTopic  = group + ".orders"
	chargedTopic = group + ".charged"
	dlqTopic     = "dlq." + group
)

// ledger counts orders by status. At the end, In equals Done plus Dead.
type ledger struct {
	In          int `json:"in"`
	Done        int `json:"done"`        // charged, including after a replay
	Dead        int `json:"dead"`        // unresolved dead letters
	Replayed    int `json:"replayed"`    // orders that were replayed
	Quarantined int `json:"quarantined"` // the subset of Dead that failed again after too many replays
}

// shop charges orders and runs a dead letter server for those that fail.
type shop struct {
	brokers []string
	orders  int
	logf    func(string, ...any)
	charged *kgo.Client // consumes the charged orders
	done    map[string]bool
	dlq     *deadletter.Server
	close   func()
}

func open(ctx context.Context, brokers []string, o *options, logf func(string, ...any)) (*shop, error) {
	s := &shop{brokers: brokers, orders: o.orders, logf: logf, done: map[string]bool{}}
	if err := s.produceOrders(ctx); err != nil {
		return nil, err
	}
	var err error
	s.charged, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(chargedTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	s.dlq, err = deadletter.New(ctx, deadletter.Config{
		Properties: map[string]string{"bootstrap.servers": strings.Join(brokers, ",")}, Topics: []string{dlqTopic}, Listen: o.http,
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		s.charged.Close()
		return nil, err
	}
	runCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- s.dlq.Run(runCtx) }()
	s.close = func() {
		stop()
		if err := <-done; err != nil {
			logf("%v", err)
		}
		s.charged.Close()
	}
	return s, nil
}

// produceOrders writes all orders in one transaction, unless an earlier run has done so.
func (s *shop) produceOrders(ctx context.Context) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.brokers...), kgo.TransactionalID(group+"-orders"), kgo.RequestRetries(5))
	if err != nil {
		return err
	}
	defer cl.Close()
	if _, _, err := cl.ProducerID(ctx); err != nil { // fences an earlier run and ends its open transaction
		return fmt.Errorf("cannot reach a broker at %v: %w", s.brokers, err)
	}
	adm := kadm.NewClient(cl)
	created, err := adm.CreateTopics(ctx, 4, -1, nil, ordersTopic, chargedTopic, dlqTopic)
	if err != nil {
		return err
	}
	for topic, c := range created {
		if c.Err != nil && !errors.Is(c.Err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create %s: %w", topic, c.Err)
		}
	}
	ends, err := adm.ListCommittedOffsets(ctx, ordersTopic)
	if err != nil {
		return err
	}
	existing := int64(0)
	ends.Each(func(o kadm.ListedOffset) { existing += o.Offset })
	if existing > 0 {
		return nil
	}
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	for i := range s.orders {
		cl.Produce(ctx, newOrder(i), nil)
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	// Nothing is buffered, but this waits until franz-go knows the topic's partitions. Before that, it would abort instead.
	if err := cl.AbortBufferedRecords(ctx); err != nil {
		return err
	}
	return cl.EndTransaction(ctx, kgo.TryCommit)
}

// chargeAll charges all orders and returns the final counts.
func (s *shop) chargeAll(ctx context.Context) (ledger, error) {
	l, err := s.count(ctx)
	if err != nil {
		return l, err
	}
	if l.Replayed == 0 { // otherwise an earlier run is already past this step
		if l, err = s.consume(ctx, parsePrice, nil); err != nil {
			return l, err
		}
		s.logf("%d orders are charged, and %d are dead letters: see %s", l.Done, l.Dead, s.dlq.URL())
	}
	s.logf("the handler now accepts decimal commas; replaying the dead letters")
	for l.Dead > l.Quarantined || l.Done+l.Dead < l.In {
		if l, err = s.consume(ctx, parsePriceFixed, map[string]any{"filter": map[string]any{"states": []string{"open"}}}); err != nil {
			return l, err
		}
	}
	return l, nil
}

// consume runs the consumer until every order is charged or dead-lettered. If replay is not nil, it sends that replay
// request first.
func (s *shop) consume(ctx context.Context, price priceParser, replay any) (l ledger, err error) {
	runCtx, stop := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() {
		defer stop()
		done <- consumer.Run(runCtx, consumer.Config{
			Brokers: s.brokers, Group: group, Topics: []string{ordersTopic}, Retries: []time.Duration{50 * time.Millisecond}, ExactlyOnce: true,
			Logger: slog.New(slog.DiscardHandler),
		}, charge(price))
	}()
	defer func() {
		stop()
		err = errors.Join(err, <-done)
	}()
	if replay != nil {
		if err := s.replay(runCtx, replay); err != nil {
			return l, err
		}
	}
	for {
		if l, err = s.count(runCtx); err != nil || l.Done+l.Dead == l.In {
			return l, err
		}
		if !sleepBriefly(runCtx) {
			return l, ctx.Err()
		}
	}
}

// replay starts a replay of dead letters and waits until it is done.
func (s *shop) replay(ctx context.Context, request any) error {
	var p struct{ ID, State, Error string }
	for {
		err := s.callAPI(ctx, http.MethodPost, "/api/replays", request, &p)
		if err == nil {
			break
		}
		if !sleepBriefly(ctx) { // the consumer creates its retry topic when it starts
			return err
		}
	}
	for p.State == "running" {
		if err := s.callAPI(ctx, http.MethodGet, "/api/replays/"+p.ID+"?wait_ms=1000", nil, &p); err != nil {
			return err
		}
	}
	if p.State != "done" {
		return fmt.Errorf("the replay is %s: %s", p.State, p.Error)
	}
	return nil
}

// sleepBriefly waits for one polling interval. It returns false if ctx is done first.
func sleepBriefly(ctx context.Context) bool {
	select {
	case <-time.After(50 * time.Millisecond):
		return true
	case <-ctx.Done():
		return false
	}
}

// count returns the current number of orders in each status.
func (s *shop) count(ctx context.Context) (ledger, error) {
	pollCtx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	s.charged.PollFetches(pollCtx).EachRecord(func(r *kgo.Record) { s.done[string(r.Key)] = true })
	l := ledger{In: s.orders, Done: len(s.done)}
	var topics []struct{ States map[string]int }
	if err := s.callAPI(ctx, http.MethodGet, "/api/topics", nil, &topics); err != nil {
		return l, err
	}
	for _, t := range topics {
		l.Quarantined += t.States["quarantined"]
		l.Dead += t.States["open"] + t.States["quarantined"]
	}
	var replayed struct {
		Letters []struct{ Origin any }
	}
	if err := s.callAPI(ctx, http.MethodGet, "/api/letters?state=replayed&limit=10000", nil, &replayed); err != nil {
		return l, err
	}
	origins := map[string]bool{}
	for _, letter := range replayed.Letters {
		origins[fmt.Sprint(letter.Origin)] = true
	}
	l.Replayed = len(origins)
	return l, nil
}

// callAPI sends a request to the dead letter server and decodes the response into result.
func (s *shop) callAPI(ctx context.Context, method, path string, body, result any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, s.dlq.URL()+path, bytes.NewReader(text)) //nolint:gosec // the server runs in this process
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req) //nolint:gosec // the server runs in this process
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, respBody)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(respBody, result)
}
