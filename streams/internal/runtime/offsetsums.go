package runtime

import (
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

// OffsetSums tracks how current each task's state is in one state directory: the sum of its changelog positions, or
// assign.Latest if the task is running. It is safe for concurrent use.
type OffsetSums struct {
	mu sync.Mutex
	at map[TaskID]int64
}

// NewOffsetSums returns an empty OffsetSums.
func NewOffsetSums() *OffsetSums { return &OffsetSums{at: map[TaskID]int64{}} }

// Set sets a task's offset sum. 0 means that it has no state.
func (s *OffsetSums) Set(id TaskID, at int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at[id] = at
	if at <= 0 {
		delete(s.at, id)
	}
}

// State returns a copy of all offset sums.
func (s *OffsetSums) State() map[TaskID]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.at)
}

// SetFromPositions sets a task's offset sum from its database's positions. Only positions in its current changelogs count.
func (s *OffsetSums) SetFromPositions(id TaskID, positions taskdb.Positions, setup *Setup) {
	at := int64(0)
	for _, tp := range setup.Layout.Changelogs(id) {
		at += positions[taskdb.PositionKey(tp.Topic, setup.TopicIDs)]
	}
	s.Set(id, at)
}

// ParseTaskID parses exactly the format that TaskID.String returns.
func ParseTaskID(text string) (id TaskID, ok bool) {
	sub, partition, _ := strings.Cut(text, "_")
	s, err1 := strconv.Atoi(sub)
	p, err2 := strconv.ParseInt(partition, 10, 32)
	id = TaskID{Subtopology: s, Partition: int32(p)}
	return id, err1 == nil && err2 == nil && id.String() == text
}
