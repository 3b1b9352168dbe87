package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
)

// migrations is the state of the search for changes to tables that send no records.
//
// The catalog can be far ahead of the stream. A gap that it shows is therefore kept in the table's layout, and enters the
// queue only when the stream has passed it. Records from before the migration would otherwise follow its repair.
type migrations struct {
	layouts continuity.Layouts
	resumed bool   // the task has started from an offset
	due     uint64 // the lowest LSN at which a gap is to be reported, 0 for none
}

// checkLayouts compares the captured tables with what the last check saw.
func (s *source) checkLayouts(ctx context.Context) error {
	began := time.Now()
	now, truncates, err := s.catalog.Layouts(ctx)
	if now == nil {
		return err
	}
	if err := s.checkTopics(now); err != nil {
		return err
	}
	failed := func(cause error) {
		if cause != nil && s.db.IsClosed() {
			err = cause
		} else if cause != nil { // it gets a gap
			s.Log.Warn("cannot examine a table that has changed", slog.Any("error", cause))
		}
	}
	check := continuity.Check{
		Old: &s.layouts, Now: now, Position: s.at.commit, Resumed: s.resumed, Truncates: truncates, External: s.external,
		Rows: func(leaf uint32, before continuity.XID) continuity.Rows {
			rows, err := s.catalog.SampleRows(ctx, leaf, before)
			failed(err)
			return rows
		},
		JoinedLate: func(leaf uint32) bool {
			late, err := s.catalog.JoinedLate(ctx, leaf)
			failed(err)
			return late || err != nil
		},
		FillIsDefault: func(t *continuity.Layout, number int) bool {
			same, err := s.catalog.FillIsDefault(ctx, t, number)
			failed(err)
			return same
		},
	}
	s.reportDetached(now)
	changed := check.Run()
	if err != nil {
		return err
	}
	for _, name := range now.Gone {
		if s.layouts.ByName(name) != nil {
			s.status.Dropped(name)
		}
	}
	s.layouts, s.at.checked, s.catalog.Keys = *now, now.Oldest, now.Keys()
	if changed {
		s.storeLayouts()
		s.status.Values.Forget(s.isUncaptured)
	}
	if s.findDue(); s.due == 0 {
		s.at.queue.CheckedAt = began.UnixMilli()
	}
	return nil
}

// reportDetached reports the partitions with topics of their own that have left their tables.
func (s *source) reportDetached(now *continuity.Layouts) {
	partitions := map[uint32]bool{}
	for _, t := range now.Tables {
		partitions[t.OID] = t.Partition
	}
	for _, old := range s.layouts.Tables {
		if old.Partition && !partitions[old.OID] { // also if it has had no rows yet, since the stream may be behind
			s.status.Detached(old.Name)
		}
		old.Partition = partitions[old.OID] // the digest omits it
	}
}

func (s *source) checkTopics(l *continuity.Layouts) error {
	names := make([]string, len(l.Tables))
	for i, t := range l.Tables {
		names[i] = t.Name
	}
	return config.Strategies().CheckTopics(s.settings.Config, s.naming, names)
}

// storeLayouts puts the layouts into the offset after they have changed.
func (s *source) storeLayouts() {
	if text := s.layouts.Encode(); text != s.at.layouts {
		s.at.layouts, s.unsaved = text, true
	}
	s.findDue()
}

func (s *source) findDue() {
	s.due = 0
	for _, t := range s.layouts.Tables {
		if cause, _ := t.Gap(); cause != "" && (s.due == 0 || t.Seen < s.due) {
			s.due = t.Seen
		}
	}
}

// suspect records a gap of a table, which may be nil.
func (s *source) suspect(t *continuity.Layout, cause string) {
	if t != nil && t.Suspect(cause) {
		s.storeLayouts()
	}
}

// checkName finds a table that the stream calls by another name than the catalog does.
func (s *source) checkName(r *relation) {
	name := r.msg.Namespace + "." + r.msg.RelationName
	if t := s.layouts.ByOID(r.msg.RelationID); t == nil || t.Name != name {
		s.suspect(t, "some of its changes were made under the name "+name)
		s.suspect(s.layouts.ByName(name), continuity.Replaced)
	}
}

