package consumer

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// lineages describes the topics of newly assigned partitions. It retries until ctx is done.
func (s *session) lineages(ctx context.Context, cl *kgo.Client, resp *kmsg.OffsetFetchResponse) (map[string]kafka.Lineage, error) {
	var topics []string
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			topics = append(topics, t.Topic)
		}
	}
	for {
		lineages, err := kafka.Lineages(ctx, cl, topics)
		if err == nil {
			return lineages, nil
		}
		s.c.Logger.Debug("cannot describe the assigned topics; will retry", slog.Any("error", err))
		if !env.Sleep(ctx, env.RealClock(), checkInterval) {
			return nil, ctx.Err()
		}
	}
}

// copiedEnds returns the argument of SetCopiedEnds. A topic that is still mirrored has no end yet.
func copiedEnds(l kafka.Lineage, partition int32) []int64 {
	ends := l.CopiedEnds(partition)
	if l.Origin.ReadOnly() {
		for i := range ends {
			ends[i] = flow.UnknownEnd
		}
	}
	return ends
}
