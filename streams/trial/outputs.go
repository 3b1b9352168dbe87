package trial

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/logcopy/batch"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/trial/internal/production"
	"github.com/weirstream/weir/streams/trial/internal/sandbox"
)

// productionPrefix precedes the names of production's outputs on the embedded broker.
const productionPrefix = "production."

// output is a topic that either version writes.
type output struct {
	topic      string
	baseline   string // the name of production's version on the embedded broker
	byKey      bool
	sharedKeys bool          // see compare.Options
	isLetters  bool          // it has the dead letters
	isTimeless bool          // its timestamps are those of a wall clock
	before     *sandbox.Copy // what it had at the start; nil if production did not write it
	after      *sandbox.Copy // the same at the end
	upstream   []*graph.Node // those on which its records depend

	gone  limit // the earlier rows cannot be compared
	doubt limit // the earlier rows may differ without a change

	rewritten rewritten
}

// rewritten describes the records of a stream that production has written again after a reset.
type rewritten struct {
	from int64
	ends map[int32]int64
}

func (w rewritten) has(r *kgo.Record) bool {
	return r.Offset < w.ends[r.Partition] && r.Timestamp.UnixMilli() >= w.from
}

func (o *output) is(topic string) bool { return topic == o.topic }

func (o *output) has(match func(*graph.Node) bool) bool {
	return slices.ContainsFunc(o.upstream, match)
}

func (o *output) reads(topics []string) bool {
	return o.has(func(n *graph.Node) bool {
		return n.Kind == graph.Source && slices.ContainsFunc(n.Topics, func(topic string) bool { return slices.Contains(topics, topic) })
	})
}

// hasLostSinceStart reports whether the records that the topic has lost at the end include some of the trial's span.
func (o *output) hasLostSinceStart(end *state) bool {
	for i, b := range end.Topics[o.topic].Bounds {
		if o.before == nil || i < len(o.before.Ends) && b.Start > o.before.Ends[i] {
			return true
		}
	}
	return false
}

func deadLetters(cfg *streams.Config) string {
	return cmp.Or(cfg.DeadLetterTopic, dlqheaders.Topic(cfg.ApplicationID))
}

func (o *Options) checkOutputs(topology *wiring.Topology) error {
	topics, sinks := slices.Clone(o.ByKey), topology.Graph().Sinks()
	for _, row := range o.Explain {
		topic, _, ok := strings.Cut(row, ":")
		if topics = append(topics, topic); !ok {
			return fmt.Errorf("%w: name the row to explain as TOPIC:KEY, and not %q", streams.ErrConfig, row)
		}
	}
	for _, topic := range topics {
		if !slices.Contains(sinks, topic) {
			return fmt.Errorf("%w: the topology does not write %s; its outputs are %s", streams.ErrConfig, topic, strings.Join(sinks, ", "))
		}
	}
	return nil
}

// isWritten reports whether a topic has production's results at a point.
func (t *trial) isWritten(s *state, topic string) bool {
	return s.writes(topic, slices.Contains(t.topology.Graph().Sinks(), topic)) || topic == deadLetters(&t.cfg) && s.Topics[topic] != nil
}

// addOutputs adds the topics that the topology writes, and those that production does at a point.
func (t *trial) addOutputs(s *state) {
	g := t.topology.Graph()
	topics := slices.DeleteFunc(slices.Collect(maps.Keys(s.Topics)), func(topic string) bool { return !t.isWritten(s, topic) || t.use(topic, true) == production.Read })
	if t.cfg.OnError != nil || g.HasDeadLetters() {
		topics = append(topics, deadLetters(&t.cfg))
	}
	for _, topic := range append(topics, g.Sinks()...) {
		if t.outputs[topic] != nil {
			continue
		}
		o := &output{topic: topic, baseline: productionPrefix + topic, isLetters: topic == deadLetters(&t.cfg)}
		for s.Topics[o.baseline] != nil || slices.Contains(g.Sinks(), o.baseline) || slices.Contains(g.Sources(), o.baseline) {
			o.baseline += "_"
		}
		o.byKey, o.sharedKeys = t.hasRows(s, topic)
		t.outputs[topic] = o
	}
}

