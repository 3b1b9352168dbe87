package service

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// unservedTopics returns a warning with advice for each topic that is named like a tier but is not one. A broker may have
// auto-created it, and its records are never delivered. Such a topic is not registered automatically, because it may be
// a retired tier or belong to another application.
func (s *Service) unservedTopics(ctx context.Context) ([]string, error) {
	found, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.cl) // s.adm would return cached metadata
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	tiers := s.tiers.list()
	var all []string
	for _, t := range found.Topics {
		topic := ""
		if t.Topic != nil {
			topic = *t.Topic
		}
		rest, ok := strings.CutPrefix(topic, "delay-")
		known := slices.ContainsFunc(tiers, func(t delayformat.Tier) bool { return t.Topic == topic })
		if !ok || known || rest == "" || rest[0] < '0' || rest[0] > '9' {
			continue
		}
		reason := fmt.Sprintf("it is not a tier yet; register it with: weir delay topics create %s -b %s", topic, strings.Join(s.cluster.Brokers, ","))
		if _, err := delayformat.ParseTier(topic); err != nil {
			reason = err.Error()
		}
		all = append(all, fmt.Sprintf("nothing is sent from the topic %s: %s", topic, reason))
	}
	slices.Sort(all)
	return all, nil
}

// warnUnserved logs the warnings that are not in known, and returns all current ones.
func (s *Service) warnUnserved(ctx context.Context, known []string) []string {
	all, err := s.unservedTopics(ctx)
	if err != nil {
		s.log.Debug("cannot check for unserved topics", slog.Any("error", err)) // buildPlan reports the underlying problem
		return known
	}
	for _, text := range all {
		if !slices.Contains(known, text) {
			s.log.Warn("a topic looks like a tier", slog.String("problem", text))
		}
	}
	return all
}
