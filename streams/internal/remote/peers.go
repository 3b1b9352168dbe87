package remote

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/streamsmeta/storequery"
	"github.com/weirstream/weir/streams/internal/runtime"
)

const (
	// workerTimeout is how long an instance waits for its workers, peerTimeout how long another waits for that instance, and
	// requestTimeout how long a query waits for either. They are staggered so that each level can report its own failure.
	workerTimeout, peerTimeout, requestTimeout = 1500 * time.Millisecond, 2 * time.Second, 2500 * time.Millisecond
	// silentInterval is how long an instance that has timed out is skipped. A machine that is down sends no reset, and stays
	// in the group until its session ends. Without this, each query would wait for it.
	silentInterval = 5 * time.Second
	// The assignment is looked up at these intervals: the first while queries miss their tasks, the second otherwise.
	minRefreshInterval, maxRefreshInterval = 200 * time.Millisecond, 30 * time.Second
)

// here stands for this instance in place of a URL.
const here = ""

// peers holds the last known assignment of the other instances, and calls them.
type peers struct {
	changed chan struct{} // capacity 1: the assignment may be outdated

	mu     sync.Mutex
	client rest.Client
	owners map[runtime.TopicPartition]string
	silent map[string]time.Time // has all URLs, with the time until which they are skipped
}

// owner returns the URL of the instance that a partition is assigned to. It returns here if that is no other known instance.
func (p *peers) owner(tp runtime.TopicPartition) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.owners[tp]
}

func (p *peers) urls() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.silent))
}

func (p *peers) set(instances []storequery.Instance, own string, client rest.Client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	owners, silent := map[runtime.TopicPartition]string{}, map[string]time.Time{}
	for _, in := range instances {
		if in.URL == own {
			continue
		}
		silent[in.URL] = p.silent[in.URL]
		for topic, partitions := range in.Partitions {
			for _, partition := range partitions {
				owners[runtime.TopicPartition{Topic: topic, Partition: partition}] = in.URL
			}
		}
	}
	p.client, p.owners, p.silent = client, owners, silent
}

// follow keeps the assignment current until ctx is done. During a rebalance or a broker outage, the last one stays in use.
func (r *Router) follow(ctx context.Context, own string, client rest.Client, log *slog.Logger) {
	tick := time.NewTicker(maxRefreshInterval)
	defer tick.Stop()
	backoff := env.Backoff{Min: minRefreshInterval, Max: 5 * minRefreshInterval}
	for failures := 0; backoff.Wait(ctx, env.RealClock(), failures); {
		if failures == 0 {
			select {
			case <-r.peers.changed:
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
		instances, err := r.find(ctx)
		if err != nil {
			failures++
			log.Debug("cannot look up the other instances; retrying", slog.Any("error", err))
			continue
		}
		failures = 0
		r.peers.set(instances, own, client)
	}
}

func (r *Router) find(ctx context.Context) ([]storequery.Instance, error) {
	local, err := r.o.Local()
	if err != nil {
		return nil, err
	}
	return local.Find(ctx)
}

// response is the response to a request.
type response struct {
	Parts []part `json:"parts"`
	Error string `json:"error,omitempty"` // why some tasks may be missing
}

// post sends a request to another instance.
func (p *peers) post(ctx context.Context, url, path string, req *request) ([]part, error) {
	p.mu.Lock()
	client, skipped := p.client, time.Now().Before(p.silent[url])
	p.mu.Unlock()
	if skipped {
		return nil, fmt.Errorf("%s: %w", url, errTimeout)
	}
	client.URL = url
	var resp response
	_, err := client.Call(ctx, http.MethodPost, path, req, &resp)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		if _, known := p.silent[url]; known {
			p.silent[url] = time.Now().Add(silentInterval)
		}
	}
	if err != nil {
		resp = response{Error: err.Error()} // as text: its status and its deadline are not the caller's
	}
	if resp.Error != "" {
		return resp.Parts, fmt.Errorf("%s: %s", url, resp.Error)
	}
	return resp.Parts, nil
}
