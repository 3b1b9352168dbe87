package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// membership is what a task knows about the tables of its publication.
type membership struct {
	members continuity.Members
	removed []string // tables that left the publication while the task ran
	note    string   // for the status: what the publication leaves out
	lapse   error    // why all rows are read again after the present transaction, nil for no reason
}

func (s *source) forgetMembers() { s.membership, s.at.members = membership{}, "" }

// namesTables reports whether the configuration says which tables are read. Otherwise the publication
// says it, and to take a table out of it is the way to stop reading that table.
func (s *settings) namesTables() bool {
	return s.String("table.include.list") != "" || s.String("schema.include.list") != "" || s.filtered()
}

func (s *settings) filtered() bool { return s.String("publication.autocreate.mode") == "filtered" }

// checkMembers compares the publication with what it was. The server sends nothing about a table that
// leaves it, not even a notice.
func (s *source) checkMembers(ctx context.Context) error {
	p, err := s.catalog.Membership(ctx)
	if err != nil {
		return err
	}
	// The stream reports a missing publication as soon as it loses a change, and start may still create it.
	// After a lapse the offsets keep the old members until the snapshot begins, so that a restart finds it too.
	if p == nil || s.lapse != nil {
		return nil //nolint:nilerr // the lapse is a state, which repeatSnapshot ends
	}
	s.noteNames(p.Tables)
	members, changes := s.members.Update(p.OID, p.Tables)
	if err := s.lostTables(changes); errors.As(err, new(*gapError)) && s.rereads() {
		s.lapse = err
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
	note := s.omissions(p)
	if note != s.note && note != "" {
		s.Log.Warn("the publication leaves changes out", slog.String("why", note))
	}
	s.note = note
	return nil
}

func (s *source) noteNames(tables []continuity.Table) {
	for _, t := range tables {
		if _, name, _ := strings.Cut(t.Name, "."); t.Chosen {
			s.bareNames[name] = true
		}
	}
}

// repeatSnapshot reads all rows again after a table was out of the publication. It keeps the slot, whose
// changes are still needed: no snapshot shows a delete. Everything that was read must be with the worker.
func (s *source) repeatSnapshot(ctx context.Context) error {
	s.Log.Warn("changes are missing, and all rows are read again", slog.String("slot", s.Slot), slog.Any("why", s.lapse))
	if err := s.closeReaders(); err != nil {
		return err
	}
	s.forgetMembers()
	return s.start(ctx, plan{read: true, repeat: true, from: s.at.commit})
}

// omissions says which changes the publication does not send, "" for none.
func (s *source) omissions(p *catalog.Membership) string {
	var missing, notes []string
	for _, t := range p.Tables {
		if t.Chosen && !t.Published && (s.namesTables() || slices.Contains(s.removed, t.Name)) {
			missing = append(missing, t.Name)
		}
	}
	if len(missing) > 0 {
		notes = append(notes, fmt.Sprintf("Publication %s lacks %s, so no changes come from there.", s.Publication, nameList(missing)))
		if s.filtered() {
			notes = append(notes, "Restart the task to add what can be published; a signal reads the rows that are there by then.")
		}
	}
	if len(p.Skipped) > 0 {
		notes = append(notes, fmt.Sprintf("Publication %s sends no %s.", s.Publication, strings.Join(p.Skipped, " and no ")))
	}
	return strings.Join(notes, " ")
}

// lostTables returns an error if changes of tables that the configuration names were left out.
func (s *source) lostTables(c continuity.Changes) error {
	const left = "%s is no longer in publication %s: it was removed from it, moved, or dropped and created again"
	switch {
	case !s.namesTables():
	case len(c.Removed) > 0 && s.filtered():
		return gapf(left+" (if that is intended, leave it out of the connector's lists)", nameList(c.Removed), s.Publication)
	case len(c.Removed) > 0:
		schema, table, _ := strings.Cut(c.Removed[0], ".")
		return fmt.Errorf(left+". Its changes are not sent. Either leave it out of the connector's lists. "+
			"Or set snapshot.mode=when_needed, so that its rows are read again, see that it is not UNLOGGED, and run: "+
			"ALTER PUBLICATION %s ADD TABLE %s",
			nameList(c.Removed), s.Publication, client.Quote(s.Publication), client.Quote(schema, table))
	case len(c.Readded) > 0:
		return gapf("%s was out of publication %s for a while", nameList(c.Readded), s.Publication)
	}
	if missed := slices.Concat(c.Readded, c.Replaced); len(missed) > 0 && s.rereads() {
		return gapf("%s was added to publication %s again", nameList(missed), s.Publication)
	}
	return nil
}

func (s *source) logChanges(c continuity.Changes) {
	if added := slices.Concat(c.Readded, c.Replaced, c.Added); len(added) > 0 {
		s.Log.Warn("tables were added to the publication; what was written to them before is not read, unless a signal asks for a snapshot",
			slog.String("tables", nameList(added)))
	}
	if len(c.Swapped) > 0 {
		s.Log.Warn("other tables have taken these names. The old rows get no deletes, and rows that were written under a name "+
			"that the connector's lists do not choose are not read, unless a signal asks for a snapshot",
			slog.String("tables", nameList(c.Swapped)))
	}
	if len(c.Renamed) > 0 {
		s.Log.Warn("tables were renamed, and the connector's lists do not choose their new names", slog.String("tables", nameList(c.Renamed)))
	}
	if c.Dropped > 0 {
		s.Log.Warn("tables that the connector read were dropped", slog.Int("count", c.Dropped))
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
