package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
)

// story prints what becomes of the orders, one line for each event.
type story struct {
	out   io.Writer
	start time.Time // earlier events are those of earlier runs
	run   string    // prefix of this run's order IDs
	limit int       // lines for each kind of event

	mu      sync.Mutex
	printed map[string]int
}

func newStory(out io.Writer, limit int) *story {
	now := time.Now()
	return &story{out: out, start: now, run: strconv.FormatInt(now.UnixMilli(), 36) + "-", limit: limit, printed: map[string]int{}}
}

func (s *story) paid(o order, at time.Time) {
	s.print(o, at, "paid", "in time, so its reminder is never sent")
}

func (s *story) canceled(o order, at time.Time) {
	due := time.UnixMilli(o.Due)
	s.print(o, at, "canceled", fmt.Sprintf("not paid by %s; its reminder arrived %d ms later", due.Format(time.TimeOnly), at.Sub(due).Milliseconds()))
}

func (s *story) refused(o order, at time.Time) {
	s.print(o, at, "refused", "the payment came after the reminder was sent")
}

func (s *story) print(o order, at time.Time, event, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.Before(s.start) || s.printed[event] == s.limit {
		return
	}
	s.printed[event]++
	name := fmt.Sprintf("order %s (%s)", strings.TrimPrefix(o.ID, s.run), o.Item)
	printf(s.out, "  %s  %-22s  %-8s  %s\n", at.Format(time.TimeOnly), name, event, reason)
}
