package service

import (
	"context"
	"slices"

	"github.com/weirstream/weir/delay/internal/owner"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/kafka/topicname"
)

// A pending record belongs to two topics: the tier that stores it, and the target that will receive it. A caller needs the
// ACL on both. With only the target's, a consumer could read records before they are due.

// topicsOf returns the topics whose ACLs apply to a record. A record without a legal target never leaves for one.
func topicsOf(m *owner.Message) []string {
	if topicname.Check(m.Target) != nil {
		return []string{m.Tier}
	}
	return []string{m.Tier, m.Target}
}

// readable returns the records that the caller may read.
func readable(ctx context.Context, all []owner.Message) ([]owner.Message, error) {
	var topics []string
	for i := range all {
		topics = append(topics, topicsOf(&all[i])...)
	}
	allowed, err := login.From(ctx).Allowed(ctx, login.Read, topics...)
	return slices.DeleteFunc(all, func(m owner.Message) bool {
		return slices.ContainsFunc(topicsOf(&m), func(topic string) bool { return !allowed[topic] })
	}), err
}

// allowedTiers reports whether the caller has op on any tier. Other callers must not make the timelines search.
func (s *Service) allowedTiers(ctx context.Context, op login.Operation) (bool, error) {
	caller := login.From(ctx)
	if caller == nil {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	if err := s.awaitReady(ctx); err != nil {
		return false, err
	}
	var topics []string
	for _, t := range s.tiers.list() {
		topics = append(topics, t.Topic)
	}
	allowed, err := caller.Allowed(ctx, op, topics...)
	return len(allowed) > 0, err
}

// requireTier returns an error unless the caller has op on a tier. It reveals nothing about any record.
func (s *Service) requireTier(ctx context.Context, op login.Operation) error {
	if allowed, err := s.allowedTiers(ctx, op); err != nil || allowed {
		return err
	}
	return login.From(ctx).Deny(op, "the record's tier (a topic such as delay-1min)")
}

// checkChange returns an error unless the caller may write to the topics of the pending records with an id. It returns
// the value for Command.Checked.
func (s *Service) checkChange(ctx context.Context, id string) ([]owner.Route, error) {
	caller := login.From(ctx)
	if caller == nil {
		return nil, nil
	}
	if err := s.requireTier(ctx, login.Write); err != nil {
		return nil, err
	}
	responses, missing, err := s.broadcast(ctx, owner.Command{Op: owner.List, ID: id})
	if err != nil {
		return nil, err
	}
	checked := []owner.Route{}
	for _, a := range responses {
		for i := range a.Messages {
			if err := requireWrite(ctx, caller, &a.Messages[i]); err != nil {
				return nil, err
			}
			checked = append(checked, a.Messages[i].Route())
		}
	}
	if len(checked) == 0 && len(missing) > 0 {
		return nil, errNoResponse(missing, "nothing was changed, because the record's topics are unknown")
	}
	return checked, nil
}

// requireWrite names the record's target in its error only if the caller could read that from the tier.
func requireWrite(ctx context.Context, caller *login.Caller, m *owner.Message) error {
	topics := topicsOf(m)
	writable, err := caller.Allowed(ctx, login.Write, topics...)
	if err != nil {
		return err
	}
	canRead, err := caller.Allowed(ctx, login.Read, m.Tier)
	if err != nil {
		return err
	}
	if writable[m.Tier] && !writable[topics[len(topics)-1]] && !canRead[m.Tier] {
		return caller.Deny(login.Write, "the record's target topic")
	}
	return caller.Require(ctx, login.Write, topics...)
}

// hideUnreadable removes the tiers that the caller may not read from an overview, and the fields that may come from them.
func hideUnreadable(ctx context.Context, all *overview) error {
	caller := login.From(ctx)
	var topics []string
	for _, t := range all.Tiers {
		topics = append(topics, t.Topic, t.Target)
	}
	allowed, err := caller.Allowed(ctx, login.Read, topics...)
	if err != nil {
		return err
	}
	tiers := len(all.Tiers)
	all.Tiers = slices.DeleteFunc(all.Tiers, func(t tier) bool { return !allowed[t.Topic] })
	for i := range all.Tiers {
		if t := &all.Tiers[i]; !allowed[t.Target] {
			t.Target = ""
		}
	}
	if len(all.Tiers) < tiers {
		all.Next, all.Late, all.Warnings = 0, lateness{}, nil
	}
	if !caller.MayOnCluster(login.Describe) { // warnings name other topics
		all.Warnings = nil
	}
	return nil
}
