// Package service reads, replays, edits and purges dead letters, and stores the status of each.
package service

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
)

// Options configure a Service.
type Options struct {
	Internal  func(topic string) bool // reports the topics that are not replayed to as an origin; may be nil
	Cluster   kafka.Cluster
	Topics    []string // dead-letter topics; if empty, they are detected by name
	IndexSize int      // the number of dead letters that the index caches
	Log       *slog.Logger
	Schemas   *schemajson.Codec // nil without a schema registry
}

// Service manages the dead letters of a cluster.
type Service struct {
	opts       Options
	name       string // distinguishes this process from others that change the same dead letters
	cl         *kgo.Client
	adm        *kadm.Client
	refreshing chan struct{}         // semaphore, held during Refresh
	failedOver map[kadm.TopicID]bool // the topics whose failover the index has followed; guarded by refreshing
	progress   readProgress          // guarded by refreshing
	loaded     bool                  // the initial read has completed; guarded by refreshing
	jobs       jobs
	outage     outage
	reader     readable.Reader
	undecoded  undecoded

	mu       sync.Mutex
	index    *index.Index
	names    []string                // dead-letter topics
	ids      map[string]kadm.TopicID // of all topics
	statuses *kafka.Table
	writers  map[string]*kafka.FencedWriter // by dead-letter topic
	traffic  traffic
}

// New creates a service, which the caller must close. Only the values of ctx are used, not its cancellation.
func New(ctx context.Context, o Options) (*Service, error) {
	cl, err := o.Cluster.Client(context.WithoutCancel(ctx), kgo.RetryTimeout(requestTimeout))
	if err != nil {
		return nil, err
	}
	svc := &Service{
		opts: o, name: rand.Text()[:8], cl: cl, adm: kadm.NewClient(cl), refreshing: make(chan struct{}, 1),
		index: index.New(o.IndexSize), progress: newReadProgress(), failedOver: map[kadm.TopicID]bool{},
		writers: map[string]*kafka.FencedWriter{}, traffic: newTraffic(),
	}
	svc.jobs.submit = make(chan *Job)
	if o.Schemas != nil {
		svc.reader.Decode = svc.decodeData
	}
	return svc, nil
}

// requestTimeout bounds the retries of a request to the brokers.
const requestTimeout = 10 * time.Second

// Close waits for in-flight changes and closes the service's clients. Later calls fail.
func (svc *Service) Close() {
	svc.mu.Lock()
	writers, statuses := slices.Collect(maps.Values(svc.writers)), svc.statuses
	svc.mu.Unlock()
	for _, w := range writers {
		w.Close()
	}
	if statuses != nil {
		statuses.Close()
	}
	svc.cl.Close()
}

// Refresh reads the dead letters and statuses that were written since the last call.
func (svc *Service) Refresh(ctx context.Context) error { return svc.refresh(ctx, true) }

