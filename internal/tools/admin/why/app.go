package why

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
)

func instances(f *Facts) (found []Finding) {
	severity := Problem
	if f.live() { // others take over
		severity = Warning
	}
	for i := range f.App.Instances {
		switch r := &f.App.Instances[i]; {
		case r.State == appreport.Failed:
			cause := cmp.Or(r.Failure, &appreport.Failure{})
			found = append(found, Finding{
				Kind: Failed, Severity: severity, Operator: cause.Operator, Site: cause.Site,
				Text: fmt.Sprintf("Instance %s failed %s ago%s.", instanceName(r), f.since(r.TimeMs), failure(r.Failure)),
				Advice: "Its log has the error. Fix the cause and start it again. " +
					"Config.OnError can skip a bad record, or make it a dead letter.",
			})
		case r.State == appreport.Silent:
			found = append(found, Finding{
				Kind: Silent, Severity: severity,
				Text: fmt.Sprintf("Instance %s has not reported for %s.", instanceName(r), f.since(r.TimeMs)),
				Advice: "It may have been killed, or cannot reach the brokers. " +
					"Other instances take over its tasks after the session timeout.",
			})
		case r.State == appreport.Stopped && !f.live() && f.running():
			found = append(found, Finding{
				Kind: NoMembers, Severity: Problem, Advice: "Start the application.",
				Text: fmt.Sprintf("Instance %s stopped %s ago. The group keeps its tasks for it until the session timeout.",
					instanceName(r), f.since(r.TimeMs)),
			})
		case r.Live() && r.BlockedSinceMs > 0:
			found = append(found, Finding{
				Kind: Blocked, Severity: Problem,
				Text: fmt.Sprintf("A worker of instance %s has been blocked for %s.", instanceName(r), f.since(r.BlockedSinceMs)),
				Advice: "A function of the application has not returned, or a commit is waiting for the brokers. " +
					"A goroutine dump shows which.",
			})
		}
	}
	return found
}

// missingSources names the topics for which instances with Config.WaitForSources are waiting.
func missingSources(f *Facts) []Finding {
	topics := f.App.MissingSources()
	if len(topics) == 0 {
		return nil
	}
	x := Finding{
		Kind: MissingSource, Severity: Problem, Topic: topics[0], Command: []string{"weir", "topic", "list"},
		Text:   fmt.Sprintf("The app is waiting for source topics that do not exist: %s.", list(topics)),
		Advice: "It starts once they do. Check the names, and start the producer or connector that creates them.",
	}
	if f.App.State != appreport.Waiting { // another version runs
		x.Severity, x.Text = Warning, fmt.Sprintf("Some instances are waiting for source topics that do not exist: %s.", list(topics))
	}
	return []Finding{x}
}

// warnings repeats the warnings of an app. Their remedies are part of the text.
func warnings(f *Facts) (found []Finding) {
	for _, w := range appreport.MergeWarnings(cmp.Or(f.App, &appreport.App{}).Warnings, f.Warnings) {
		found = append(found, Finding{Kind: Kind(w.Code), Severity: Warning, Topic: w.Topic, Text: "The app warns that " + w.Message + "."})
	}
	return found
}

// starting finds the instances that have not joined the group. While the group rebalances, they may just be joining.
func starting(f *Facts) (found []Finding) {
	if f.rebalancing() {
		return nil
	}
	severity, busy := Problem, map[string]bool{}
	for i := range f.App.Tasks {
		severity, busy[f.App.Tasks[i].Instance] = Warning, true
	}
	for i := range f.App.Instances {
		if r := &f.App.Instances[i]; r.State == appreport.Rebalancing && !busy[r.Instance] && r.BlockedSinceMs == 0 {
			found = append(found, Finding{
				Kind: Starting, Severity: severity,
				Text: fmt.Sprintf("Instance %s has no tasks, and is still starting or joining its group.", instanceName(r)),
				Advice: "Before it joins, it checks its topology against the saved one, prepares its topics and loads its global tables. " +
					"If this lasts, see its log.",
			})
		}
	}
	return found
}

// settings returns the instance whose configuration is current: the one that started last, of the live ones if there are any.
func (f *Facts) settings() appreport.Report {
	candidates := slices.Clone(f.App.Instances)
	if f.live() {
		candidates = slices.DeleteFunc(candidates, func(r appreport.Report) bool { return !r.Live() })
	}
	return slices.MaxFunc(candidates, func(a, b appreport.Report) int { return cmp.Compare(a.StartedMs, b.StartedMs) })
}

// nodes returns the nodes of all sub-topologies, or nil if the topology is unknown.
func (f *Facts) nodes() (nodes []appreport.Node) {
	if f.App.Topology != nil {
		for _, s := range f.App.Topology.Subtopologies {
			nodes = append(nodes, s.Nodes...)
		}
	}
	return nodes
}

