package trial

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/cut"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/app"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/upstream"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/trial/internal/production"
)

// state is what the app has committed and saved at a point.
type state struct {
	*production.Point
	offsets  logcopy.Offsets
	metadata map[logcopy.TopicPartition]commit.Metadata
	snapshot topology.Snapshot
	rules    saved.Rules
	writer   *commit.App // nil if the commits do not describe the app

	reset     *recompute.Record // the last one, or nil
	isRunning bool              // an instance has not stopped, or has crashed
}

func readState(ctx context.Context, p *production.Point, app string) (*state, error) {
	values, err := p.Latest(ctx, app+topology.TopicSuffix)
	if err != nil {
		return nil, err
	}
	records := saved.Records(values)
	s := &state{Point: p, offsets: p.Groups[app], metadata: map[logcopy.TopicPartition]commit.Metadata{}}
	if len(s.offsets) == 0 {
		if s.offsets, err = savedOffsets(records, p); err != nil {
			return nil, err
		}
	}
	if len(s.offsets) == 0 {
		return nil, fmt.Errorf("%s has no offsets of the group %s, so there is nothing to compare with; check the application ID, and that this "+
			"user may describe the group and its topics", p.Name, app)
	}
	if s.snapshot, err = records.Snapshot(); err != nil {
		return nil, err
	}
	var texts []string
	for tp, o := range s.offsets {
		s.metadata[tp], texts = commit.Decode(o.Metadata), append(texts, o.Metadata)
	}
	if attached, ok := topology.Attached(texts...); ok && attached.Revision > s.snapshot.Revision {
		s.snapshot = attached
	}
	s.rules, s.writer, s.isRunning = saved.RulesIn(records, texts), writerOf(s.offsets), len(records.Keys(saved.RunningPrefix)) > 0
	records.Get(recompute.RecordKey, &s.reset)
	return s, nil
}

// savedOffsets returns the copy that a stopped app has made, since its offsets expire.
func savedOffsets(records saved.Records, p *production.Point) (logcopy.Offsets, error) {
	var position saved.Position
	offsets := logcopy.Offsets{}
	records.Get(saved.PositionKey, &position)
	for name, t := range position.Topics {
		now := p.Topics[name]
		if now == nil || len(t.Offsets) == 0 {
			continue
		}
		if fmt.Sprintf("%x", now.FirstTopicID()) != t.ID {
			return nil, fmt.Errorf("%s was created again after production has stopped, so the input of its results is gone", name)
		}
		for index, o := range t.Offsets {
			offsets[logcopy.TopicPartition{Topic: name, Index: index}] = logcopy.Committed(o)
		}
	}
	return offsets, nil
}

// writerOf returns the newest description of an app in its offsets, or nil.
func writerOf(offsets logcopy.Offsets) (newest *commit.App) {
	for _, o := range offsets {
		if w := commit.Decode(o.Metadata).Writer; w != nil && (newest == nil || w.Started > newest.Started) {
			newest = w.App
		}
	}
	return newest
}

// writes reports whether production writes a topic. If its commits do not tell, it is taken to write those that the new version does.
func (s *state) writes(topic string, isSink bool) bool {
	if s.writer == nil {
		return isSink && s.Topics[topic] != nil
	}
	return s.Topics[topic] != nil && s.writer.Bit(topic) != 0
}

// lacks returns the topics of production's state that are not in the point. The app saves its rules before anything else.
func (s *state) lacks(app string) (topics []string) {
	if name := app + topology.TopicSuffix; s.writer != nil && s.rules == 0 && s.Topics[name] == nil {
		topics = append(topics, name)
	}
	for _, e := range s.snapshot.Entries {
		if !e.Removed && s.Topics[e.Topic(app)] == nil {
			topics = append(topics, e.Topic(app))
		}
	}
	return topics
}

// hasLost reports whether records were deleted from the start of a topic.
func (s *state) hasLost(topic string) bool {
	t := s.Topics[topic]
	return t.Configs["cleanup.policy"] != "compact" && slices.ContainsFunc(t.Bounds, func(b cut.Bounds) bool { return b.Start > 0 })
}

// reads reports whether production has an offset in a topic.
func (s *state) reads(topic string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(s.offsets)), func(tp logcopy.TopicPartition) bool { return tp.Topic == topic })
}

// position returns the offset from which production would read a partition.
func (s *state) position(topic string, index int32) int64 {
	b := s.Topics[topic].Bounds[index]
	return min(max(s.offsets[logcopy.TopicPartition{Topic: topic, Index: index}].Offset, b.Start), b.End)
}

// positions returns the positions in a topic, by partition.
func (s *state) positions(topic string) map[int32]int64 {
	positions := map[int32]int64{}
	for tp, o := range s.offsets {
		if tp.Topic == topic {
			positions[tp.Index] = o.Offset
		}
	}
	return positions
}

// times returns the highest event times that production has processed in a topic, by partition.
func (s *state) times(topic string) map[int32]int64 {
	times := map[int32]int64{}
	for tp, m := range s.metadata {
		if tp.Topic == topic && m.Time >= 0 {
			times[tp.Index] = m.Time
		}
	}
	return times
}

