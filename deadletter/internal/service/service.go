// Package service reads dead letters, and does with them what people ask: it sends them again, mends
// them, and keeps what became of each.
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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/rest"
)

// Options say whose letters a desk reads.
type Options struct {
	Cluster kafka.Cluster
	Topics  []string // with letters; none are those that look so by their names
	Most    int      // letters that can be searched at once, at least
	Log     *slog.Logger
}

// Desk has an index of the letters of a cluster.
type Desk struct {
	o       Options
	name    string // tells this desk from others that change the same letters
	cl      *kgo.Client
	adm     *kadm.Client
	reading chan struct{} // has one while somebody reads new letters
	known   known         // of those who read
	begun   bool          // all was read once; theirs too
	jobs    jobs

	mu      sync.Mutex
	index   *index.Index
	names   []string // of the letter topics
	fates   *kafka.Table
	writers map[string]*kafka.FencedWriter // by dead-letter topic
	limits  map[string]int32               // the largest batch that a topic takes
	traffic traffic
}

// New makes a desk. ctx carries values; Close ends it.
func New(ctx context.Context, o Options) (*Desk, error) {
	cl, err := o.Cluster.Client(context.WithoutCancel(ctx), kgo.RetryTimeout(askTimeout))
	if err != nil {
		return nil, err
	}
	d := &Desk{
		o: o, name: rand.Text()[:8], cl: cl, adm: kadm.NewClient(cl), reading: make(chan struct{}, 1), index: index.New(o.Most), known: newKnown(),
		writers: map[string]*kafka.FencedWriter{}, limits: map[string]int32{}, traffic: newTraffic(),
	}
	d.jobs.ask = make(chan *Job)
	return d, nil
}

// askTimeout is how long brokers may take to answer a question.
const askTimeout = 10 * time.Second

// Close ends all that the desk has open, after the changes that are on their way. What is asked of it
// then fails.
func (d *Desk) Close() {
	d.mu.Lock()
	writers, fates := slices.Collect(maps.Values(d.writers)), d.fates
	d.mu.Unlock()
	for _, w := range writers {
		w.Close()
	}
	if fates != nil {
		fates.Close()
	}
	d.cl.Close()
}

// Refresh reads what came since the last time: letters, and what became of them.
func (d *Desk) Refresh(ctx context.Context) error {
	select {
	case d.reading <- struct{}{}:
		defer func() { <-d.reading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	there, err := d.topics(ctx)
	if err != nil {
		return err
	}
	names, err := d.choose(there)
	if err != nil {
		return err
	}
	if _, ok := there[fateTopic]; !ok {
		// nothing is written down yet
	} else if err := d.learnFates(ctx); err != nil {
		return err
	}
	d.forget(there)
	d.mu.Lock()
	d.names = names
	d.mu.Unlock()
	if len(names) == 0 {
		d.begun = true
		return nil
	}
	spans, err := d.spans(ctx, names)
	if err != nil {
		return err
	}
	err = d.learn(ctx, spans, there)
	d.begun = d.begun || err == nil
	return err
}

// forget drops the letters of topics that are gone, or were created anew.
func (d *Desk) forget(there map[string]kadm.TopicID) {
	for _, topic := range d.known.stale(there) {
		d.known.forget(topic)
		d.with(func(x *index.Index) { x.Forget(topic) })
	}
}

// learn drops the letters before spans, and reads those that are new.
func (d *Desk) learn(ctx context.Context, spans map[spot]span, there map[string]kadm.TopicID) error {
	d.with(func(x *index.Index) {
		for at, s := range spans {
			if start, ok := d.known.start[at]; ok && start < s.from {
				x.Trim(at.topic, at.partition, s.from)
			}
		}
	})
	news := d.known.news(spans, there, int64(d.o.Most))
	err := d.scan(ctx, news, func(r *kgo.Record) error {
		e := entry(r, false)
		d.known.next[spot{r.Topic, r.Partition}] = r.Offset + 1
		d.mu.Lock()
		defer d.mu.Unlock()
		d.index.Add(e)
		d.traffic.letter(e, d.begun)
		return nil
	})
	if err != nil {
		return err
	}
	for at, s := range news { // the last ones may be no letters
		d.known.next[at] = s.to
	}
	return nil
}

// topics returns the topics that there are now, with what tells them from earlier ones of the same
// name. An admin client would answer from what it knew for up to five seconds.
func (d *Desk) topics(ctx context.Context) (map[string]kadm.TopicID, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, d.cl)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	there := map[string]kadm.TopicID{}
	for _, t := range resp.Topics {
		if t.Topic != nil && t.ErrorCode == 0 {
			there[*t.Topic] = t.TopicID
		}
	}
	return there, nil
}

// choose returns the letter topics.
func (d *Desk) choose(there map[string]kadm.TopicID) ([]string, error) {
	var names []string
	for _, name := range d.o.Topics {
		if _, ok := there[name]; !ok {
			return nil, rest.Errorf(http.StatusNotFound, "topic %s does not exist", name)
		}
		names = append(names, name)
	}
	if len(names) > 0 {
		return names, nil
	}
	for name := range there {
		if dlqheaders.IsTopic(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// with gives f the index.
func (d *Desk) with(f func(*index.Index)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(d.index)
}

// Ask gives f the index as it is now, when a filter is right, and the names of the letter topics.
func (d *Desk) Ask(ctx context.Context, f *index.Filter, answer func(*index.Index, []string)) error {
	if err := d.Refresh(ctx); err != nil {
		return err
	}
	if err := d.check(f); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	answer(d.index, d.names)
	return nil
}

// check refuses a filter that cannot match, for a name in it that is wrong.
func (d *Desk) check(f *index.Filter) error {
	if err := f.Check(); err != nil {
		return rest.Errorf(http.StatusBadRequest, "%v", err)
	}
	d.mu.Lock()
	names := d.names
	d.mu.Unlock()
	asked := slices.Clone(f.Topics)
	for _, p := range f.Letters {
		asked = append(asked, p.Topic)
	}
	for _, name := range asked {
		if !slices.Contains(names, name) {
			return rest.Errorf(http.StatusNotFound, "%s is none of the letter topics, which are %s; others are read when they are named at the start",
				name, orNone(names))
		}
	}
	return nil
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// entry reads a record of a letter topic. With whole it can be searched to its end.
func entry(r *kgo.Record, whole bool) *index.Entry {
	return index.Read(place(r), r.Timestamp.UnixMilli(), r.Key, r.Value, kafka.Headers(r), whole)
}

func place(r *kgo.Record) index.Place {
	return index.Place{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
}
