package why

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/appreport"
)

// running reports whether anything is known to consume for the app or group.
func (f *Facts) running() bool {
	return f.Group != nil && f.Group.Members > 0 || f.live()
}

func (f *Facts) live() bool {
	return f.App != nil && slices.ContainsFunc(f.App.Instances, func(r appreport.Report) bool { return r.Live() })
}

func (f *Facts) inputs() []Partition {
	return slices.DeleteFunc(slices.Clone(f.Partitions), func(p Partition) bool { return p.Output })
}

func (f *Facts) describeGroup() []string { return []string{"weir", "group", "describe", f.Name} }

func membership(f *Facts) []Finding {
	switch g := f.Group; {
	case !f.running() && (g != nil || f.App != nil):
		return []Finding{{
			Kind: NoMembers, Severity: Problem, Text: fmt.Sprintf("Group %s has no members, so nothing reads its input.", quote(f.Name)),
			Advice: "Start the application. If it is running, check its brokers, its group name and its log.",
		}}
	case g == nil:
		return nil
	case strings.HasSuffix(g.State, "Rebalance"), g.State == "Assigning", g.State == "Reconciling":
		return []Finding{{
			Kind: Rebalancing, Severity: Warning, Command: f.describeGroup(),
			Text:   fmt.Sprintf("Group %s is rebalancing, and partitions that move are not read meanwhile.", quote(f.Name)),
			Advice: "If this lasts, look for a member that keeps restarting, or that takes too long between polls.",
		}}
	case f.App == nil && strings.HasPrefix(g.Protocol, "streams"):
		return []Finding{{
			Kind: NoReports, Severity: Info, Command: []string{"weir", "streams", "list"},
			Text: fmt.Sprintf("App %s publishes no reports, so its windows, drops and tasks are unknown.", quote(f.Name)),
			Advice: "An app reports if topic " + appreport.Topic + " exists, its user may write that topic, " +
				"and Config.DisableReports is not set.",
		}}
	}
	return nil
}

// usualTransaction is how long a healthy transaction may be open without being worth a finding.
const usualTransaction = 3 * time.Second

func openTransactions(f *Facts) (found []Finding) {
	for i := range f.Partitions {
		p := &f.Partitions[i]
		uncommitted := !p.Output && (p.Committed > p.Stable || f.App != nil && !f.App.Instances[0].ExactlyOnce) // the reader's isolation
		if p.Stable >= p.End || uncommitted {
			continue
		}
		if o := p.Open; o == nil || o.ID == "" || f.Now.Sub(time.UnixMilli(o.StartedMs)) >= usualTransaction {
			found = append(found, f.openTransaction(p))
		}
	}
	return found
}

func (f *Facts) openTransaction(p *Partition) Finding {
	x := Finding{Kind: OpenTransaction, Severity: Problem, Topic: p.Topic, Partition: &p.Partition}
	x.Text = fmt.Sprintf("An open transaction blocks %s at offset %d: readers with read_committed cannot see the %s from there on.",
		p.name(), p.Stable, count(p.End-p.Stable, "record"))
	switch o := p.Open; {
	case o == nil: // it may have been a short one that has just ended
		x.Severity, x.Command = Warning, []string{"weir", "txn", "list", "--state", "Ongoing"}
		x.Advice = "Its owner could not be determined. If the offset stays the same, look for it among the ongoing transactions."
	case o.ID == "":
		x.Text += " It belongs to producer " + strconv.FormatInt(o.ProducerID, 10) + ", whose transactional ID is not known."
		x.Advice = "Either you may not describe that ID, or the transaction is hanging and has to be ended with weir txn abort."
		x.Command = []string{"weir", "txn", "find-hanging", "--topic", p.Topic, "--older", "0s"}
	default:
		x.Text += fmt.Sprintf(" It belongs to transactional ID %s, and has been open for %s.", quote(o.ID), f.since(o.StartedMs))
		x.Advice = fmt.Sprintf("Make that producer commit, or end the transaction with weir txn abort. Otherwise it is aborted in %s.",
			span(o.StartedMs+int64(o.TimeoutMs)-f.Now.UnixMilli()))
		x.Command = []string{"weir", "txn", "describe", o.ID}
	}
	return x
}