// inexactSince returns the highest [host.InexactMark] that is new since an earlier state, which may be nil. Releases that do not
// identify their version note nothing, and their results depend on the order of arrival, so all that they have read counts.
func (s *state) inexactSince(earlier *state) (until int64) {
	earlier = cmp.Or(earlier, &state{})
	known := map[int64]bool{}
	for _, m := range earlier.metadata {
		known[m.Marks[host.InexactMark]] = true
	}
	for tp, m := range s.metadata {
		if mark := m.Marks[host.InexactMark]; !known[mark] {
			until = max(until, mark)
		}
		if m.Marks[app.BuildMark] == 0 && m.Time >= 0 && s.offsets[tp].Offset != earlier.offsets[tp].Offset {
			until = max(until, m.Time)
		}
	}
	return until
}

// reached returns the highest event time that production has processed.
func (s *state) reached() (at int64) {
	for _, m := range s.metadata {
		at = max(at, m.Time)
	}
	return at
}

// follows reports whether production's time waits for another app that writes a topic, and whether it depends on the topic at all.
func (s *state) follows(topic string) (isFed, isTimed bool) {
	for tp, m := range s.metadata {
		if tp.Topic == topic && m.Progress != nil {
			isFed, isTimed = isFed || m.Progress.Fed, true
		}
	}
	return isFed, isTimed
}

// leadsTo reports whether production has come from s to a later state by nothing but input that is still there.
func (s *state) leadsTo(end *state, sources []string) bool {
	for tp, o := range s.offsets {
		if slices.Contains(sources, tp.Topic) && s.Topics[tp.Topic] != nil {
			if bounds := end.Topics[tp.Topic].Bounds; len(bounds) != len(s.Topics[tp.Topic].Bounds) || o.Offset < bounds[tp.Index].Start {
				return false
			}
		}
	}
	return end.inexactSince(s) == 0 && reflect.DeepEqual(s.reset, end.reset)
}

// stop returns the offset up to which production has read a partition. A task that sorts has processed some records after its offset.
func (s *state) stop(topic string, index int32) int64 {
	end := s.Topics[topic].Bounds[index].End
	if !s.reads(topic) {
		return end
	}
	return min(end, max(s.position(topic, index), s.metadata[logcopy.TopicPartition{Topic: topic, Index: index}].Cursor.Limit()))
}

// hasEnded reports whether production's last run was bounded, and has closed all windows.
func (s *state) hasEnded() bool {
	return s.hasCommit(func(m commit.Metadata) bool { return m.Progress != nil && m.Progress.Ended })
}

func (s *state) hasCommit(match func(commit.Metadata) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.metadata)), match)
}

// isSettled reports whether production has written all results of the input that it has consumed.
func (s *state) isSettled(plan *watermark.Plan, isRepartition func(topic string) bool) bool {
	commits, hasTime, isBehind := map[runtime.TopicPartition]watermark.Commit{}, false, false
	for tp, m := range s.metadata {
		commits[runtime.TopicPartition{Topic: tp.Topic, Partition: tp.Index}] = watermark.Commit{Offset: s.offsets[tp].Offset, Progress: m.Progress}
		hasTime = hasTime || m.Progress != nil
	}
	for name, t := range s.Topics {
		for i, b := range t.Bounds {
			if s.position(name, int32(i)) < b.End && isRepartition(name) {
				return false
			}
			isBehind = isBehind || s.position(name, int32(i)) < b.End && s.reads(name)
		}
	}
	return !hasTime || !isBehind && watermark.NewTracker(plan, watermark.Options{}).Settled(commits, nil)
}

// writers shows an app the groups of a point. Whether another app has written a topic decides how its time advances.
type writers struct{ *production.Point }

var _ upstream.Cluster = writers{}

// Groups implements upstream.Cluster.
func (w writers) Groups(context.Context) ([]string, error) {
	return slices.Sorted(maps.Keys(w.Point.Groups)), nil
}

// GroupOffsets implements upstream.Cluster.
func (w writers) GroupOffsets(_ context.Context, groups []string) (map[string]upstream.Offsets, error) {
	all := map[string]upstream.Offsets{}
	for _, g := range groups {
		all[g] = upstream.Offsets{}
		for at, o := range w.Point.Groups[g] {
			tp := runtime.TopicPartition{Topic: at.Topic, Partition: at.Index}
			all[g][tp] = runtime.Offset{TopicPartition: tp, Offset: o.Offset, Metadata: o.Metadata}
		}
	}
	return all, nil
}

// Starting implements upstream.Cluster.
func (writers) Starting(context.Context, []string) ([]string, error) { return nil, nil }

// Apps implements upstream.Cluster.
func (writers) Apps(context.Context) ([]string, error) { return nil, nil }

// SavedOffsets implements upstream.Cluster.
func (writers) SavedOffsets(context.Context, string) (upstream.Offsets, error) {
	return upstream.Offsets{}, nil
}

// Lifetime implements upstream.Cluster.
func (writers) Lifetime(context.Context, string) (began, stopped time.Time, _ error) {
	return began, stopped, nil
}

// TopicEnds implements upstream.Cluster.
func (writers) TopicEnds(context.Context, []string) (map[runtime.TopicPartition]int64, error) {
	return map[runtime.TopicPartition]int64{}, nil
}
