package postgres

import (
	"fmt"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// plan is what a task does before it follows the log.
type plan struct {
	drop, create bool // the slot
	passing      bool // no slot is needed but for the snapshot
	read         bool // the rows of the tables, from the first one on
	repeat       bool // see place.repeated
	from         uint64
	warning      string
}

// checkOwner returns an error if the slot cannot be this connector's.
func (s *settings) checkOwner(now slot) error {
	switch {
	case now.there && now.plugin != "pgoutput":
		return fmt.Errorf("slot %s is there for the plugin %s; name another one with slot.name, or drop it: "+
			"SELECT pg_drop_replication_slot('%s')",
			s.Slot, now.plugin, s.Slot)
	case now.there && now.database != s.String("database.dbname"):
		return fmt.Errorf("slot %s belongs to the database %s; name another one with slot.name", s.Slot, now.database)
	}
	return nil
}

// decide says how a task begins: where it was, if it was anywhere, and the state of its slot.
// Changes that nobody can read any more are never passed over in silence.
func (s *settings) decide(known bool, at place, now slot) (plan, error) {
	mode := s.String("snapshot.mode")
	reads := mode != config.NoData && mode != config.Never
	switch {
	case known:
		return s.regain(mode, at, now)
	case !now.there || now.lost:
		return plan{drop: now.there, create: true, read: reads}, nil
	}
	return plan{read: reads, from: now.confirmed}, nil
}

// regain is for a task that was somewhere.
func (s *settings) regain(mode string, at place, now slot) (plan, error) {
	if err := s.checkUsable(now); err != nil {
		return plan{}, err
	}
	switch {
	case recordStart(now.confirmed) <= at.commit:
		again := mode == config.Always && at.tables == nil
		return plan{read: again, repeat: again, from: at.commit}, nil
	case s.rereads():
		const warning = "the slot is ahead of the connector, and changes are lost; the rows are read again"
		return plan{read: true, repeat: true, from: now.confirmed, warning: warning}, nil
	case s.String("offset.mismatch.strategy") == "trust_offset":
		return plan{}, gapf("slot %s is ahead, at %s, and the connector is at %s: the slot was moved, or dropped and created again",
			s.Slot, continuity.Format(now.confirmed), continuity.Format(at.commit))
	}
	return plan{from: now.confirmed, warning: "the slot is ahead of the connector; the changes between them are lost, as offset.mismatch.strategy allows"}, nil
}

// checkUsable returns a gap if the slot that the connector has read is gone or invalid.
func (s *settings) checkUsable(now slot) error {
	switch {
	case !now.there:
		return gapf("slot %s is gone: it was dropped, or the server was restored, upgraded or promoted without it "+
			"(slot.failover=true keeps it over a promotion, from PostgreSQL 17 on)", s.Slot)
	case now.lost:
		return gapf("the server has invalidated slot %s, because %s", s.Slot, now.cause())
	}
	return nil
}
