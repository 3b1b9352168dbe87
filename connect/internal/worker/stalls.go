package worker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// stallDelay is how long a cause must last to be published. The first record of a batch may be dropped, and the next one pass.
const stallDelay = 500 * time.Millisecond

// causes has the current cause of each kind.
type causes map[stall.Kind]stall.Cause

// set reports whether it has changed anything.
func (all causes) set(c stall.Cause) bool {
	before := all[c.Kind]
	if delete(all, c.Kind); c.Text != "" {
		all[c.Kind] = c
	}
	return all[c.Kind] != before
}

func (all causes) sorted() []stall.Cause {
	return slices.SortedFunc(maps.Values(all), func(a, b stall.Cause) int { return cmp.Compare(a.Kind, b.Kind) })
}

// stallTrace returns the trace of a running task: a line for each cause.
func stallTrace(all []stall.Cause) string {
	lines := make([]string, len(all))
	for i, c := range all {
		lines[i] = c.Text
	}
	return strings.Join(lines, "\n")
}

// watchStalls returns the context for one run of a task, in which the causes that it reports are logged and published.
func (w *Worker) watchStalls(ctx context.Context, p workItem, log *slog.Logger, redact func(string) string) context.Context {
	stats := w.stats.get(p)
	stats.stalls.Store(nil)
	var mu sync.Mutex
	current, published, due := causes{}, causes{}, map[stall.Kind]time.Time{}
	publish := func(kind stall.Kind, at time.Time) {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil || !due[kind].Equal(at) {
			return
		}
		delete(due, kind)
		c, before := current[kind], published[kind]
		if c.Kind = kind; published.set(c) {
			logStall(log, before, c)
			stats.stalls.Store(new(published.sorted()))
			w.reportActive(p)
		}
	}
	return stall.WithReporter(ctx, func(c stall.Cause) {
		c.Text = redact(c.Text)
		mu.Lock()
		defer mu.Unlock()
		// A cause that only changes, as its count does with each record, keeps its place in time.
		continues := current[c.Kind].Text != "" && c.Text != ""
		if current.set(c) && (!continues || due[c.Kind].IsZero()) {
			at := time.Now().Add(stallDelay)
			due[c.Kind] = at
			time.AfterFunc(stallDelay, func() { publish(c.Kind, at) })
		}
	})
}

// logStall logs the change of a cause, unless it has only grown.
func logStall(log *slog.Logger, before, c stall.Cause) {
	switch {
	case c.Text == "":
		log.Info("a warning no longer applies", slog.String("kind", string(c.Kind)))
	case before.Text != "" && before.Partial == c.Partial && c.Kind != stall.MissingSource:
	case c.Tentative():
		log.Warn("records may not get through", slog.String("reason", c.Text))
	default: // an error, since the task is as useless as one that has failed
		log.Error("records do not get through", slog.String("reason", c.Text))
	}
}

const (
	inputTimeout = 3 * time.Second // of the look at a sink's input during validation
	sampleTopics = 3
	sampleSize   = 50 // offsets at the end of a partition
)

// checkInput returns the warnings about a sink's input: topics that are missing, and a sample of which no record gets through.
// What cannot be read gives no warning; a task reports that as its failure.
func (w *Worker) checkInput(ctx context.Context, values map[string]string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, inputTimeout)
	defer cancel()
	cluster, err := w.settings.cluster(client.Consumer, values, w.Host.ReadFile)
	if err != nil {
		return nil
	}
	cl, err := cluster.Client(ctx)
	if err != nil {
		return nil
	}
	defer cl.Close()
	topics, missing, err := stall.SubscriptionOf(values).Check(ctx, cl, nil)
	if err != nil {
		return nil
	}
	if missing.Text != "" {
		warnings = append(warnings, missing.Text)
	}
	pipeline, err := w.pipeline(values, slog.New(slog.DiscardHandler))
	if err != nil {
		return warnings
	}
	found, sampled := causes{}, topics[:min(len(topics), sampleTopics)]
	if pipeline.Try(stall.WithReporter(ctx, func(c stall.Cause) { found.set(c) }), sample(ctx, cl, sampled)) != nil {
		return warnings
	}
	for _, c := range found.sorted() {
		warnings = append(warnings, "in a sample of "+strings.Join(sampled, ", ")+", "+c.Text)
	}
	return warnings
}

// sample returns the last records of one partition of each topic.
func sample(ctx context.Context, cl *kgo.Client, topics []string) (all []*kgo.Record) {
	if len(topics) == 0 {
		return nil
	}
	adm := kadm.NewClient(cl)
	starts, _ := adm.ListStartOffsets(ctx, topics...) // a partition that fails is left out
	ends, _ := adm.ListCommittedOffsets(ctx, topics...)
	done := map[string]bool{}
	for _, end := range ends.Offsets().Sorted() {
		if start, ok := starts.Lookup(end.Topic, end.Partition); ok && start.Offset < end.At && !done[end.Topic] {
			records, _, _ := kafka.Peek(ctx, cl, end.Topic, end.Partition, max(start.Offset, end.At-sampleSize))
			all, done[end.Topic] = append(all, records...), true
		}
	}
	return all
}
