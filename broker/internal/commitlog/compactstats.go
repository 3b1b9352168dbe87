package commitlog

import (
	"sync"
	"time"
)

// CleanerStats are the compaction statistics of a directory. Times are in milliseconds.
type CleanerStats struct {
	LastRun          int64   // when the logs were last checked; 0 for never
	MaxDirtyRatio    float64 // the largest dirty ratio at that check
	RecopyRatio      float64 // bytes written divided by bytes read, in the last compaction
	MapUsed          float64 // fraction of the offset map that the last compaction filled
	DurationMs       int64   // duration of the last compaction
	Delay            int64   // how far the last compaction was past max.compaction.lag.ms
	Uncleanable      int     // logs that cannot be compacted
	UncleanableBytes int64
}

// compactionRecorder collects the statistics of a directory. It is safe for concurrent use.
type compactionRecorder struct {
	mu    sync.Mutex
	stats CleanerStats
}

// Stats returns the current statistics, without the fields for uncleanable logs.
func (r *compactionRecorder) Stats() CleanerStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}

// RecordCheck records that the logs were checked, and their largest dirty ratio.
func (r *compactionRecorder) RecordCheck(now int64, dirtiest float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.LastRun, r.stats.MaxDirtyRatio = now, dirtiest
}

// RecordRound records the results of a round.
func (r *compactionRecorder) RecordRound(j *compactionJob, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.RecopyRatio = float64(j.written) / float64(max(1, j.read))
	r.stats.MapUsed = j.Offsets.Used()
	r.stats.DurationMs, r.stats.Delay = took.Milliseconds(), j.Plan.Overdue
}
