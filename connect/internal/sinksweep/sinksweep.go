// Package sinksweep remembers which marks of a topic a sink has swept by, and says which are left.
package sinksweep

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/internal/marks"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/marktopic"
)

// WholeTopic is the offset of the mark that stands for a topic that holds every row.
const WholeTopic = -1

// stateKey is followed by a topic, in a connector's state.
const stateKey = "sweeps of "

// State is what a connector remembers of the sweeps of a topic. Only task 0 changes it.
type State struct {
	Log string `json:"log"`
	// Next is the offset of the first mark that was not swept, and End the sum of the last one's end offsets. That tells a new mark if the
	// topic of the marks was re-created.
	Next int64 `json:"next"`
	End  int64 `json:"end"`
	// At has the sink's offsets at the last sweep. If it resumes before them, the stale rows may be back, and all marks count again.
	// Those below Repeated have been swept before. A target that is restored to At itself may be from before the sweep, so At rises by one
	// as soon as the sink has written a record, which Moved says.
	At       []int64 `json:"at,omitempty"`
	Moved    bool    `json:"moved,omitempty"`
	Spared   bool    `json:"spared,omitempty"` // a sweep has left rows that stale.rows=delete is to delete
	Repeated int64   `json:"repeated,omitempty"`
	Missed   bool    `json:"missed,omitempty"` // tombstones may have expired unread

	TooEarly bool `json:"-"` // the next mark must wait for its end
}

func (st *State) isDone(m *marktopic.Entry) bool { return m.Offset < st.Next && sum(m.End) <= st.End }

// Finish notes the sweep of a mark.
func (st *State) Finish(m *marktopic.Entry, partitions []plugin.Place, next func(plugin.Place) int64) {
	if m.Offset != WholeTopic {
		st.Next, st.End = m.Offset+1, max(st.End, sum(m.End))
	}
	st.Missed, st.Moved, st.At = false, false, make([]int64, len(partitions))
	for i, tp := range partitions {
		st.At[i] = next(tp)
	}
}

// Move reports whether it has found the first write since the last sweep.
func (st *State) Move(partitions []plugin.Place, next func(plugin.Place) int64) bool {
	i := slices.IndexFunc(partitions, func(tp plugin.Place) bool { return int(tp.Partition) < len(st.At) && next(tp) > st.At[tp.Partition] })
	if st.Moved || i < 0 {
		return false
	}
	st.At[partitions[i].Partition]++
	st.Moved = true
	return true
}

// Repeat makes all marks count again.
func (st *State) Repeat() {
	st.Repeated, st.Next, st.At, st.Spared = max(st.Repeated, st.Next), 0, nil, false
}

func sum(offsets []int64) (total int64) {
	for _, o := range offsets {
		total += o
	}
	return total
}

// Pending returns the finished marks that have not been swept, oldest first.
func (st *State) Pending(all *marks.Reader, topic string) (pending []marktopic.Entry) {
	if st.Missed {
		origin, _ := all.Origin(topic)
		pending = append(pending, marktopic.Entry{Mark: marktopic.Mark{Topic: topic, Shared: origin.Shared}, Offset: WholeTopic})
	}
	for _, m := range all.Marks(topic) {
		if !m.Open() && m.Log == st.Log && !st.isDone(&m) {
			pending = append(pending, m)
		}
	}
	return pending
}

// Load returns the state of a topic's current log.
func Load(ctx context.Context, s sinkstate.Store, topic, log string) (*State, error) {
	stored, err := s.Get(ctx, stateKey+topic)
	if err != nil {
		return nil, fmt.Errorf("read the sink's state: %w", err)
	}
	st := &State{}
	if json.Unmarshal([]byte(stored), st) != nil || st.Log != log {
		st = &State{Log: log}
	}
	return st, nil
}

// Save returns when the state is durable.
func (st *State) Save(ctx context.Context, s sinkstate.Store, topic string) error {
	encoded, _ := json.Marshal(st) //nolint:errchkjson // it has only plain fields
	if err := s.Set(ctx, stateKey+topic, string(encoded)); err != nil {
		return fmt.Errorf("store the sink's state: %w", err)
	}
	return nil
}
