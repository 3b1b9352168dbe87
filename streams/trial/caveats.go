package trial

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/graph"
)

// caveats collects the reasons why rows can differ without a change.
type caveats []string

func (c *caveats) add(applies bool, text string) {
	if applies && !slices.Contains(*c, text) {
		*c = append(*c, text)
	}
}

// addFor adds a caveat that begins with some names, unless there are none.
func (c *caveats) addFor(names []string, text string) {
	c.add(len(names) > 0, strings.Join(names, ", ")+": "+text)
}

func where(names []string, match func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !match(name) })
}

func (t *trial) caveats(r *Report) (c caveats) {
	for _, o := range r.Outputs {
		c.add(t.main.input > 0 && o.Equal-o.untouched+o.Changed+o.Added+o.Missing+o.Pending == 0, o.Topic+": neither version has written a row in this span")
		c.add(o.Unchecked > 0, fmt.Sprintf("%s: %d of the pending rows could hide a change after the last store, since production has not written them yet", o.Topic, o.Unchecked))
		c.add(o.ByKey && t.outputs[o.Topic].sharedKeys && o.Changed+o.Added+o.Missing > 0,
			o.Topic+": if its keys depend on values, or are shared by several rows, then its last records depend on when commits fall")
	}
	c.add(t.from == nil && r.Differs(), "if production has had other functions before, their results are still in its outputs; a trial of its present version shows that")
	c.add(t.main.delayed.Load() > 0, "OnError has delayed records, which do not come back in a trial")
	t.addPointCaveats(&c)
	t.addTopicCaveats(&c)
	t.addTopologyCaveats(&c)
	t.addWindowCaveats(&c)
	for _, w := range t.main.warnings {
		c.add(true, "the app warns: "+w.Message)
	}
	return c
}

func (t *trial) addPointCaveats(c *caveats) {
	c.add(t.main.input == 0, "production has committed no input in this span, so only the deploy itself was tried")
	c.add(!t.end.Consistent || t.from != nil && !t.from.Consistent, "commits were not held while production's offsets were read, so a transaction may be "+
		"split; stop the app meanwhile, or on Weir use the permission that backups have")
	hasTransactions := t.end.rules.Has(saved.Transactions) && !t.cfg.DisableTransactions
	c.add(!hasTransactions, "production runs at least once, so it may have repeated results after a crash, "+
		"and a point has the results of records that it has not committed yet")
	c.add(t.end.snapshot.Revision > 1 && (t.from == nil || t.from.snapshot.Revision < t.end.snapshot.Revision),
		"production has been deployed with another topology meanwhile, so some of its results are those of an earlier version")
	c.add(t.cfg.IdleTime > 0, "with IdleTime, production closes windows and expires rows by the wall clock, and drops the records that come later")
	c.add(t.end.hasEnded(), "production's bounded runs close all windows, so a later run has dropped the records for those")
	c.addFor(t.end.lacks(t.cfg.ApplicationID), "the point does not have this, or this user may not describe it, so the rows that production was still working on show as differences")
	if t.rest != nil {
		c.addFor(where(t.topology.Graph().Sinks(), func(topic string) bool { return !t.isFinished(topic) && (t.isWritten(t.end, topic) || t.closesAll()) }),
			"production was still working on some records, or had open windows, and this version cannot continue from its state; those rows show as differences")
	}
}

