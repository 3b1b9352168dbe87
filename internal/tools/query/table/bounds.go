package table

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/logcopy/committed"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// Bounds say which records a scan needs. It may return more.
type Bounds struct {
	lowest, highest [Timestamp + 1]int64 // by column, inclusive; a time is in milliseconds
}

// Everything returns the bounds that leave nothing out.
func Everything() (b Bounds) {
	for i := range b.lowest {
		b.lowest[i], b.highest[i] = math.MinInt64, math.MaxInt64-1
	}
	return b
}

// Narrows reports whether a condition on a column can spare records. Any record may replace a latest row, so none does there.
func (t *Table) Narrows(column int) bool { return column <= Timestamp && !t.IsLatest }

// Narrow makes a value the lower bound of a column, the upper one, or both. It ignores null.
func (b *Bounds) Narrow(column int, v value.Value, lower, upper bool) {
	n, ok := v.Int, v.Class == value.Integer
	if column == Timestamp {
		n, ok = v.Int/1000, ok && v.Int > 0 && v.AsTime().Year() < 9999
	}
	if ok && lower {
		b.lowest[column] = max(b.lowest[column], n)
	}
	if ok && upper && column != Timestamp { // producers' timestamps are in no order, so an early one may come last
		b.highest[column] = min(b.highest[column], n)
	}
}

// offsets returns the part of a span that is within the bounds.
func (b *Bounds) offsets(ctx context.Context, client *kgo.Client, s span) (from, to int64, err error) {
	if p := int64(s.log.Index); p < b.lowest[Partition] || p > b.highest[Partition] {
		return 0, 0, nil
	}
	from, to = max(s.from, b.lowest[Offset]), min(s.to, b.highest[Offset]+1)
	if b.lowest[Timestamp] > 0 && from < to {
		reader := committed.Reader{Client: client, Log: s.log}
		first, err := reader.Seek(ctx, from, b.lowest[Timestamp])
		if err != nil {
			return 0, 0, err
		}
		from = first
	}
	return from, max(from, to), nil
}
