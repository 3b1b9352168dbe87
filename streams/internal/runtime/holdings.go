package runtime

import (
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// Holdings knows how far the state of each task in one state directory is: what
// its positions in the changelogs add up to, or assign.Latest where it runs. It
// may be used from any goroutine.
type Holdings struct {
	mu sync.Mutex
	at map[TaskID]int64
}

// NewHoldings returns holdings without any state.
func NewHoldings() *Holdings { return &Holdings{at: map[TaskID]int64{}} }

// Set notes how far the state of a task is; 0 is none.
func (h *Holdings) Set(id TaskID, at int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.at[id] = at
	if at <= 0 {
		delete(h.at, id)
	}
}

// State returns a copy of what is known.
func (h *Holdings) State() map[TaskID]int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.at)
}

// Note sets how far a task is from the positions of its database. Only those in the
// changelogs that it has now count.
func (h *Holdings) Note(id TaskID, positions task.Positions, setup *Setup) {
	at := int64(0)
	for _, tp := range setup.Layout.Changelogs(id) {
		at += positions[task.PositionKey(tp.Topic, setup.TopicIDs)]
	}
	h.Set(id, at)
}

// ParseTaskID reads what TaskID.String returns, and nothing else.
func ParseTaskID(text string) (id TaskID, ok bool) {
	sub, partition, _ := strings.Cut(text, "_")
	s, err1 := strconv.Atoi(sub)
	p, err2 := strconv.ParseInt(partition, 10, 32)
	id = TaskID{Subtopology: s, Partition: int32(p)}
	return id, err1 == nil && err2 == nil && id.String() == text
}
