package worker

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// compactionInterval is how often the topics are checked again. A user may alter one, and the broker may create one only after the
// first check.
const compactionInterval = time.Minute

// compactionWatch warns of compacted topics that a source task writes deltas to. Compaction removes the records that a delta relies
// on, and a consumer that lags cannot tell, since transactions also leave gaps in the offsets.
//
// It does not fail the task, because the topic is of use to a consumer that only wants to know which keys have changed.
type compactionWatch struct {
	worker     *Worker
	values     map[string]string // the connector's configuration
	conditions conditions.Set

	added  chan struct{}
	mu     sync.Mutex
	advice map[string]string // by topic
}

// watchCompaction starts a watch for a task with this configuration. stop waits for its end.
func (w *Worker) watchCompaction(ctx context.Context, values map[string]string, found conditions.Set) (c *compactionWatch, stop func()) {
	c = &compactionWatch{worker: w, values: values, conditions: found, added: make(chan struct{}, 1), advice: map[string]string{}}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { c.run(ctx) })
	return c, func() { cancel(); running.Wait() }
}

// add notes that a topic gets deltas. advice says how to make the source send whole values.
func (c *compactionWatch) add(topic, advice string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advice[topic] = advice
	env.Notify(c.added)
}

func (c *compactionWatch) run(ctx context.Context) {
	for again := (<-chan time.Time)(nil); ; again = time.After(compactionInterval) {
		select {
		case <-ctx.Done():
			return
		case <-c.added:
		case <-again:
		}
		c.check(ctx)
	}
}

func (c *compactionWatch) check(ctx context.Context) {
	c.mu.Lock()
	advice := maps.Clone(c.advice)
	c.mu.Unlock()
	policies, err := c.worker.cleanupPolicies(ctx, c.values, slices.Collect(maps.Keys(advice)))
	if err != nil { // the task itself reports a cluster that does not answer
		return
	}
	for topic, whole := range advice {
		c.conditions.Update(strings.Contains(policies[topic], "compact"), plugin.TaskCondition{
			Code: conditions.CompactedDeltas, Table: topic,
			Text:   "Copies may differ from their source: the topic " + topic + " has cleanup.policy=compact, which removes values that later records do not repeat.",
			Remedy: "Set cleanup.policy=delete, or " + whole + ". Then take a new snapshot.",
		})
	}
}

// cleanupPolicies returns the cleanup.policy of a connector's topics. It omits one that does not exist, or whose configs the
// connector may not read; package kadm would drop the results of the other topics too.
func (w *Worker) cleanupPolicies(ctx context.Context, values map[string]string, topics []string) (map[string]string, error) {
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return nil, err
	}
	defer done()
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, topic := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"cleanup.policy"},
		})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	policies := map[string]string{}
	for _, r := range resp.Resources {
		for _, c := range r.Configs {
			if c.Name == "cleanup.policy" && c.Value != nil {
				policies[r.ResourceName] = *c.Value
			}
		}
	}
	return policies, nil
}
