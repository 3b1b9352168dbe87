package owner

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// maxUnknownHeaders bounds how many names an owner reports.
const maxUnknownHeaders = 10

// checkHeaders warns once about each header that looks like a delay header but is not one. The record is still
// delivered: the header may be the application's own.
func (o *Owner) checkHeaders(r *kgo.Record) {
	for _, h := range r.Headers {
		if !delayformat.Unknown(h.Key) || len(o.unknown) == maxUnknownHeaders || slices.Contains(o.unknown, h.Key) {
			continue
		}
		o.unknown = append(o.unknown, h.Key)
		o.Log.Warn("unknown delay header", slog.String("warning", unknownHeader(h.Key)), slog.String("topic", r.Topic),
			slog.Int("partition", int(r.Partition)), slog.Int64("offset", r.Offset))
	}
}

func unknownHeader(name string) string {
	return fmt.Sprintf("the header %.60q has no effect, and is delivered with its record; the delay service reads %s, %s, %s, %s, %s and %s",
		name, delayformat.HeaderMS, delayformat.HeaderUntil, delayformat.HeaderTopic, delayformat.HeaderPartition, delayformat.HeaderID, delayformat.HeaderOp)
}

// warnings returns the user-facing warnings about the records that this owner has read.
func (o *Owner) warnings() (all []string) {
	for _, name := range o.unknown {
		all = append(all, unknownHeader(name))
	}
	return all
}
