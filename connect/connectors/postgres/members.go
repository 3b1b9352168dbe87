package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/tablefilter"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// membership tracks the tables of the task's publication.
type membership struct {
	members     continuity.Members
	removed     []string  // tables that have left the publication
	inventoried string    // describes the catalog at the last reportOmissions
	pendingGap  *gapError // if not nil, a gap that triggers a new snapshot after the current transaction
}

// checkTables checks the tables for migrations, and the publication for its members.
func (s *source) checkTables(ctx context.Context) error {
	if err := s.checkLayouts(ctx); err != nil {
		return err
	}
	return s.checkMembers(ctx)
}

// namesTables reports whether the configuration lists the tables to capture. Otherwise the publication decides, and
// removing a table from it is the intended way to stop capturing that table.
func (s *settings) namesTables() bool {
	return s.String("table.include.list") != "" || s.String("schema.include.list") != "" || s.filtered()
}

func (s *settings) filtered() bool { return s.String("publication.autocreate.mode") == "filtered" }

// checkMembers compares the publication's tables with the last known set. The server sends nothing when a table is
// removed, not even a notice.
func (s *source) checkMembers(ctx context.Context) error {
	p, err := s.catalog.Membership(ctx)
	if err != nil {
		return err
	}
	// The stream reports a missing publication as soon as it loses a change, and start may still create it.
	// After a gap, offsets keep the old members until the snapshot starts, so that a restart detects the gap too.
	if p == nil || s.pendingGap != nil {
		return nil //nolint:nilerr // the snapshot that follows deals with the gap
	}
	s.recordNames(p.Tables)
	members, changes := s.members.Update(p.OID, p.Tables)
	err = s.lostTables(changes)
	if gap, ok := errors.AsType[*gapError](err); ok && s.resnapshots() {
		gap.tables, s.pendingGap = slices.Concat(changes.Removed, changes.Readded, changes.Replaced), gap
		return nil
	} else if err != nil {
		return err
	}
	s.logChanges(changes)
	s.members, s.removed = members, append(s.removed, changes.Removed...)
	if text := members.Encode(); text != s.at.members && (s.namesTables() || !p.AllTables) {
		s.at.members, s.unsaved = text, true
	}
	if !s.published { // start may add what is missing
		return nil
	}
	if err := s.reportFilters(ctx, p.Tables); err != nil {
		return err
	}
	return s.reportPublication(ctx, p)
}

// reportFilters reports the table filters that match nothing.
func (s *source) reportFilters(ctx context.Context, tables []continuity.Table) error {
	if s.Has("message.prefix.include.list") { // the connector may be meant for messages alone
		return nil
	}
	names, captures := make([]string, 0, len(tables)), false
	for _, t := range tables {
		names, captures = append(names, t.Name), captures || t.Captured
	}
	cause := tablefilter.Check(&s.Filters, names, captures)
	if cause.Text != "" { // the filters may name partitions, which are not among the tables
		partitions, err := s.catalog.Partitions(ctx)
		if err != nil {
			return err
		}
		for _, p := range partitions {
			names, captures = append(names, p.Name), captures || p.Captured
		}
		cause = tablefilter.Check(&s.Filters, names, captures)
	}
	stall.Report(ctx, cause)
	return nil
}

func (s *source) recordNames(tables []continuity.Table) {
	for _, t := range tables {
		if _, name, _ := strings.Cut(t.Name, "."); t.Captured {
			s.bareNames[name] = true
		}
	}
}

// repeatSnapshot takes a new snapshot after a table was missing from the publication. It keeps the slot, because a
// snapshot does not show deletes. All records read so far must have been returned to the worker.
func (s *source) repeatSnapshot(ctx context.Context) error {
	s.Log.Warn("changes are missing; taking a new snapshot", slog.String("slot", s.Slot), slog.Any("reason", s.pendingGap))
	if err := s.closeReaders(); err != nil {
		return err
	}
	lost := s.pendingGap.tables
	return s.startOver(ctx, plan{snapshot: true, repeat: true, from: s.at.commit}, func(table string) bool { return slices.Contains(lost, table) })
}

// lostTables returns an error if changes to configured tables were not published.
func (s *source) lostTables(c continuity.Changes) error {
	const left = "%s is no longer in publication %s: it was removed from it, moved, or dropped and created again"
	switch {
	case !s.namesTables():
	case len(c.Removed) > 0 && s.filtered():
		return gapf(left+" (if that is intended, exclude it in the connector's table filters)", nameList(c.Removed), s.Publication)
	case len(c.Removed) > 0:
		schema, table, _ := strings.Cut(c.Removed[0], ".")
		return fmt.Errorf(left+". Its changes are not sent. Either exclude it in the connector's table filters, "+
			"or set snapshot.mode=when_needed to take a new snapshot, make sure that it is not UNLOGGED, and run: "+
			"ALTER PUBLICATION %s ADD TABLE %s",
			nameList(c.Removed), s.Publication, client.Quote(s.Publication), client.Quote(schema, table))
	case len(c.Readded) > 0:
		return gapf("%s was out of publication %s for a while", nameList(c.Readded), s.Publication)
	}
	if missed := slices.Concat(c.Readded, c.Replaced); len(missed) > 0 && s.resnapshots() {
		return gapf("%s was added to publication %s again", nameList(missed), s.Publication)
	}
	return nil
}

func (s *source) logChanges(c continuity.Changes) {
	if len(c.Renamed) > 0 {
		s.Log.Warn("tables were renamed, and the table filters exclude their new names", slog.String("tables", nameList(c.Renamed)))
	}
	if c.Dropped > 0 {
		s.Log.Warn("captured tables were dropped", slog.Int("count", c.Dropped))
	}
}

// nameList joins the first few names.
func nameList(names []string) string {
	const shown = 10
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
