package service

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/owner"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/rest"
)

// asks hands the answers of the timelines to those who wait for them.
type asks struct {
	cl   *kgo.Client
	done chan struct{}

	mu      sync.Mutex
	waiting map[string]chan owner.Answer
}

// open reads answers from now on, until close.
func (a *asks) open(ctx, life context.Context, c kafka.Cluster, adm *kadm.Client) error {
	ends, err := adm.ListEndOffsets(ctx, delayformat.ResponseTopic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return fmt.Errorf("end of %s: %w", delayformat.ResponseTopic, err)
	}
	from := map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) { from[o.Partition] = kgo.NewOffset().At(o.Offset) })
	a.cl, err = c.Client(life, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{delayformat.ResponseTopic: from}))
	if err != nil {
		return err
	}
	a.waiting, a.done = map[string]chan owner.Answer{}, make(chan struct{})
	go func() {
		defer close(a.done)
		for {
			fetches := a.cl.PollFetches(life)
			if fetches.IsClientClosed() || life.Err() != nil {
				return
			}
			fetches.EachRecord(a.hand)
		}
	}()
	return nil
}

func (a *asks) close() {
	a.cl.Close()
	<-a.done
}

func (a *asks) hand(r *kgo.Record) {
	a.mu.Lock()
	to := a.waiting[string(r.Key)]
	a.mu.Unlock()
	var answer owner.Answer
	if to == nil || json.Unmarshal(r.Value, &answer) != nil {
		return
	}
	select {
	case to <- answer:
	default: // it has one from each timeline, and room for them
	}
}

// patience is how long the answers of all timelines are waited for.
const patience = 10 * time.Second

// ask sends a command to all timelines, and returns their answers, by partition. missing are those that have not answered in
// time; the command reaches them later.
func (s *Service) ask(ctx context.Context, c owner.Command) (answers []owner.Answer, missing []int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case <-s.ready:
	case <-ctx.Done():
		return nil, nil, rest.Errorf(http.StatusServiceUnavailable, "the service is starting")
	}
	p := s.plan.Load()
	if c.Op == delayformat.Cancel || c.Op == delayformat.Move || c.Op == delayformat.Fire {
		if p, err = s.currentPlan(ctx); err != nil {
			return nil, nil, rest.Errorf(http.StatusServiceUnavailable, "the command was not written, so repeat it: %v", err)
		}
		// Halfway to the timeout leaves the most room for a broker's clock that is ahead or behind.
		deadline, _ := ctx.Deadline()
		c.Partitions, c.Before = int32(len(p.logs)), s.machine.Clock.Now().Add(time.Until(deadline)/2).UnixMilli()
	}
	c.Ask = rand.Text()
	got := make(chan owner.Answer, len(p.logs))
	s.asks.mu.Lock()
	s.asks.waiting[c.Ask] = got
	s.asks.mu.Unlock()
	defer func() {
		s.asks.mu.Lock()
		defer s.asks.mu.Unlock()
		delete(s.asks.waiting, c.Ask)
	}()
	command, err := c.Record()
	if err != nil {
		return nil, nil, err
	}
	if err := s.cl.ProduceSync(ctx, command).FirstErr(); err != nil {
		return nil, nil, fmt.Errorf("the command may not have been written: %w", err)
	}
	for n := range p.logs {
		missing = append(missing, int32(n))
	}
	for len(missing) > 0 {
		select {
		case answer := <-got:
			answers = append(answers, answer)
			missing = slices.DeleteFunc(missing, func(n int32) bool { return n == answer.Partition })
		case <-ctx.Done():
			return answers, missing, nil
		}
	}
	slices.SortFunc(answers, func(a, b owner.Answer) int { return int(a.Partition - b.Partition) })
	return answers, nil, nil
}
