// Package continuity decides whether a server's WAL continues what a connector has read: whether it is the same system,
// whether its timeline history contains the position, and whether its publication still has the same tables.
package continuity

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Identity identifies the WAL that a position belongs to. It is zero for a position written by Debezium, a user or an
// earlier version.
type Identity struct {
	System   string // the system identifier; as a number it is too large for JSON
	Timeline uint32
	Database uint32 // OID
}

// Fork is the end of a timeline in the history of a server.
type Fork struct {
	Timeline uint32
	LSN      uint64
}

// Server is what a server reports about its WAL.
type Server struct {
	Identity
	End     uint64 // the flush LSN
	Standby bool
	History []Fork // oldest first
}

// ErrBehind means that a standby has not yet received the WAL up to a position.
var ErrBehind = errors.New("the standby is behind the connector")

// Format writes an LSN as the server does.
func Format(lsn uint64) string { return fmt.Sprintf("%X/%X", lsn>>32, uint32(lsn)) }

// ParseHistory reads a timeline history file.
func ParseHistory(text string) ([]Fork, error) {
	var history []Fork
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		var timeline, high, low uint32
		if _, err := fmt.Sscanf(line, "%d %X/%X", &timeline, &high, &low); err != nil {
			return nil, fmt.Errorf("timeline history: line %s: %w", strconv.Quote(line), err)
		}
		history = append(history, Fork{Timeline: timeline, LSN: uint64(high)<<32 | uint64(low)})
	}
	return history, nil
}

// At returns the identity of a position in the server's WAL.
func (s *Server) At(lsn uint64) Identity {
	id := s.Identity
	for _, fork := range s.History {
		if lsn <= fork.LSN {
			id.Timeline = fork.Timeline
			break
		}
	}
	return id
}

// Locate returns a position's LSN in the server's WAL, or an error that explains how the WAL has diverged.
//
// The result is lsn itself, except after a failover that lost only WAL without captured changes. Then it is the start
// of the new timeline.
func (s *Server) Locate(id Identity, lsn uint64, last Mark) (uint64, error) {
	end := max(lsn, last.End())
	switch {
	case id.System == "":
	case id.System != s.System:
		return 0, fmt.Errorf("the position is from the system %s, and the server is the system %s: it is another server, "+
			"or was loaded from a dump or upgraded with pg_upgrade", id.System, s.System)
	case id.Database != 0 && id.Database != s.Database:
		return 0, fmt.Errorf("the position is from the database with OID %d, and this one has OID %d: it is another database, "+
			"or was dropped and created again", id.Database, s.Database)
	case s.Standby && id.Timeline > s.Timeline: // after a restart it replays from its last restartpoint
		return 0, fmt.Errorf("%w: it is on timeline %d, and the position is on timeline %d", ErrBehind, s.Timeline, id.Timeline)
	case id.Timeline != 0 && id.Timeline != s.Timeline:
		return s.inHistory(id.Timeline, lsn, last)
	}
	switch {
	case end <= s.End:
		return lsn, nil
	case s.Standby:
		return 0, fmt.Errorf("%w: its WAL ends at %s, and the position is %s", ErrBehind, Format(s.End), Format(end))
	}
	return 0, fmt.Errorf("the position %s lies beyond the end of the server's WAL, %s: the server was restored from a backup, "+
		"or is another one", Format(end), Format(s.End))
}

func (s *Server) inHistory(timeline uint32, lsn uint64, last Mark) (uint64, error) {
	for _, fork := range s.History {
		switch {
		case fork.Timeline != timeline:
			continue
		case max(lsn, last.End()) <= fork.LSN:
			return lsn, nil
		case last.LSN != 0 && last.End() <= fork.LSN:
			return fork.LSN, nil
		}
		return 0, fmt.Errorf("the server left timeline %d at %s, and the connector has read it up to %s: the server was recovered to an "+
			"earlier time, or was promoted before it had all changes", timeline, Format(fork.LSN), Format(max(lsn, last.End())))
	}
	return 0, fmt.Errorf("the position is on timeline %d, which is not in the history of the server's timeline %d: "+
		"the server was restored from a backup, or is a former primary", timeline, s.Timeline)
}
