package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay"
)

// The shop's topics. A record in unpaid is a reminder: it is delivered when the order is due, unless the order is
// paid first.
const (
	placed = "orders-placed"
	paid   = "orders-paid"
	unpaid = "orders-unpaid"
)

// order is the value of all records.
type order struct {
	ID   string `json:"id"`
	Item string `json:"item"`
	Due  int64  `json:"due"` // payment deadline, in Unix milliseconds
}

// shop accepts orders and payments.
type shop struct {
	cl     *kgo.Client
	delays string // URL of the delay service
	orders int
	story  *story
	ledger *ledger
	pay    sync.WaitGroup // pending payments
	paying chan struct{}  // semaphore that limits concurrent payments
}

func openShop(ctx context.Context, brokers []string, delays string, story *story) (*shop, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	topics, err := kadm.NewClient(cl).CreateTopics(ctx, 4, -1, nil, placed, paid, unpaid)
	for _, t := range topics {
		if t.Err != nil && !errors.Is(t.Err, kerr.TopicAlreadyExists) {
			err = errors.Join(err, fmt.Errorf("create %s: %w", t.Topic, t.Err))
		}
	}
	if err != nil {
		cl.Close()
		return nil, err
	}
	s := &shop{cl: cl, delays: delays, story: story, paying: make(chan struct{}, 16)}
	s.ledger, err = openLedger(ctx, brokers, story)
	return s, err
}

func (s *shop) close() {
	s.pay.Wait()
	s.ledger.close()
	s.cl.Close()
}

func record(topic string, o order) *kgo.Record {
	text, _ := json.Marshal(o) // strings and numbers always encode
	return &kgo.Record{Topic: topic, Key: []byte(o.ID), Value: text}
}

// upTo returns a random number in [0, n).
func upTo[N int | time.Duration](n N) N { return rand.N(n) } //nolint:gosec // not security sensitive

// place places n orders, each with a reminder, and schedules payments for about half of them. Some of the payments
// are made at the last moment or too late.
func (s *shop) place(ctx context.Context, n int, wait time.Duration) error {
	items := []string{"tea", "salt", "a lamp", "two chairs", "a kite"}
	var records []*kgo.Record
	var toPay []order
	for range n {
		s.orders++
		due := time.Now().Add(wait/2 + upTo(wait))
		o := order{ID: s.story.run + strconv.Itoa(s.orders), Item: items[upTo(len(items))], Due: due.UnixMilli()}
		records = append(records, record(placed, o), delay.WithID(delay.Until(record(unpaid, o), due), o.ID))
		if upTo(2) == 0 {
			toPay = append(toPay, o)
		}
	}
	if err := s.cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	for _, o := range toPay { // only a reminder that is written can be canceled
		s.payLater(ctx, o, upTo(max(1, time.Until(time.UnixMilli(o.Due))*5/4)))
	}
	return nil
}

func (s *shop) payLater(ctx context.Context, o order, after time.Duration) {
	s.pay.Go(func() {
		timer := time.NewTimer(after)
		defer timer.Stop()
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		select {
		case <-ctx.Done():
			return
		case s.paying <- struct{}{}:
		}
		defer func() { <-s.paying }()
		if inTime, err := s.payNow(ctx, o); err == nil && !inTime { // after an error, the reminder is delivered instead
			s.story.refused(o, time.Now())
		}
	})
}

// payNow cancels the order's reminder and reports whether the payment was in time. The delay service's response is
// authoritative, however close the deadline was.
func (s *shop) payNow(ctx context.Context, o order) (inTime bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, outcomeTimeout)
	defer cancel()
	status, err := s.cancel(ctx, o.ID)
	for err != nil || status >= http.StatusInternalServerError { // retry: the reminder may have been canceled anyway
		select {
		case <-ctx.Done():
			return false, errors.Join(ctx.Err(), err)
		case <-time.After(100 * time.Millisecond):
		}
		status, err = s.cancel(ctx, o.ID)
	}
	if status != http.StatusOK {
		return false, nil
	}
	return true, s.cl.ProduceSync(ctx, record(paid, o)).FirstErr()
}

// cancel asks the delay service to cancel a reminder. It is idempotent: a retry gets the same response.
func (s *shop) cancel(ctx context.Context, id string) (status int, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodDelete, s.delays+"/delay/messages/"+url.PathEscape(id), nil)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}
