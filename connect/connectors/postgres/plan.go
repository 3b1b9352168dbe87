package postgres

import (
	"fmt"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// plan is what a task does before it starts streaming.
type plan struct {
	drop, create bool // drop or create the slot
	temporary    bool // a slot is needed only for the snapshot
	snapshot     bool // take a snapshot, starting from the first table
	repeat       bool // see position.repeated
	from         uint64
	warning      string // why changes are lost, or ""
}

// checkOwner returns an error if the slot cannot be this connector's.
func (s *settings) checkOwner(state slot) error {
	switch {
	case state.exists && state.plugin != "pgoutput":
		return fmt.Errorf("slot %s uses the plugin %s; set another slot.name, or drop it: "+
			"SELECT pg_drop_replication_slot('%s')",
			s.Slot, state.plugin, s.Slot)
	case state.exists && state.database != s.String("database.dbname"):
		return fmt.Errorf("slot %s belongs to the database %s; set another slot.name", s.Slot, state.database)
	}
	return nil
}

// takesSnapshots reports whether snapshot.mode reads existing rows.
func (s *settings) takesSnapshots() bool {
	mode := s.String("snapshot.mode")
	return mode != config.NoData && mode != config.Never
}

// decide returns the startup plan for a stored position, if one is known, and the state of the slot. Lost changes are
// never skipped silently.
func (s *settings) decide(known bool, at position, state slot) (plan, error) {
	mode := s.String("snapshot.mode")
	reads := s.takesSnapshots() && mode != config.External
	switch {
	case known:
		return s.resumePlan(mode, at, state)
	case !state.exists || state.invalidated:
		return plan{drop: state.exists, create: true, snapshot: reads}, nil
	}
	return plan{snapshot: reads, from: state.confirmed}, nil
}

// resumePlan returns the plan for a task that has a stored position.
func (s *settings) resumePlan(mode string, at position, state slot) (plan, error) {
	if err := s.checkUsable(state); err != nil {
		return plan{}, err
	}
	switch {
	case recordStart(state.confirmed) <= at.commit:
		repeat := mode == config.Always && at.tables == nil
		return plan{snapshot: repeat, repeat: repeat, from: at.commit}, nil
	case s.resnapshots():
		const warning = "the slot is ahead of the connector, and changes are lost"
		return plan{snapshot: true, repeat: true, from: state.confirmed, warning: warning}, nil
	case s.String("offset.mismatch.strategy") == "trust_offset":
		return plan{}, gapf("slot %s is ahead, at %s, and the connector is at %s: the slot was moved, or dropped and created again",
			s.Slot, continuity.Format(state.confirmed), continuity.Format(at.commit))
	}
	const warning = "the slot is ahead of the connector; the changes between them are lost, as offset.mismatch.strategy allows"
	return plan{from: state.confirmed, warning: warning}, nil
}

// checkUsable returns a gapError if the connector's slot no longer exists or was invalidated.
func (s *settings) checkUsable(state slot) error {
	switch {
	case !state.exists:
		return gapf("slot %s is gone: it was dropped, or the server was restored, upgraded or promoted without it "+
			"(slot.failover=true preserves it across a promotion on PostgreSQL 17 and later)", s.Slot)
	case state.invalidated:
		return gapf("the server has invalidated slot %s, because %s", s.Slot, state.cause())
	}
	return nil
}