// failure returns a clause that starts with a colon, or "".
func failure(x *appreport.Failure) (text string) {
	if x == nil {
		return ""
	}
	text = ": " + x.Cause
	if x.Operator != "" {
		text += " in " + x.Label(x.Operator)
	}
	if x.Record != "" {
		text += ", for the record in " + x.Record
	}
	return text
}

func (f *Facts) activeTasks() []appreport.Task {
	if f.App == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.App.Tasks), func(t appreport.Task) bool { return t.Standby })
}

func tasks(f *Facts) (found []Finding) {
	for _, t := range f.activeTasks() {
		switch {
		case t.Paused != nil:
			found = append(found, Finding{
				Kind: Paused, Severity: Problem, Task: t.ID, Operator: t.Paused.Operator, Site: t.Paused.Site,
				Text: fmt.Sprintf("Task %s is paused after %s%s.", t.ID, inspect.Count(t.Paused.Attempts, "failed attempt", ""),
					failure(t.Paused)),
				Advice: "It retries by itself, and processes nothing else meanwhile. The application's log has the error.",
			})
		case t.State == "restoring":
			var done, left int64
			for _, s := range t.Stores {
				done, left = done+s.Restored, left+s.Remaining
			}
			found = append(found, Finding{
				Kind: Restoring, Severity: Warning, Task: t.ID,
				Text: fmt.Sprintf("Task %s is restoring its stores, and has read %d of %s.",
					t.ID, done, inspect.Count(done+left, "changelog record", "")),
				Advice: "It starts when that is done. " +
					"To avoid long restores, keep Config.StateDir across restarts, or set Config.Standbys.",
			})
		case t.State == "upgrading":
			found = append(found, Finding{
				Kind: Restoring, Severity: Warning, Task: t.ID,
				Text:   fmt.Sprintf("Task %s is filling a new operator or migrating a store, and processes no records meanwhile.", t.ID),
				Advice: "It continues when that is done. The application's log shows its progress.",
			})
		case t.State == "opening":
			found = append(found, Finding{
				Kind: Restoring, Severity: Warning, Task: t.ID, Text: fmt.Sprintf("Task %s has not opened yet.", t.ID),
				Advice: "If this lasts, the application's log says what it is waiting for.",
			})
		default:
			found = append(found, f.waiting(&t)...)
		}
	}
	return found
}

func (f *Facts) waiting(t *appreport.Task) (found []Finding) {
	for _, in := range t.Inputs {
		x := Finding{Kind: Waiting, Severity: Warning, Task: t.ID, Topic: in.Topic, Partition: &in.Partition}
		name := f.label(in.Topic, in.Partition)
		switch in.Waiting {
		case appreport.AwaitsFetch:
			x.Text = fmt.Sprintf("%s holds back the stream time of task %s. The task processes its inputs in timestamp order, "+
				"and the records from offset %d have not arrived.", name, t.ID, in.Position)
			x.Advice = "Check that the partition has a leader that the app can reach."
			x.Command = describeCommand("topic", in.Topic)
		case appreport.AwaitsTable:
			x.Text = fmt.Sprintf("Task %s holds the records of %s until no earlier record can arrive for its join or deduplication.",
				t.ID, name)
			x.Advice = "The tasks and apps that write its inputs must catch up and commit first."
			if t.Waiting != "" {
				x.Severity, x.Advice = Problem, "For more than a minute, "+t.Waiting+"."
			}
		default:
			continue
		}
		found = append(found, x)
	}
	return found
}

func inputName(in appreport.Input) string { return partitionName(in.Topic, in.Partition) }

// label names an input partition. The generated name of a repartition topic says little, so it adds the call that made the topic.
func (f *Facts) label(topic string, partition int32) string {
	if f.App != nil && topology.LooksGenerated(topic) {
		for _, n := range f.nodes() {
			if n.Internal && n.SinkTopic == topic && n.Call != "" {
				return fmt.Sprintf("%s (the repartition topic of %s at %s)", partitionName(topic, partition), n.Call, n.Pos)
			}
		}
	}
	return partitionName(topic, partition)
}

func drops(f *Facts) (found []Finding) {
	byName := f.App.OperatorsByName()
	for _, d := range f.App.Drops {
		o, known := byName[d.Operator]
		x := Finding{Kind: Drops, Severity: Warning, Operator: d.Operator, Advice: sentence(d.Advice)}
		verb := "has dropped"
		if d.Miss {
			x.Severity, verb = Info, "has found no match for"
		}
		if known && (o.Out == 0 && d.Count >= o.In || d.Rate > 0 && o.OutRate == 0 && d.Rate >= o.InRate) {
			x.Severity = Problem
		}
		x.Text = fmt.Sprintf("%s %s %s, with the reason %s.", cmp.Or(d.Label(d.Operator), "The app"), verb, inspect.Count(d.Count, "record", ""), d.Reason)
		if o.In > 0 {
			x.Text += fmt.Sprintf(" It has received %d and forwarded %d.", o.In, o.Out)
		}
		found = append(found, x)
	}
	return found
}

