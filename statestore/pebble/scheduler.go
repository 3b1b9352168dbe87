package pebble

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler starts the compactions of one database, up to the number that it allows. Pebble's own does the same, but also polls
// ten times a second, which is most of the CPU time of an idle application with many tasks.
type scheduler struct {
	db      pebble.DBForCompaction
	running atomic.Int64

	mu     sync.Mutex // held while granting; never taken with the database's mutex held
	closed bool
}

// Register implements pebble.CompactionScheduler.
func (s *scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister implements pebble.CompactionScheduler.
func (s *scheduler) Unregister() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

func (s *scheduler) hasRoom() bool {
	return s.running.Load() < int64(s.db.GetAllowedWithoutPermission())
}

// TrySchedule implements pebble.CompactionScheduler. A compaction is refused only while another runs, whose end grants it.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !s.hasRoom() {
		return false, nil
	}
	s.running.Add(1)
	return true, s
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. Pebble calls it after a flush, with its mutex held.
func (s *scheduler) UpdateGetAllowedWithoutPermission() { go s.grant() }

// Done implements pebble.CompactionGrantHandle.
func (s *scheduler) Done() {
	s.running.Add(-1)
	s.grant()
}

func (s *scheduler) grant() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.closed && s.hasRoom() {
		if waiting, _ := s.db.GetWaitingCompaction(); !waiting || !s.db.Schedule(s) {
			return
		}
		s.running.Add(1)
	}
}

// Started implements pebble.CompactionGrantHandle.
func (*scheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (*scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (*scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
