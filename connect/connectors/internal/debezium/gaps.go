package debezium

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// Gap is a change to a table for which there are no records, such as a renamed column or an attached partition. It is part of the
// offset until a [Repairer] has repaired the table.
type Gap struct {
	Table string // as a signal names it
	Cause string // a clause for people, such as "column a was renamed to b"
	Kind  GapKind
	Scope *Scope // nil for the whole table
	// Purged is set if the table was truncated, or has lost a partition. An archive keeps such rows, and any repair would delete them.
	Purged bool
	// Since is [sourcestate.Table.Since] in milliseconds. [Queue.AddGap] sets it if it is 0.
	Since int64

	obstacle string    // why it is not repaired, or ""
	retryAt  time.Time // its repair has failed, and is not tried before this time
	failures int
}

// GapKind says what may be done about a gap. Of two gaps that merge, the greater kind remains. Offsets store the numbers.
type GapKind int

// The kinds.
const (
	// Minor is a gap that a copy is not known to need repaired, as after a column was dropped, which a sink follows by itself.
	// Where no repair is possible, it is forgotten.
	Minor GapKind = iota - 2
	// Suspected is a gap in which rows may have changed or not. A table without a key gets a condition for it, and stops no task.
	Suspected
	// Changed is an ordinary gap in the history that the connector has read.
	Changed
	// Unread is that of a table whose topic has none of its rows. A table without a key then needs no truncation.
	Unread
	// Lost is a gap after which the server may be another, or an older one. Only when_needed allows its repair.
	Lost
	// abandoned is left by an incomplete snapshot. A copy may have been emptied for that, which a repair of the topic does not help.
	abandoned
)

// Scope selects the rows in which some columns have one of some values, such as the children of deleted parents.
type Scope struct {
	Columns []string
	Values  [][]string // each has a text for each column, in a notation of the source
}

// maxScopeBytes limits a scope, since each offset has it. The gap of a larger one is about the whole table.
const maxScopeBytes = 32 << 10

// union returns the scope with the values of both, which have the same columns, or nil for the whole table.
func (s *Scope) union(other *Scope) *Scope {
	if s == nil || other == nil {
		return nil
	}
	values := slices.Concat(s.Values, other.Values)
	slices.SortFunc(values, slices.Compare)
	values = slices.CompactFunc(values, slices.Equal)
	size := 0
	for _, row := range values {
		size += len(strings.Join(row, `","`)) + len(`[""],`)
	}
	if size > maxScopeBytes {
		return nil
	}
	return &Scope{Columns: s.Columns, Values: values}
}

// The causes that both connectors have.
const (
	Truncated   = "it was truncated"
	LostChanges = "changes were lost"
)

// SnapshotListKey names the tables that a snapshot reads.
const SnapshotListKey = "snapshot.include.collection.list"

// ExternalRows is a snapshot.mode of Weir's own, and ExternalRowsDoc describes it.
const (
	ExternalRows    = "external"
	ExternalRowsDoc = "external is like when_needed, but leaves the first rows of each table to another program, such as weir copy, which reads them " +
		"once the connector has an offset."
)

// AddGap records a gap. If the table is being repaired, another repair follows.
func (q *Queue) AddGap(log *slog.Logger, gap Gap) {
	if len(q.Requests) > 0 && q.Requests[0].Table == gap.Table { // it may have read rows from before the change
		q.Requests = slices.Clone(q.Requests)
		if q.Requests[0].Replaces && gap.Kind == Unread { // the topic is about to have rows, so the repair needs a truncation
			gap.Kind = Changed
		}
		if q.Requests[0].Outdated = true; (gap.Kind == Lost || gap.Purged) && q.Requests[0].Repair != nil { // it must not go on unasked
			q.postpone()
		}
	}
	if gap.Scope == nil { // cascades are routine
		log.Info("a table may have changed without records", slog.String("table", gap.Table), slog.String("cause", gap.Cause))
	}
	gap.Since = cmp.Or(gap.Since, q.CheckedAt, time.Now().UnixMilli())
	q.merge(gap)
	for i := range q.Gaps { // the change may have removed the cause of a failure
		if gap.Scope == nil && q.Gaps[i].Table == gap.Table {
			q.Gaps[i].retryAt = time.Time{}
		}
	}
}

// postpone turns the running repair into a gap again.
func (q *Queue) postpone() {
	q.merge(*q.Requests[0].Repair)
	q.Requests = q.Requests[1:]
}