// sentence capitalizes a clause and ends it.
func sentence(clause string) string {
	if clause == "" || clause[0] < 'a' || clause[0] > 'z' {
		return clause
	}
	return string(clause[0]-'a'+'A') + clause[1:] + "."
}

// operators finds the operators at which the records end, unless a window or a drop explains that.
func operators(f *Facts) (found []Finding) {
	if f.App.Topology == nil || !f.live() {
		return nil
	}
	byName, explained, cached := f.App.OperatorsByName(), f.explainedOperators(), f.cachedStores()
	for _, s := range f.App.Topology.Subtopologies {
		for _, n := range s.Nodes {
			o := byName[n.Name]
			switch {
			case o.In == 0 || len(n.Successors) == 0 || n.Call == "OnLate": // it forwards nothing while all is well
			case o.OutRate == 0 && slices.ContainsFunc(n.Stores, func(store string) bool { return cached[store] }):
				found = append(found, Finding{
					Kind: Cached, Severity: Info, Operator: n.Name, Advice: "For earlier results, lower Config.CommitInterval.",
					Text: fmt.Sprintf("%s caches its results until the next commit, and the app commits every %s.",
						n.Label(n.Name), span(f.settings().CommitIntervalMs)),
				})
			case o.Out == 0 && !explained[n.Name]:
				found = append(found, Finding{
					Kind: NothingPasses, Severity: Warning, Operator: n.Name,
					Text:   fmt.Sprintf("%s has received %s and forwarded none.", n.Label(n.Name), inspect.Count(o.In, "record", "")),
					Advice: "If it filters, branches or joins, check its condition against the records.",
				})
			}
		}
	}
	return found
}

func (f *Facts) explainedOperators() map[string]bool {
	explained, byName := map[string]bool{}, f.App.OperatorsByName()
	for _, d := range f.App.Drops {
		explained[d.Operator] = explained[d.Operator] || d.Count >= byName[d.Operator].In
	}
	for _, t := range f.App.Tasks {
		for _, w := range t.Windows {
			explained[w.Operator] = explained[w.Operator] || w.Holds
		}
		if t.Paused != nil {
			explained[t.Paused.Operator] = true
		}
	}
	return explained
}

// cachedStores returns the stores that have changes to forward at the next commit, if that may be long enough to notice.
func (f *Facts) cachedStores() map[string]bool {
	if f.settings().CommitIntervalMs < 1000 {
		return nil
	}
	dirty, cached := map[string]bool{}, map[string]bool{}
	for _, t := range f.activeTasks() {
		for _, s := range t.Stores {
			dirty[s.Name] = dirty[s.Name] || s.CachedBytes > 0
		}
	}
	for _, sub := range f.App.Topology.Subtopologies {
		for _, s := range sub.Stores {
			cached[s.Name] = s.Cached && dirty[s.Name]
		}
	}
	return cached
}

// flowing says that there is output. The rate is 0 in most seconds if the input is light, or if results wait for a commit.
func flowing(f *Facts) []Finding {
	if !f.hasOutput() {
		return nil
	}
	byName, sinks := f.App.OperatorsByName(), []string(nil)
	for _, n := range f.nodes() {
		if o := byName[n.Name]; n.Type == appreport.Sink && !n.Internal && (o.OutRate > 0 || f.App.OutRate == 0 && o.Out > 0) {
			sinks = append(sinks, n.SinkTopic)
		}
	}
	slices.Sort(sinks)
	to := cmp.Or(list(slices.Compact(sinks)), "its output")
	text := fmt.Sprintf("There is output: the app last wrote to %s %s ago.", to, span(max(f.Now.UnixMilli()-f.outputMs(), 1000)))
	if f.App.OutRate > 0 {
		text = fmt.Sprintf("There is output: the app writes %s a second to %s.", inspect.Count(max(int64(math.Round(f.App.OutRate)), 1), "record", ""), to)
	}
	return []Finding{{Kind: Flowing, Severity: Info, Text: text}}
}

// hasOutput reports whether an app is writing, or has written within the time that a healthy one may pause, and nothing has
// stopped since.
func (f *Facts) hasOutput() bool {
	switch {
	case f.App == nil:
		return false
	case f.App.OutRate > 0:
		return true
	case f.outputMs() == 0 || f.Now.UnixMilli()-f.outputMs() >= quietInput.Milliseconds()+f.settings().CommitIntervalMs:
		return false
	}
	return !slices.ContainsFunc(slices.Concat(instances(f), tasks(f)), func(x Finding) bool { return x.Severity == Problem })
}

// outputMs returns when a live instance last wrote, or 0.
func (f *Facts) outputMs() (ms int64) {
	for i := range f.App.Instances {
		if r := &f.App.Instances[i]; r.Live() {
			ms = max(ms, r.OutputMs)
		}
	}
	return ms
}
