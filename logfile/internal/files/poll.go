package files

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/weirstream/weir/logfile/internal/lines"
)

// Status has the fields of logfile.Status.
type Status struct {
	Valid, Invalid int64
	CaughtUp       bool
	Gaps, Problems []string
}

// Follow continues at the positions that [Follower.Poll] has returned last for each key. It ignores other keys.
func Follow(patterns []string, format lines.Format, saved map[string][]byte, backfill func(io.Reader) bool, say func(string)) (*Follower, error) {
	positions := map[int]position{}
	for key, value := range saved {
		if id, err := strconv.Atoi(key); err == nil {
			var p position
			if err := json.Unmarshal(value, &p); err != nil {
				return nil, fmt.Errorf("position %s: %w", key, err)
			}
			positions[id] = p
		}
	}
	t := newFollower(patterns, format, positions, say)
	t.backfill = backfill
	return t, nil
}

// Poll returns at most limit new records, and the changed positions by key. If the caller cannot save both, it must close the follower.
func (t *Follower) Poll(now time.Time, limit int) ([]lines.Record, map[string][]byte, error) {
	records, positions := t.poll(now, limit)
	t.sync(positions)
	encoded := map[string][]byte{}
	for _, p := range positions {
		value, err := json.Marshal(p)
		if err != nil {
			return nil, nil, err
		}
		encoded[strconv.Itoa(p.ID)] = value
	}
	return records, encoded, nil
}