// currentLayout returns the layout of a table, or nil, after a check if the table has changed.
func (s *source) currentLayout(ctx context.Context, oid uint32) (*continuity.Layout, error) {
	now, err := s.catalog.LayoutsOf(ctx, oid)
	if err != nil {
		return nil, fmt.Errorf("check table %d for migrations: %w", oid, err)
	}
	if t := s.layouts.ByOID(oid); (t != nil) != (len(now) > 0) || t != nil && t.Digest != now[0].Digest {
		err = s.checkLayouts(ctx)
	}
	return s.layouts.ByOID(oid), err
}

// recall returns what a table was like at the current change, or nil if that is not known.
func (s *source) recall(ctx context.Context, r *relation) (*continuity.Past, error) {
	t, err := s.currentLayout(ctx, r.msg.RelationID)
	if err != nil {
		return nil, err
	}
	// No check may have seen the table under this name, and the topic keeps its rows for the next table that has it.
	if s.checkName(r); s.Captures(r.msg.Namespace, r.msg.RelationName) && s.layouts.Remember(r.msg.Namespace+"."+r.msg.RelationName) {
		s.storeLayouts()
	}
	if r.expires = 0; t == nil {
		return s.recallFormer(r), nil
	}
	cause, minor, copied := t.Cause, t.Minor, t.Copied
	past := s.layouts.Recall(t, r.msg, continuity.XID(s.tx.xid), s.at.last.LSN)
	if r.leaf != 0 && !t.HasLeaf(t.OID) && !t.HasLeaf(r.leaf) { // it may have come and gone between two checks
		t.Purge(continuity.LeafRemoved)
	}
	r.leaf = 0
	if s.at.last.LSN < t.Seen {
		r.expires = t.Seen
	}
	if r.deferrable = t.Deferrable && !t.HasChosenKey(); t.Cause != cause || t.Minor != minor || t.Copied != copied {
		s.storeLayouts()
	}
	return past, nil
}

// recallFormer is recall for a table that was dropped or has left the filters. It returns nil if no check has seen it.
func (s *source) recallFormer(r *relation) *continuity.Past {
	if t := s.layouts.FormerByOID(r.msg.RelationID); t != nil {
		return s.layouts.Recall(t, r.msg, continuity.XID(s.tx.xid), s.at.last.LSN)
	}
	return nil
}

// reportGaps moves the gaps that are ready from the layouts to the queue.
func (s *source) reportGaps(ready func(*continuity.Layout) bool) {
	for _, t := range s.layouts.Tables {
		if t.Seen <= s.at.commit {
			t.Settle()
		}
		if cause, _ := t.Gap(); cause == "" || !ready(t) {
			continue
		}
		if unread := s.at.tables != nil && !s.at.repeated && t.Name > s.at.tables.table && s.Snapshots.Includes(t.Name); !unread {
			s.addGap(t)
		}
		t.ClearGap()
		s.unsaved = true
	}
	s.storeLayouts()
	s.report()
}

// addGap queues the gap of a layout, if it has one.
func (s *source) addGap(t *continuity.Layout) {
	cause, minor := t.Gap()
	gap := debezium.Gap{Table: t.Name, Cause: cause, Purged: t.Purged}
	switch {
	case cause == "":
		return
	case minor:
		gap.Kind = debezium.Minor
	case t.Copied == 0:
		gap.Kind = debezium.Unread
	}
	s.at.queue.AddGap(s.Log, gap)
}

// reportPassedGaps reports the gaps that the stream has passed. It runs between transactions.
func (s *source) reportPassedGaps() {
	if s.due != 0 && s.at.commit >= s.due {
		s.reportGaps(func(t *continuity.Layout) bool { return t.Seen <= s.at.commit })
	}
}

// reportGapsBeforeSignal reports the gaps that precede a signal, so that its snapshot closes those that are not repaired.
func (s *source) reportGapsBeforeSignal(ctx context.Context) error {
	_, err := client.Detached(ctx, func(ctx context.Context) (any, error) { return nil, s.checkLayouts(ctx) })
	if err == nil && s.due != 0 {
		s.reportGaps(func(t *continuity.Layout) bool {
			return !s.repairer.Allows(t.Name) && (!s.tx.open || !s.layouts.ChangedAfter(t, continuity.XID(s.tx.xid)))
		})
	}
	return err
}

