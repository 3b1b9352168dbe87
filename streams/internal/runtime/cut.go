package runtime

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/job"
)

// Gap is a range of offsets in a source partition that a task has got no records for.
type Gap struct {
	TopicPartition
	From, To int64
}

// Cut is a gap at the start of a log: its records were deleted before the application read them. From is -1 if they were deleted
// before its first run, which matters only to a table.
type Cut struct {
	Gap
	Table bool // a table is built from the partition
}

// reportCuts calls OnCut for the partitions of an opening task that have lost records which it needs.
func (w *Worker) reportCuts(ctx context.Context, s *slot, b *bounds) error {
	logged := w.hasLogged(s, b)
	for _, tp := range s.tps {
		c, start := b.committed[tp], b.starts[tp]
		if w.o.OnCut == nil || start <= 0 || w.o.Setup.isRepartition(tp) {
			continue
		}
		cut := Cut{Gap: Gap{TopicPartition: tp, From: -1, To: start}}
		_, rereads := job.RereadFrom(b.plans[s.id], w.subtopology(s.id), tp.Topic)
		switch {
		case c.Offset >= 0 && c.Offset < start:
			cut.From = c.Offset
		case c.Offset < 0 && w.startsAtEnd(tp, s.id): // the user wants no earlier records
			continue
		case c.Offset < 0, rereads, !logged && !commit.HasMetadata(c.Metadata): // a first run, a fill, or a reset
		default:
			continue
		}
		if cut.Table = w.buildsTable(s.id, tp.Topic); cut.Table || cut.From >= 0 {
			if err := w.o.OnCut(ctx, cut); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasLogged reports whether one of a task's changelogs has ever had a record.
func (w *Worker) hasLogged(s *slot, b *bounds) bool {
	return slices.ContainsFunc(w.o.Setup.Layout.Changelogs(s.id), func(tp TopicPartition) bool { return b.ends[tp] > 0 })
}

// buildsTable reports whether the records of a source topic become the rows of a table without passing a store.
func (w *Worker) buildsTable(id TaskID, topic string) (builds bool) {
	source, _ := w.subtopology(id).Source(topic)
	x := w.o.Program.Graph().Index()
	x.Walk(source.Name, x.Downstream, func(n *graph.Node) bool {
		builds = builds || n.Role == graph.TableInput
		return len(n.Stores) == 0
	})
	return builds
}

// reportGap calls OnGap if a fetch has skipped offsets, as it does when retention overtakes a running task. A single offset is
// usually a transaction marker.
func (w *Worker) reportGap(s *slot, f *Fetched) {
	if w.o.OnGap == nil || len(f.Messages) == 0 {
		return
	}
	next, first := s.task.Input(f.TopicPartition).Next, f.Messages[0].Offset
	if next >= 0 && first > next+1 && !w.o.Setup.isRepartition(f.TopicPartition) {
		w.o.OnGap(Gap{TopicPartition: f.TopicPartition, From: next, To: first})
	}
}

// findCompaction tells a task if compaction has removed records of a table from the range of a fetch. It must precede their Enqueue.
// A fetch also leaves out aborted records, so only a second look can tell.
func (w *Worker) findCompaction(ctx context.Context, s *slot, f *Fetched) error {
	from := s.task.Input(f.TopicPartition).Next
	if w.o.FirstGap == nil || from < 0 || !f.Skips(from) || !s.task.WatchesGaps(f.TopicPartition, f.Next) {
		return nil
	}
	gap, err := w.o.FirstGap(ctx, f.TopicPartition, from, f.Next)
	if err != nil {
		return fmt.Errorf("look for gaps in %s-%d: %w", f.Topic, f.Partition, err)
	}
	if gap < f.Next {
		s.task.SetGap(f.TopicPartition, gap, max(f.Next, f.End))
	}
	return nil
}
