package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Place is a position in partitions, as people name it.
type Place struct {
	Start, End bool
	Offset     int64     // where the others are not set
	After      time.Time // the first record at or after it, unless it is zero
}

// ParsePlace reads the value of a flag.
func ParsePlace(flag, text string) (Place, error) {
	switch n, err := strconv.ParseInt(text, 10, 64); {
	case text == "start" || text == "end":
		return Place{Start: text == "start", End: text == "end"}, nil
	case err == nil && n >= 0:
		return Place{Offset: n}, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return Place{}, Usagef("%s %s: want start, end, an offset or a time such as 2026-01-02T15:04:05Z", flag, text)
	}
	return Place{After: at}, nil
}

// Offsets returns the place in each partition of topics; an offset that a partition
// does not have becomes its nearest end.
func (p Place) Offsets(ctx context.Context, adm *kadm.Client, topics []string) (at, ends kadm.ListedOffsets, err error) {
	starts, err := listed(adm.ListStartOffsets(ctx, topics...))
	if err != nil {
		return nil, nil, err
	}
	if ends, err = listed(adm.ListEndOffsets(ctx, topics...)); err != nil {
		return nil, nil, err
	}
	switch {
	case p.Start:
		return starts, ends, nil
	case p.End:
		return ends, ends, nil
	case !p.After.IsZero():
		at, err = listed(adm.ListOffsetsAfterMilli(ctx, p.After.UnixMilli(), topics...))
		return at, ends, err
	}
	ends.Each(func(end kadm.ListedOffset) {
		o, _ := starts.Lookup(end.Topic, end.Partition)
		o.Offset = min(max(p.Offset, o.Offset), end.Offset)
		starts[o.Topic][o.Partition] = o
	})
	return starts, ends, nil
}

func listed(offsets kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	if err == nil {
		err = offsets.Error()
	}
	return offsets, err
}
