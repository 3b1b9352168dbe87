package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
)

// gapError means that the server cannot send the changes that follow the connector's position.
type gapError struct {
	cause error
	stuck bool // the slot cannot advance past the gap either
}

func (e *gapError) Error() string { return e.cause.Error() }
func (e *gapError) Unwrap() error { return e.cause }

func gapf(format string, args ...any) error { return &gapError{cause: fmt.Errorf(format, args...)} }

// resnapshots reports whether the configuration allows a new snapshot after a gap.
func (s *settings) resnapshots() bool {
	mode := s.String("snapshot.mode")
	return mode == config.WhenNeeded || mode == config.External || mode == config.Always
}

// resetSteps lists the commands that restart a connector without an offset, with extra steps before it resumes.
func (s *settings) resetSteps(between ...string) string {
	name := s.String("name")
	steps := append([]string{"weir connect stop " + name, "weir connect offsets " + name + " --reset"}, between...)
	return strings.Join(append(steps, "weir connect resume "+name), "; ")
}

// handleGap starts over with a new slot after a gap if the configuration allows it, and otherwise adds the recovery options
// to the error. Other errors are returned unchanged.
func (s *source) handleGap(ctx context.Context, err error) error {
	var gap *gapError
	if !errors.As(err, &gap) {
		return err
	}
	if !s.resnapshots() {
		steps := []string{"set snapshot.mode=no_data"}
		if gap.stuck {
			steps = append(steps, "SELECT pg_drop_replication_slot('"+s.Slot+"')")
		}
		return &plugin.TaskError{
			Code: "changes_lost", Position: continuity.Format(s.at.commit), Repair: plugin.Configure,
			Cause: fmt.Errorf("%w. The connector may have missed changes", err),
			Remedy: "to make the topics equal to the tables as they are now, set snapshot.mode=when_needed. " +
				"To continue without those changes: " + s.resetSteps(steps...),
		}
	}
	if err := s.closeReaders(); err != nil {
		return err
	}
	state, err := s.findSlot(ctx, s.db)
	if err != nil {
		return err
	}
	s.reportGaps(func(*continuity.Layout) bool { return true }) // the layouts that hold them are discarded
	// The topics outlast the server's history, so a table that takes one of their names later must still be repaired.
	names := continuity.Layouts{Gone: s.layouts.Gone}
	for _, t := range s.layouts.Tables {
		names.Gone = append(names.Gone, t.Name)
	}
	s.membership, s.migrations, s.at.members, s.at.layouts = membership{removed: s.removed}, migrations{layouts: names}, "", ""
	return s.start(ctx, plan{drop: state.exists, create: true, snapshot: true, repeat: true, warning: gap.Error()})
}

// hasRecords returns a test for the tables that may have records at the present position.
func (s *source) hasRecords() func(table string) bool {
	at, repeated := s.at.tables, s.at.repeated
	return func(table string) bool {
		return at == nil || repeated || table <= at.table || !s.Snapshots.Includes(table)
	}
}

// loseChanges gives a gap to the tables whose changes were lost. A snapshot does not close it, because it sends no deletes.
func (s *source) loseChanges(lost func(table string) bool) {
	for _, t := range s.layouts.Tables {
		if lost(t.Name) && t.Name != s.Signals {
			s.at.queue.AddGap(s.Log, debezium.Gap{Table: t.Name, Cause: debezium.LostChanges, Kind: debezium.Lost})
		}
	}
	s.unsaved = true
	s.report()
}

// streamError explains why the stream has ended.
func (s *source) streamError(err error) error {
	const undefinedObject, dataException = "42704", "22"
	switch code := client.Code(err); {
	case code == undefinedObject:
		return &gapError{stuck: true, cause: fmt.Errorf("%w: publication %s did not exist when the next changes were made, "+
			"and the server does not send those", err, s.Publication)}
	case strings.HasPrefix(code, dataException):
		return &gapError{stuck: true, cause: fmt.Errorf("%w: the server cannot send a value in the next transaction; "+
			"fix it first if it is still in its table", err)}
	case code != "" && !slices.Contains([]string{"08", "40", "53", "57"}, code[:min(len(code), 2)]): // transient classes
		return fmt.Errorf("%w. If every restart fails with this error, the slot cannot advance past it: set snapshot.mode=when_needed, "+
			"and run: SELECT pg_drop_replication_slot('%s')", err, s.Slot)
	}
	return err
}

// openStream starts streaming from the slot at an LSN.
func (s *source) openStream(ctx context.Context, from uint64) (*walStream, error) {
	conn, err := s.replication(ctx)
	if err != nil {
		return nil, err
	}
	// PostgreSQL 18 reports a missing publication as a warning, which a role's settings could suppress.
	if err := conn.Exec(ctx, "SET client_min_messages = notice").Close(); err != nil {
		return nil, errors.Join(err, client.CloseReplication(ctx, conn))
	}
	stream, err := openWAL(ctx, conn, walOptions{
		Slot: s.Slot, Publication: s.Publication, From: from, Status: s.StatusInterval(), Messages: majorVersion(conn) >= 14,
	})
	if err != nil {
		return nil, errors.Join(s.Explain(err), client.CloseReplication(ctx, conn))
	}
	return stream, nil
}