func unassigned(f *Facts) []Finding {
	if f.Group == nil || f.Group.Members == 0 || f.Group.State != "Stable" {
		return nil
	}
	inputs := f.inputs()
	if !slices.ContainsFunc(inputs, func(p Partition) bool { return p.Assigned }) {
		return []Finding{{
			Kind: Unassigned, Severity: Problem, Command: f.describeGroup(),
			Text:   fmt.Sprintf("No partition is assigned to any member of group %s.", quote(f.Name)),
			Advice: "Check that the topics that it subscribes to exist, and that its user and yours may describe them.",
		}}
	}
	left := slices.DeleteFunc(inputs, func(p Partition) bool { return p.Assigned || p.Lag == 0 })
	if len(left) == 0 {
		return nil
	}
	return []Finding{{
		Kind: Unassigned, Severity: Warning, Topic: left[0].Topic, Partition: &left[0].Partition, Command: f.describeGroup(),
		Text:   fmt.Sprintf("No member reads %s, where the group has unread records.", list(names(left))),
		Advice: "Check that the members still subscribe to the topic.",
	}}
}

func names(partitions []Partition) (names []string) {
	for i := range partitions {
		names = append(names, partitions[i].name())
	}
	return names
}

func topics(partitions []Partition) (topics []string) {
	for i := range partitions {
		topics = append(topics, partitions[i].Topic)
	}
	return slices.Compact(topics)
}

// appKnowsLag reports whether the app's own lag is current. It then knows better than its commits, which may be 30 s old.
func (f *Facts) appKnowsLag() bool {
	return f.App != nil && f.App.State == appreport.Running &&
		!slices.ContainsFunc(f.App.Instances, func(r appreport.Report) bool {
			return r.State == appreport.Silent || r.Live() && (r.BlockedSinceMs > 0 || r.Truncated)
		}) &&
		!slices.ContainsFunc(f.activeTasks(), func(t appreport.Task) bool { return t.State != "running" || t.Paused != nil })
}

// totalLag returns the number of unread records.
func (f *Facts) totalLag() (total int64) {
	if f.appKnowsLag() {
		return f.App.Lag
	}
	for _, p := range f.inputs() {
		total += p.Lag
	}
	return total
}

// quietInput is the age of the newest record at which the input counts as idle.
const quietInput = time.Minute

func noInput(f *Facts) []Finding {
	inputs, newest, records := f.inputs(), int64(-1), int64(0)
	if len(inputs) == 0 || f.totalLag() > 0 || f.App != nil && f.App.InRate > 0 {
		return nil
	}
	for _, p := range inputs {
		if p.Stable < p.End { // a transaction is writing
			return nil
		}
		newest, records = max(newest, p.NewestMs), records+p.End-p.Start
	}
	x := Finding{
		Kind: NoInput, Severity: Info, Topic: inputs[0].Topic, Command: append([]string{"weir", "topic", "describe"}, topics(inputs)...),
		Text:   fmt.Sprintf("There is no new input: all records of %s have been read.", list(topics(inputs))),
		Advice: "If you expect more, check that the producers are running, and that they write to this cluster and topic.",
	}
	switch {
	case records == 0:
		x.Severity, x.Text = Problem, fmt.Sprintf("There is no input: no records are in %s.", list(topics(inputs)))
		x.Advice = "Check that the producers are running, and that they write to this cluster and topic."
	case newest >= 0:
		x.Text += fmt.Sprintf(" The newest timestamp is %s, %s ago.", moment(newest), f.since(newest))
		if f.Now.Sub(time.UnixMilli(newest)) >= quietInput {
			x.Severity = Warning
		}
	}
	return []Finding{x}
}

func lag(f *Facts) []Finding {
	total := f.totalLag()
	if total == 0 {
		return nil
	}
	x := Finding{Kind: Lag, Severity: Info, Command: f.describeGroup(), Text: "The lag is " + count(total, "record") + "."}
	if inputs := f.inputs(); !f.appKnowsLag() && f.running() {
		worst := slices.MaxFunc(inputs, func(a, b Partition) int { return cmp.Compare(a.Lag, b.Lag) })
		x.Topic, x.Partition = worst.Topic, &worst.Partition
		x.Text += fmt.Sprintf(" It is largest in %s, with %d.", worst.name(), worst.Lag)
		x.Advice = "If it does not shrink, the member that has this partition is stuck, too slow, or does not commit."
	}
	return []Finding{x}
}

func unread(f *Facts) (found []Finding) {
	for _, what := range f.Unread {
		found = append(found, Finding{Kind: Unread, Severity: Warning, Text: "These findings may be incomplete: " + what})
	}
	return found
}
