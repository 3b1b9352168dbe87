package app

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// BuildMark identifies the version of the program that has run a task last.
const BuildMark = "weir.build"

// identified is a program whose tasks note when their results so far may not be what it would compute. See [host.NoteInexact].
type identified struct {
	task.Program
	build      int64
	resetToEnd bool
	wasReset   bool // the record of that says where it has started
}

// identify tells the versions of a program apart: by the start of the executable, which has its build ID, by its arguments, and by what
// the topology declares. The environment does not count, since it names the host.
func identify(g *graph.Topology) int64 {
	var start [32 << 10]byte
	if path, err := os.Executable(); err == nil {
		if f, err := env.RealFS().OpenFile(path, os.O_RDONLY, 0); err == nil {
			_, _ = f.ReadAt(start[:], 0) // without it, only the rest counts
			_ = f.Close()
		}
	}
	id, x := fmt.Append(start[:], os.Args[min(1, len(os.Args)):]), g.Index()
	for _, name := range slices.Sorted(maps.Keys(x.Nodes)) {
		n := x.Nodes[name]
		if id = fmt.Append(id, n.Label(), n.Recall.Grid.String(), n.Recall.Lookback); n.Pattern == nil {
			id = fmt.Append(id, n.Topics)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(x.Stores)) {
		id = fmt.Append(id, x.Stores[name].RetentionMs, x.Stores[name].TTLMs)
	}
	return hashWaits(g)<<32 | int64(crc32.ChecksumIEEE(id))
}

// hashWaits returns a hash of the grace periods and other waits, in 31 bits.
func hashWaits(g *graph.Topology) int64 {
	var waits []int64
	for _, n := range g.Index().Nodes {
		if wait := max(n.Recall.Wait, cmp.Or(n.Lag, &graph.Lag{}).Wait); wait > 0 {
			waits = append(waits, wait)
		}
	}
	slices.Sort(waits)
	return int64(crc32.ChecksumIEEE(fmt.Append(nil, waits)) >> 1)
}

// HasSameWaits reports whether a topology has the grace periods of the version with a [BuildMark].
func HasSameWaits(g *graph.Topology, build int64) bool {
	return build != 0 && build>>32 == hashWaits(g)
}

// NewTask implements task.Program.
func (p identified) NewTask(sub int, h host.Task) (host.Operators, error) {
	if last, _ := h.Remembered(BuildMark); last != p.build {
		if h.StreamTime() >= 0 {
			host.NoteInexact(h, h.StreamTime())
		} else if last == 0 && h.HasCommitted() && !p.wasReset { // the offsets were set by hand
			host.NoteInexact(h, h.Now().UnixMilli())
		}
		h.Forget(BuildMark)
		h.Remember(BuildMark, p.build)
	}
	skips := func(n graph.Node) bool { return n.Kind == graph.Source && n.StartsAtEnd(p.resetToEnd) }
	if h.Resumed() || !h.HasCommitted() && slices.ContainsFunc(p.Graph().Subtopologies[sub].Nodes, skips) { // it may repeat or skip any record so far
		host.NoteInexact(h, h.Now().UnixMilli())
	}
	return p.Program.NewTask(sub, h)
}
