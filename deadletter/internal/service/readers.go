package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// readers notes which groups read the targets of a plan. Those in failed are why the letters are
// there; others would see records again.
func (d *Desk) readers(ctx context.Context, p *Plan, failed map[string]bool) error {
	if len(p.Targets) == 0 {
		return nil
	}
	listed, err := d.adm.ListGroups(ctx)
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	names := listed.Groups()
	offsets := d.adm.FetchManyOffsets(ctx, names...)
	described := kadm.DescribedGroups{}
	if len(names) > 0 {
		if described, err = d.adm.DescribeGroups(ctx, names...); err != nil && len(described) == 0 {
			return fmt.Errorf("describe groups: %w", err)
		}
	}
	for i := range p.Targets {
		t := &p.Targets[i]
		t.Readers, t.Others = []string{}, []string{}
		for _, group := range names {
			if len(offsets[group].Fetched[t.Topic]) == 0 && !subscribed(described[group], t.Topic) {
				continue
			}
			t.Readers = append(t.Readers, group)
			if !failed[group] {
				t.Others = append(t.Others, group)
			}
		}
		slices.Sort(t.Readers)
		slices.Sort(t.Others)
	}
	return nil
}

// subscribed says that a member of a group reads a topic, or wants to.
func subscribed(g kadm.DescribedGroup, topic string) bool {
	return slices.ContainsFunc(g.Members, func(m kadm.DescribedGroupMember) bool {
		if join, ok := m.Join.AsConsumer(); ok && slices.Contains(join.Topics, topic) {
			return true
		}
		assigned, ok := m.Assigned.AsConsumer()
		return ok && slices.ContainsFunc(assigned.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) bool { return t.Topic == topic })
	})
}
