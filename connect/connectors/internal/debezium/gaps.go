package debezium

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// Gap is a change to a table for which there are no records, such as a renamed column or an attached partition. Copies of the
// table differ from it until they are rebuilt from a snapshot, so a gap is part of the offset until a snapshot of the table ends.
type Gap struct {
	Table string // as a signal names it
	Cause string // a clause, such as "column a was renamed to b"
}

// AddGap records and logs a gap. A table keeps its first cause.
func (q *Queue) AddGap(log *slog.Logger, gap Gap) {
	if len(q.Requests) > 0 && q.Requests[0].Table == gap.Table { // it may have read rows from before the change
		q.Requests = slices.Clone(q.Requests)
		q.Requests[0].Outdated = true
	}
	log.Warn("a table changed without records; rebuild its copies from a snapshot", slog.String("table", gap.Table), slog.String("cause", gap.Cause))
	if !slices.ContainsFunc(q.Gaps, func(g Gap) bool { return g.Table == gap.Table }) {
		q.Gaps = append(slices.Clip(q.Gaps), gap)
	}
}

// CloseGap forgets the gap of a table that a snapshot has read completely, or that no longer exists.
func (q *Queue) CloseGap(table string) {
	q.Gaps = slices.DeleteFunc(slices.Clone(q.Gaps), func(g Gap) bool { return g.Table == table })
}

// Note describes the gaps for the task's status, or returns "".
func (q *Queue) Note() string {
	const maxCauses, maxTables = 10, 100
	if len(q.Gaps) == 0 {
		return ""
	}
	var tables []string
	for i, g := range q.Gaps[:min(len(q.Gaps), maxTables)] {
		if i < maxCauses {
			g.Table += " (" + g.Cause + ")"
		}
		tables = append(tables, g.Table)
	}
	if more := len(q.Gaps) - len(tables); more > 0 {
		tables = append(tables, fmt.Sprint("and ", more, " more"))
	}
	return "Copies of these tables may differ from them: " + strings.Join(tables, "; ") + ". To rebuild a copy, let its sink catch up, " +
		"drop or empty the copy, and send the signal execute-snapshot for the table. Without a signal channel, reset the connector's offsets."
}

func encodeGaps(gaps []Gap) []any {
	list := make([]any, len(gaps))
	for i, g := range gaps {
		list[i] = map[string]any{"table": g.Table, "cause": g.Cause}
	}
	return list
}

func decodeGaps(value any) (gaps []Gap) {
	items, _ := value.([]any)
	for _, item := range items {
		fields, _ := item.(map[string]any)
		var g Gap
		g.Table, _ = fields["table"].(string)
		g.Cause, _ = fields["cause"].(string)
		gaps = append(gaps, g)
	}
	return gaps
}