// isUncaptured reports whether a table is no longer captured.
func (s *source) isUncaptured(table string) bool { return s.layouts.ByName(table) == nil }

// settleGaps adjusts the gaps to a plan. A snapshot settles them as it starts, because the offset then obliges the
// connector to complete it, and a migration during it must stay.
func (s *source) settleGaps(todo plan) {
	var read []string
	for _, t := range s.layouts.Tables {
		if !s.Snapshots.Includes(t.Name) {
			continue
		}
		if read = append(read, t.Name); !todo.snapshot {
			continue
		}
		if todo.repeat && t.Copied > 0 { // it sends no deletes, so the gap waits for the stream, and is then repaired
			continue
		}
		t.ClearGap()
		t.Copied = len(t.Columns)
	}
	if s.at.queue.SnapshotSkipped && s.String("snapshot.mode") == config.Initial {
		s.at.queue.OweSnapshot(s.Log, read)
		s.unsaved = true
	}
	if s.takesSnapshots() && s.String("snapshot.mode") != config.Always && s.at.queue.FollowSnapshotList(s.Log, s.String(debezium.SnapshotListKey), read) {
		s.unsaved = true
	}
	s.storeLayouts()
}

// scanned accounts for a table that a snapshot has begun to read. If the first snapshot finds no rows, copies have none, so a
// TRUNCATE changes nothing. The end of the snapshot stores that, because many tables may be empty.
func (s *source) scanned(p *catalog.PublishedTable, empty bool) {
	n, t := s.snapshot, s.layouts.ByOID(p.OID)
	whole := n.resumed.table != p.String() && !n.repeats && s.Overrides.ForTable(p.String()) == ""
	if !empty {
		s.expectRows(p.OID)
	} else if t != nil && whole && !s.at.repeated && s.at.only == "" {
		t.Copied = 0
	}
}

// expectRows records that a snapshot gives rows to the copies of a table.
func (s *source) expectRows(oid uint32) {
	if t := s.layouts.ByOID(oid); t != nil && t.Copied == 0 {
		t.Copied = len(t.Columns)
		s.storeLayouts()
	}
}

// emitted accounts for the records of a row's change.
func (s *source) emitted(r *relation, old, cells []change.Cell, records []*plugin.Record) {
	if !r.announced && r.past != nil && cells != nil && len(records) > 0 { // a tombstone brings no column
		if t := s.layouts.ByOID(r.msg.RelationID); t != nil && t.Name == r.Table.String() && t.Emitted(r.past) {
			s.storeLayouts()
		}
		r.announced = true
	}
	if cells == nil && len(records) > 0 && records[0].Failed != nil {
		s.suspect(s.layouts.ByOID(r.msg.RelationID), "the record of a delete failed")
	}
	if r.deferrable && old != nil && cells != nil && r.changesKey(old, cells) {
		s.suspect(s.layouts.ByOID(r.msg.RelationID), "an update changed its deferrable key, which two rows may have shared for a moment")
	}
}

func (r *relation) changesKey(old, cells []change.Cell) bool {
	for i := range cells {
		sent := r.Table.Full || old[i].Kind != change.Null
		if sent && cells[i].Kind != change.Same && cells[i] != old[i] && slices.Contains(r.Table.Key, r.Table.Columns[i].Name) {
			return true
		}
	}
	return false
}

// truncated accounts for a streamed TRUNCATE.
func (s *source) truncated(oid uint32) {
	t := s.layouts.ByOID(oid)
	switch {
	case t == nil:
	case t.Copied > 0 && s.skipsTruncations():
		t.Purge(debezium.Truncated)
		s.storeLayouts()
	case t.Rewritten: // copies have no rows now
		t.Explain(continuity.XID(s.tx.xid))
		s.storeLayouts()
	}
}

func (s *source) skipsTruncations() bool {
	return strings.ContainsRune(s.maker.Skip, debezium.Truncate)
}