// merge adds a gap, and joins it with those that one repair can serve as well. It takes the place of the first of them.
func (q *Queue) merge(gap Gap) {
	gap.Scope = gap.Scope.union(gap.Scope)
	for _, old := range q.Gaps {
		if gap.joins(old) {
			gap.Scope = gap.Scope.union(old.Scope)
		}
	}
	at, kept := -1, make([]Gap, 0, len(q.Gaps)+1)
	for _, old := range q.Gaps {
		if !gap.joins(old) {
			kept = append(kept, old)
			continue
		}
		if at < 0 {
			at = len(kept)
		}
		if old.Kind >= gap.Kind && gap.retryAt.IsZero() {
			gap.Cause = old.Cause
		}
		gap.Since = min(gap.Since, old.Since)
		if gap.Kind, gap.Purged = max(gap.Kind, old.Kind), gap.Purged || old.Purged; old.retryAt.After(gap.retryAt) {
			gap.obstacle, gap.retryAt, gap.failures = old.obstacle, old.retryAt, old.failures
		}
	}
	if at < 0 {
		at = len(kept)
	}
	q.Gaps = slices.Insert(kept, at, gap)
}

// needsUser reports whether no repair is about to close a gap.
func (g Gap) needsUser() bool { return g.obstacle != "" || g.Kind == abandoned }

func (g Gap) joins(other Gap) bool {
	return g.Table == other.Table && (g.Kind == abandoned) == (other.Kind == abandoned) &&
		(g.Scope == nil || other.Scope == nil || slices.Equal(g.Scope.Columns, other.Scope.Columns))
}

// OweSnapshot gives tables a gap if the connector has started without a snapshot. It is called when snapshot.mode asks for one.
func (q *Queue) OweSnapshot(log *slog.Logger, tables []string) {
	if !q.SnapshotSkipped {
		return
	}
	q.SnapshotSkipped = false
	for _, table := range tables {
		q.AddGap(log, Gap{Table: table, Cause: "the connector started without a snapshot"})
	}
}

// FollowSnapshotList gives a gap to those of the tables in a list that no earlier list had. It reports whether there are any.
func (q *Queue) FollowSnapshotList(log *slog.Logger, list string, tables []string) (changed bool) {
	before, _ := NewIncludeFilter(q.SnapshotList) // a task has accepted it
	for _, table := range tables {
		if !before.Includes(table) {
			q.AddGap(log, Gap{Table: table, Cause: "it was added to " + SnapshotListKey + " after the snapshot"})
			changed = true
		}
	}
	if changed && list != "" {
		list = q.SnapshotList + "," + list
	}
	if changed {
		q.SnapshotList = list
	}
	return changed
}

// CloseGap forgets the gaps of a table that no longer exists.
func (q *Queue) CloseGap(table string) {
	q.Gaps = slices.DeleteFunc(slices.Clone(q.Gaps), func(g Gap) bool { return g.Table == table })
}

// IsUnread reports whether the topic of a table has none of its rows, and is yet to get them.
func (q *Queue) IsUnread(table string) bool { return q.has(table, Unread) }

// has reports whether a table has a gap of a kind that waits or is being repaired.
func (q *Queue) has(table string, kind GapKind) bool {
	is := func(g Gap) bool { return g.Table == table && g.Kind == kind }
	return slices.ContainsFunc(q.Gaps, is) || len(q.Requests) > 0 && q.Requests[0].Repair != nil && is(*q.Requests[0].Repair)
}

func (g Gap) encode() map[string]any {
	fields := map[string]any{"table": g.Table, "cause": g.Cause, "kind": int64(g.Kind), "since_ms": g.Since}
	if g.Purged {
		fields["purged"] = true
	}
	if g.Scope != nil {
		values := make([]any, len(g.Scope.Values))
		for i, row := range g.Scope.Values {
			values[i] = EncodeStrings(row)
		}
		fields["scope_columns"], fields["scope_values"] = EncodeStrings(g.Scope.Columns), values
	}
	return fields
}

func decodeGap(value any) (g Gap) {
	fields, _ := value.(map[string]any)
	g.Table, _ = fields["table"].(string)
	g.Cause, _ = fields["cause"].(string)
	g.Since = DecodeInt(fields["since_ms"])
	g.Purged, _ = fields["purged"].(bool)
	if g.Kind = GapKind(DecodeInt(fields["kind"])); fields["kind"] == nil { // it has only the first of its causes
		g.Kind, g.Purged = storedKind(g.Cause), true
	}
	if rows, ok := fields["scope_values"].([]any); ok {
		g.Scope = &Scope{Columns: DecodeStrings(fields["scope_columns"])}
		for _, row := range rows {
			g.Scope.Values = append(g.Scope.Values, DecodeStrings(row))
		}
	}
	return g
}

// storedKind returns the kind of a gap from an offset of release e07592e2 or earlier, which had only causes. The last two have replaced
// a cause that is no longer known.
func storedKind(cause string) GapKind {
	for _, lost := range []string{"changes were lost", "the slot did not continue", "it changed without records", "its snapshot was abandoned"} {
		if strings.HasPrefix(cause, lost) {
			return Lost
		}
	}
	return Changed
}
