package service

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/delayformat"
)

// strays says of each topic that people take for a tier, and that is none, what to do: a broker may have made it for the first
// record, and nothing is sent from it. It does not become a tier by itself, since it may be one that was given up, or belong to
// somebody else.
func (s *Service) strays(ctx context.Context) ([]string, error) {
	found, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.cl) // s.adm would answer with what it knew seconds ago
	if err != nil {
		return nil, fmt.Errorf("look for topics that are no tiers: %w", err)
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
		why := fmt.Sprintf("it is no tier yet; make it one with: weir delay topics create %s -b %s", topic, strings.Join(s.cluster.Brokers, ","))
		if _, err := delayformat.ParseTier(topic); err != nil {
			why = err.Error()
		}
		all = append(all, fmt.Sprintf("nothing is sent from the topic %s: %s", topic, why))
	}
	slices.Sort(all)
	return all, nil
}

// warn logs the strays that were not there when it looked last, and returns all.
func (s *Service) warn(ctx context.Context, known []string) []string {
	all, err := s.strays(ctx)
	if err != nil {
		s.log.Debug("strays", slog.Any("error", err)) // whatever is wrong, the tiers show it
		return known
	}
	for _, text := range all {
		if !slices.Contains(known, text) {
			s.log.Warn("a topic looks like a tier", slog.String("but", text))
		}
	}
	return all
}