// hasRows reports whether only the last record of each key counts in an output, and whether several rows may have one key.
func (t *trial) hasRows(s *state, topic string) (byKey, sharedKeys bool) {
	g := t.topology.Graph()
	updates, merged, rekeyed := findUpdates(g.Index(), topic)
	if w := s.writer; w != nil && w.Tables&w.Bit(topic) != 0 && (updates || !slices.Contains(g.Sinks(), topic)) {
		merged = merged || w.Merged&w.Bit(topic) != 0 || t.from == nil && s.reset != nil // a recomputation has written the changes again
	}
	return merged || slices.Contains(t.ByKey, topic) || s.Topics[topic] != nil && s.Topics[topic].IsCompacted(), rekeyed
}

// findUpdates reports whether a topic gets the changes of a table, whether some of those are [graph.Node.Merged], and whether they get other
// keys on their way. Final results are records like any other, and so are the results of a join of streams.
func findUpdates(x *graph.Index, topic string) (updates, merged, rekeyed bool) {
	for _, sink := range x.Nodes {
		if sink.Kind != graph.Sink || x.IsRepartitionSink(sink) || sink.Topics[0] != topic {
			continue
		}
		joined := false
		x.Walk(sink.Name, x.Upstream, func(n *graph.Node) bool {
			switch {
			case n.Role == graph.Changes:
				updates, merged = updates || !n.Final, merged || n.Merged
				return false
			case n.Kind == graph.Sink:
				rekeyed = rekeyed || n.Rekeyed || n != sink
				return !joined
			case n.Role == graph.TableLookup:
				joined = true
				return true
			}
			return len(n.Stores) == 0 || n.Custom
		})
	}
	return updates, merged, rekeyed
}

// baselines returns the copies of production's outputs at the end.
func (t *trial) baselines(end *state) (copies []*sandbox.Copy) {
	for _, topic := range slices.Sorted(maps.Keys(t.outputs)) {
		if !t.isWritten(end, topic) {
			continue
		}
		o, c := t.outputs[topic], &sandbox.Copy{Name: t.outputs[topic].baseline, Spans: end.Whole(topic)}
		for i := range c.Spans {
			if c.Spans[i].IsState = true; o.before != nil && !o.byKey && i < len(o.before.Spans) {
				c.Spans[i].From = min(max(c.Spans[i].From, o.before.Spans[i].From), c.Spans[i].To)
			}
		}
		if o.after, copies = c, append(copies, c); !o.isLetters {
			c.Omits = func(partition int32, b batch.Batch) bool { return t.omitForeign(o, partition, b) }
		}
	}
	return copies
}

// omitForeign reports whether a batch of an output is left out, since it is not the app's. One without a transaction may still be, from a time
// when the app had none, and compaction may have removed the record that it has replaced. So the rows up to it are in doubt.
func (t *trial) omitForeign(o *output, partition int32, b batch.Batch) bool {
	isBefore := func(ends []int64) bool { return int(partition) < len(ends) && b.Base() < ends[partition] }
	isCopy := func(s extension.Source) bool { return isBefore(s.Ends) } // a mirror or a restore has removed the producer
	id, isListed := t.end.Transactions[b.ProducerID()]
	switch {
	case o.before != nil && isBefore(o.before.Ends), slices.ContainsFunc(t.end.Topics[o.topic].Origin.Sources, isCopy):
		return false
	case isListed && !strings.HasPrefix(id, t.cfg.ApplicationID+"-"), !b.IsTransactional() && !t.isAtLeastOnce():
		until := b.MaxTimestamp() + 1
		if o.byKey { // it replaces a row of any time
			until = never
		}
		o.doubt.raise(until, "another producer has written to this topic, or the app has without transactions")
		return true
	}
	return false
}

// outputCopies returns the outputs as the trial finds them. With hasState, that of a table has production's rows, since a row that only one
// version changes is a difference too. That of a stream begins at the first open transaction, whose records count as later ones.
func (t *trial) outputCopies(s *state, hasState bool) (copies []*sandbox.Copy) {
	for _, topic := range slices.Sorted(maps.Keys(t.outputs)) {
		if s.Topics[topic] == nil {
			continue
		}
		o, c := t.outputs[topic], &sandbox.Copy{Name: topic, Spans: s.Whole(topic)}
		for i := range c.Spans {
			if span := &c.Spans[i]; hasState && t.isWritten(s, topic) {
				span.IsState, span.FromOpen, o.before = true, !o.byKey, c
			} else {
				span.From, span.To = 0, 0
			}
		}
		copies = append(copies, c)
	}
	return copies
}
