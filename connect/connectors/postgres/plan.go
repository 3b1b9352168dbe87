package postgres

import (
	"fmt"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// plan is what a task does before it follows the log.
type plan struct {
	drop, create bool // the slot
	passing      bool // no slot is needed but for the snapshot
	read         bool // the rows of the tables, from the first one on
	from         uint64
	warning      string
}

// decide says how a task begins: where it was, if it was anywhere, and the state of its slot.
// Changes that nobody can read any more are never passed over in silence.
func (s *settings) decide(known bool, at place, now slot) (plan, error) {
	mode := s.String("snapshot.mode")
	reads := mode != config.NoData && mode != config.Never
	switch {
	case mode == config.InitialOnly: // a slot that nobody reads would hold log back for ever
		return plan{passing: true, read: !known, from: at.commit}, nil
	case now.there && now.plugin != "pgoutput":
		return plan{}, fmt.Errorf("slot %s is there for the plugin %s; name another one with slot.name, or drop it: SELECT pg_drop_replication_slot('%s')", s.Slot, now.plugin, s.Slot)
	case now.there && now.database != s.String("database.dbname"):
		return plan{}, fmt.Errorf("slot %s belongs to the database %s; name another one with slot.name", s.Slot, now.database)
	case known:
		return s.regain(mode, at, now)
	case !now.there || now.lost:
		return plan{drop: now.there, create: true, read: reads}, nil
	}
	return plan{read: reads, from: now.confirmed}, nil
}

// regain is for a task that was somewhere.
func (s *settings) regain(mode string, at place, now slot) (plan, error) {
	again := mode == config.WhenNeeded || mode == config.Always
	switch {
	case (!now.there || now.lost) && again:
		return plan{drop: now.there, create: true, read: true, warning: "the slot was lost, and changes with it; the rows are read again"}, nil
	case !now.there:
		return plan{}, s.gap(fmt.Sprintf("slot %s is gone", s.Slot), at)
	case now.lost:
		return plan{}, s.gap(fmt.Sprintf("slot %s is of no use any more: the server has removed log that it needs (max_slot_wal_keep_size)", s.Slot), at)
	case now.confirmed <= at.commit:
		return plan{read: mode == config.Always && at.tables == nil, from: at.commit}, nil
	case again:
		return plan{read: true, from: now.confirmed, warning: "the slot is ahead of the connector, and changes are lost; the rows are read again"}, nil
	case s.String("offset.mismatch.strategy") == "trust_offset":
		return plan{}, s.gap(fmt.Sprintf("slot %s is ahead, at %s: somebody has moved it, or made it anew", s.Slot, pglogrepl.LSN(now.confirmed)), at)
	}
	return plan{from: now.confirmed, warning: "the slot is ahead of the connector; the changes between them are lost, as offset.mismatch.strategy allows"}, nil
}

// gap is the error for changes that are lost.
func (s *settings) gap(what string, at place) error {
	name := s.String("name")
	return fmt.Errorf("%s. The changes behind %s are lost to this connector. Either let it read all rows again: set snapshot.mode=when_needed. "+
		"Or let it go on without them: weir connect stop %s; weir connect offsets %s --reset; set snapshot.mode=no_data; weir connect resume %s",
		what, pglogrepl.LSN(at.commit), name, name, name)
}