func (t *trial) addTopicCaveats(c *caveats) {
	sources, globals, _ := t.inputs(t.end) // the copy has returned the error
	outputs := where(slices.Sorted(maps.Keys(t.outputs)), func(topic string) bool { return t.isWritten(t.end, topic) })
	c.addFor(globals, "a global table has its last rows here, and in production had those of each moment")
	c.addFor(where(sources, func(topic string) bool { return t.end.Topics[topic].IsCompacted() }), "compaction may have removed records that production has read")
	c.addFor(where(sources, func(topic string) bool { return len(t.end.Topics[topic].Configs) == 0 }),
		"this user may not describe the configs, so it is not known whether compaction has removed records")
	c.addFor(where(sources, func(topic string) bool { return !t.end.reads(topic) }), "production does not read this, so it was read to its end")
	c.addFor(where(outputs, t.hasOtherWriter), "another app writes this too, so its records show as missing")
	c.addFor(where(sources, func(topic string) bool { return topic == dlqheaders.RetryTopic(t.cfg.ApplicationID) }),
		"this has the records that production has delayed or replayed, and the trial may process them at their first attempt too")
	if t.from == nil {
		c.addFor(where(sources, t.end.hasLost), "retention has deleted records that production has read; start from a state instead")
		c.addFor(where(sources, t.startsAtEnd), "production has skipped the records from before its first run, and the trial has not")
	}
	c.addFor(where(outputs, func(topic string) bool {
		before := t.outputs[topic].before
		if before == nil {
			return t.end.hasLost(topic)
		}
		for i, b := range t.end.Topics[topic].Bounds {
			if i < len(before.Ends) && b.Start > before.Ends[i] {
				return t.end.hasLost(topic)
			}
		}
		return false
	}), "retention has deleted some of production's results, so they show as added")
}

func (t *trial) hasOtherWriter(topic string) bool {
	for group, offsets := range t.end.Groups {
		if w := writerOf(offsets); group != t.cfg.ApplicationID && w != nil && w.Bit(topic) != 0 {
			return true
		}
	}
	return false
}

func (t *trial) addTopologyCaveats(c *caveats) {
	g := t.topology.Graph()
	x := g.Index()
	hasStore := func(match func(*graph.Store) bool) func(*graph.Node) bool {
		return func(n *graph.Node) bool {
			return slices.ContainsFunc(n.Stores, func(name string) bool { return x.Stores[name] != nil && match(x.Stores[name]) })
		}
	}
	hasTimers := hasStore(func(s *graph.Store) bool { return s.Keys.Layout == graph.TimerKeys && !s.Timed })
	c.addFor(calls(g, func(n *graph.Node) bool { return n.WallClock || hasTimers(n) }), "the wall clock has another time here than it had in production")
	c.addFor(calls(g, func(n *graph.Node) bool { return n.Custom && !hasTimers(n) }), "a processor gives other results if it uses the wall clock or its own memory")
	c.addFor(calls(g, isTimeLimit), "which changes have passed a time limit depends on when commits fall")
	c.addFor(where(g.Sinks(), func(topic string) bool {
		return t.outputs[topic].byKey && len(calls(g, func(n *graph.Node) bool { return n.Kind == graph.Sink && n.Topics[0] == topic })) > 1
	}), "this has several writers and is compared by key, so a difference in a key's earlier records does not show")
	c.addFor(calls(g, func(n *graph.Node) bool { return n.Async }), "the other system may give other answers now")
	if t.from != nil {
		c.addFor(calls(g, hasStore(func(s *graph.Store) bool { return !s.Logged })), "a store without a changelog starts empty")
	}
}

func (t *trial) addWindowCaveats(c *caveats) {
	g := t.topology.Graph()
	x := g.Index()
	hasWindows := func(n *graph.Node) bool {
		return slices.ContainsFunc(n.Stores, func(name string) bool {
			s := x.Stores[name]
			return s != nil && (s.Kind == graph.Window || s.Kind == graph.Session || s.Grid != nil)
		})
	}
	// Another app's time comes only with its commits, and a trial commits far less often for the same input.
	followsCommits := func(from *graph.Node) (follows bool) {
		x.Walk(from.Name, x.Upstream, func(n *graph.Node) bool {
			follows = follows || n.Kind == graph.Source && slices.ContainsFunc(n.Topics, t.hasOtherWriter)
			return true
		})
		return follows
	}
	c.addFor(calls(g, func(n *graph.Node) bool { return hasWindows(n) && followsCommits(n) }), "behind another app, the trial may "+
		"accept records that production has dropped as late; that shows as a difference, and can hide a shorter grace period")
	if t.closesAll() {
		c.addFor(calls(g, hasWindows), "all windows were closed at the end, so a change in when they close does not show")
	}
}
