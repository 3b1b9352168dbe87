package service

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/owner"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// responseRouter passes the timelines' responses to the requests that wait for them.
type responseRouter struct {
	cl   *kgo.Client
	done chan struct{}

	mu      sync.Mutex
	waiting map[string]chan owner.Response
}

// open starts consuming new responses, until close is called.
func (rr *responseRouter) open(ctx, lifetime context.Context, c kafka.Cluster, adm *kadm.Client) error {
	ends, err := kafka.Check(adm.ListEndOffsets(ctx, delayformat.ResponseTopic))
	if err != nil {
		return fmt.Errorf("list end offsets of %s: %w", delayformat.ResponseTopic, err)
	}
	from := map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) { from[o.Partition] = kgo.NewOffset().At(o.Offset) })
	rr.cl, err = c.Client(lifetime, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{delayformat.ResponseTopic: from}))
	if err != nil {
		return err
	}
	rr.waiting, rr.done = map[string]chan owner.Response{}, make(chan struct{})
	go func() {
		defer close(rr.done)
		for logged := false; ; {
			fetches := rr.cl.PollFetches(lifetime)
			if fetches.IsClientClosed() || lifetime.Err() != nil {
				return
			}
			if err := kafka.CheckPoll(fetches, nil); err != nil && !logged {
				c.Logger.Error("cannot read the responses to commands, so API requests time out", slog.Any("error", err))
				logged = true
			}
			if fetches.NumRecords() > 0 {
				logged = false
			}
			fetches.EachRecord(rr.dispatch)
		}
	}()
	return nil
}

func (rr *responseRouter) close() {
	rr.cl.Close()
	<-rr.done
}

func (rr *responseRouter) dispatch(r *kgo.Record) {
	rr.mu.Lock()
	to := rr.waiting[string(r.Key)]
	rr.mu.Unlock()
	var response owner.Response
	if to == nil || json.Unmarshal(r.Value, &response) != nil {
		return
	}
	select {
	case to <- response:
	default: // the channel has capacity for one response from each timeline
	}
}

// responseTimeout is how long a request waits for the responses of all timelines.
const responseTimeout = 10 * time.Second

func (s *Service) awaitReady(ctx context.Context) error {
	select {
	case <-s.ready:
		return nil
	case <-ctx.Done():
		return rest.Errorf(http.StatusServiceUnavailable, "the service is starting")
	}
}

// broadcast sends a command to all timelines and returns their responses. missing lists the partitions that did not
// respond in time; the command reaches them later.
func (s *Service) broadcast(ctx context.Context, c owner.Command) (responses []owner.Response, missing []int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	if err := s.awaitReady(ctx); err != nil {
		return nil, nil, err
	}
	p := s.plan.Load()
	if c.Op == delayformat.Cancel || c.Op == delayformat.Move || c.Op == delayformat.Fire {
		if p, err = s.currentPlan(ctx); err != nil {
			return nil, nil, rest.Errorf(http.StatusServiceUnavailable, "the command was not written; retry it: %v", err)
		}
		// Halfway to the timeout gives the widest margin for a broker clock that is ahead or behind.
		deadline, _ := ctx.Deadline()
		c.Partitions, c.Before = int32(len(p.logs)), s.env.Clock.Now().Add(time.Until(deadline)/2).UnixMilli()
	}
	c.RequestID = rand.Text()
	got := make(chan owner.Response, len(p.logs))
	s.router.mu.Lock()
	s.router.waiting[c.RequestID] = got
	s.router.mu.Unlock()
	defer func() {
		s.router.mu.Lock()
		defer s.router.mu.Unlock()
		delete(s.router.waiting, c.RequestID)
	}()
	command, err := c.Record()
	if err != nil {
		return nil, nil, err
	}
	if err := kafka.Produce(ctx, s.cl, command); err != nil {
		return nil, nil, fmt.Errorf("the command may not have been written: %w", err)
	}
	for n := range p.logs {
		missing = append(missing, int32(n))
	}
	for len(missing) > 0 {
		select {
		case response := <-got:
			responses = append(responses, response)
			missing = slices.DeleteFunc(missing, func(n int32) bool { return n == response.Partition })
		case <-ctx.Done():
			return responses, missing, nil
		}
	}
	slices.SortFunc(responses, func(a, b owner.Response) int { return int(a.Partition - b.Partition) })
	return responses, nil, nil
}