// refresh lists the topics and reads the new statuses. Only a query needs the index too: changes and exports read
// their own ranges, so that showing one dead letter does not cost a read of all.
func (svc *Service) refresh(ctx context.Context, withIndex bool) error {
	select {
	case svc.refreshing <- struct{}{}:
		defer func() { <-svc.refreshing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	existing, failedOver, err := svc.listTopics(ctx)
	if err != nil {
		return err
	}
	names, err := svc.selectTopics(existing)
	if err != nil {
		return err
	}
	if err := svc.followFailover(ctx, append([]string{statusTopic}, names...), existing, failedOver); err != nil {
		return err
	}
	if _, ok := existing[statusTopic]; !ok {
		// The status topic is created by the first change.
	} else if _, err := svc.loadStatuses(ctx); err != nil {
		return err
	}
	svc.dropStaleTopics(existing)
	svc.mu.Lock()
	svc.names, svc.ids = names, existing
	svc.mu.Unlock()
	if !withIndex {
		return nil
	}
	if len(names) == 0 {
		svc.loaded = true
		return nil
	}
	spans, err := svc.spans(ctx, names)
	if err != nil {
		return err
	}
	err = svc.updateIndex(ctx, spans, existing)
	svc.loaded = svc.loaded || err == nil
	return err
}

// followFailover starts over if a failover has set records of the service's topics aside, since it may have read those while they were
// mirrored. The new index replaces the old one only when it has all statuses, or a concurrent replay would send dead letters again.
func (svc *Service) followFailover(ctx context.Context, topics []string, existing map[string]kadm.TopicID, failedOver map[string]bool) (err error) {
	topics = slices.DeleteFunc(topics, func(name string) bool { return !failedOver[name] || svc.failedOver[existing[name]] })
	if len(topics) == 0 {
		return nil
	}
	var next *index.Index
	var table *kafka.Table
	svc.withIndex(func(x *index.Index) { next = x.Successor() })
	if _, ok := existing[statusTopic]; ok {
		if table, err = svc.openStatuses(ctx, next); err != nil {
			return err
		}
	}
	svc.mu.Lock()
	old := svc.statuses
	svc.index, svc.statuses = next, table
	svc.mu.Unlock()
	if old != nil {
		old.Close()
	}
	svc.progress, svc.loaded = newReadProgress(), false
	for _, name := range topics {
		svc.failedOver[existing[name]] = true
	}
	return nil
}

// dropStaleTopics removes the dead letters of deleted and recreated topics from the index.
func (svc *Service) dropStaleTopics(existing map[string]kadm.TopicID) {
	for _, topic := range svc.progress.stale(existing) {
		svc.progress.forget(topic)
		svc.withIndex(func(x *index.Index) { x.RemoveTopic(topic) })
	}
}

// updateIndex removes the dead letters below spans from the index, adds the new ones, and counts those that changed.
func (svc *Service) updateIndex(ctx context.Context, spans map[topicPartition]span, existing map[string]kadm.TopicID) error {
	svc.withIndex(func(x *index.Index) {
		for at, s := range spans {
			if start, ok := svc.progress.start[at]; ok && start < s.from {
				x.Trim(at.topic, at.partition, s.from)
			}
		}
	})
	if err := svc.decodeAgain(ctx, spans); err != nil {
		return err
	}
	unread := svc.progress.unread(spans, existing)
	err := svc.scan(ctx, unread, func(r *kgo.Record) error {
		e, down := svc.searchableEntry(ctx, r, false)
		svc.progress.next[topicPartition{r.Topic, r.Partition}] = r.Offset + 1
		svc.mu.Lock()
		defer svc.mu.Unlock()
		if down != nil {
			svc.undecoded.add(r, down)
		}
		svc.index.Add(e)
		svc.traffic.observe(e, svc.loaded)
		return nil
	})
	if err != nil {
		return err
	}
	for at, s := range unread { // the last offsets may be transaction markers
		svc.progress.next[at] = s.to
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.view(ctx, plainEntry).Recount(func(topic string, partition int32) bool {
		_, ok := spans[topicPartition{topic, partition}]
		return ok
	})
}

// listTopics returns the ID of every topic, and the topics in which a failover has set records aside. That counts only from the promotion
// on, because until then a broker may still serve them. It sends its own request, because the admin client caches metadata for five seconds.
func (svc *Service) listTopics(ctx context.Context) (existing map[string]kadm.TopicID, failedOver map[string]bool, _ error) {
	resp, err := kafka.MetadataWithOrigins(ctx, svc.cl, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("list topics: %w", err)
	}
	existing, failedOver = map[string]kadm.TopicID{}, map[string]bool{}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil && t.ErrorCode == 0 {
			l, _ := kafka.LineageOf(resp, t) // an origin that cannot be read has nothing set aside
			existing[*t.Topic], failedOver[*t.Topic] = t.TopicID, l.Origin.FailedOver()
		}
	}
	return existing, failedOver, nil
}

// selectTopics returns the dead-letter topics.
func (svc *Service) selectTopics(existing map[string]kadm.TopicID) ([]string, error) {
	var names []string
	for _, name := range svc.opts.Topics {
		if _, ok := existing[name]; !ok {
			return nil, rest.Errorf(http.StatusNotFound, "topic %s does not exist", name)
		}
		names = append(names, name)
	}
	if len(names) > 0 {
		return names, nil
	}
	for name := range existing {
		if dlqheaders.IsTopic(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// withIndex calls f with the index locked.
func (svc *Service) withIndex(f func(*index.Index)) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	f(svc.index)
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// newEntry returns the index entry for a record. If full is set, nothing is truncated.
func newEntry(r *kgo.Record, full bool) *index.Entry {
	return index.Read(locationOf(r), r.Timestamp.UnixMilli(), r.Key, r.Value, kafka.Headers(r), full)
}

func locationOf(r *kgo.Record) index.Location {
	return index.Location{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
}
