package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/tablefilter"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// membership tracks the tables of the task's publication.
type membership struct {
	members     continuity.Members
	removed     []string // tables that have left the publication
	inventoried string   // describes the catalog at the last reportOmissions
	offered     string   // likewise, at the last publishMissing
}

// checkTables checks the publication for its members, and those for migrations.
func (s *source) checkTables(ctx context.Context) error {
	p, err := s.checkMembers(ctx)
	if p == nil {
		return err
	}
	if err := s.checkLayouts(ctx); err != nil {
		return err
	}
	if err := s.reportFilters(ctx, p.Tables); err != nil {
		return err
	}
	return s.reportPublication(ctx, p)
}

// namesTables reports whether the configuration lists the tables to capture. Otherwise the publication decides, and
// removing a table from it is the intended way to stop capturing that table.
func (s *settings) namesTables() bool {
	return s.String("table.include.list") != "" || s.String("schema.include.list") != "" || s.filtered()
}

func (s *settings) filtered() bool { return s.String("publication.autocreate.mode") == "filtered" }

// checkMembers compares the publication's tables with the last known set. The server sends nothing when a table is
// removed, not even a notice. It returns nil without a publication, which the stream reports as soon as it loses a change.
func (s *source) checkMembers(ctx context.Context) (*catalog.Membership, error) {
	p, err := s.catalog.Membership(ctx)
	if p == nil {
		return nil, err
	}
	members, changes := s.members.Update(p.OID, p.Tables)
	if err := s.checkRepairable(changes, p.Tables); err != nil {
		return nil, err
	}
	if s.offered != p.Version || len(changes.Removed) > 0 && s.filtered() {
		postponed, err := s.publishMissing(ctx, p.Version)
		if err == nil {
			p, err = s.catalog.Membership(ctx)
		}
		if p == nil || err != nil || postponed && len(changes.Removed) > 0 {
			return p, err
		}
		members, changes = s.members.Update(p.OID, p.Tables)
	}
	if len(changes.Removed) > 0 && s.namesTables() {
		return nil, s.unpublishedError(changes.Removed)
	}
	s.recordNames(p.Tables)
	s.logChanges(changes)
	s.members, s.removed = members, append(s.removed, changes.Removed...)
	s.storeMembers(p)
	return p, nil
}

func (s *source) storeMembers(p *catalog.Membership) {
	if text := s.members.Encode(); text != s.at.members && (s.namesTables() || !p.AllTables) {
		s.at.members, s.unsaved = text, true
	}
}

// publishMissing adds the captured tables to the publication, if the connector maintains it. One that it cannot add gets a condition.
func (s *source) publishMissing(ctx context.Context, version string) (postponed bool, _ error) {
	if !s.namesTables() {
		s.offered = version
		return false, nil
	}
	v, err := s.catalog.Inventory(ctx)
	if err != nil {
		return false, err
	}
	switch err := s.catalog.PublishMissing(ctx, v); {
	case err == nil:
		s.adoptPublication(v)
	case s.db.IsClosed():
		return false, err
	case client.Code(err) == lockNotAvailable:
		return true, nil
	default:
		s.Log.Warn("cannot add tables to the publication", slog.Any("error", err))
	}
	s.offered = version
	return false, nil
}

// adoptPublication keeps the connector's own change of the publication's options from being a gap of all tables.
func (s *source) adoptPublication(v *catalog.Inventory) {
	if v.Pub.GainsRoot {
		s.layouts.Version = 0
	}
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

// checkRepairable fails if a configured table has missed changes outside the publication, and must not be repaired.
// A table that has only taken a member's name is new, which the layouts report once it is published.
func (s *source) checkRepairable(c continuity.Changes, tables []continuity.Table) error {
	missed := slices.Clone(c.Readded)
	for _, t := range tables {
		if s.filtered() && slices.Contains(c.Removed, t.Name) && s.members.Has(t.OID) { // the task is about to add it again
			missed = append(missed, t.Name)
		}
	}
	if missed = slices.DeleteFunc(missed, s.repairer.Allows); len(missed) > 0 && s.namesTables() && !s.resnapshots() {
		return gapf("%s was out of publication %s (if that is intended, exclude it in the connector's table filters)", nameList(missed), s.Publication)
	}
	return nil
}

func (s *source) unpublishedError(tables []string) error {
	schema, table, _ := strings.Cut(tables[0], ".")
	return &plugin.TaskError{
		Code: "table_not_published", Table: tables[0], Position: continuity.Format(s.at.commit), Repair: plugin.Configure,
		Cause: fmt.Errorf("%s is no longer in publication %s, so its changes are not sent: it was removed from it, moved, or dropped and "+
			"created again", nameList(tables), s.Publication),
		Remedy: "exclude it in the connector's table filters, or make sure that it has a replica identity and is not UNLOGGED, and run: " +
			"ALTER PUBLICATION " + client.Quote(s.Publication) + " ADD TABLE " + client.Quote(schema, table),
	}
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
