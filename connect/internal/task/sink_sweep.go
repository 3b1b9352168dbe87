package task

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/marks"
	"github.com/weirstream/weir/connect/internal/reread"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/internal/sinksweep"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/schema/marktopic"
)

// A sweep deletes the rows whose deletes a sink has never got. A mark says that each row of a table has a record in a range of its topic,
// so the rows without a record from the start of that range on are gone.
//
// The invariant is that a sweep is right whenever all partitions have been written up to that start: no older record can bring a row back,
// and the keys are read from the topic, up to the end of the range or the sink's position. So it needs no state but that it has ended,
// and a task that is killed begins it again. It is done as early as possible, since a stale row may hold the unique value of a new one.
//
// The rejected alternative is to note the keys while they are written. That would take a durable set in each kind of target.

// Sweeps is what a task needs from its worker for the sweeps of a [sinkstate.Copy]. Without DeleteRetention it does none.
type Sweeps struct {
	StaleRows       string      // the value of [sinkstate.StaleRowsKey]
	WorkerClient    *kgo.Client // reads the marks if the sink's user may not
	DeleteRetention func(ctx context.Context, topic string) (time.Duration, error)
	// ReportSwept gets the offset in the topic of the marks before which none is left to sweep, or -1 if the task does not follow them. It may be nil.
	ReportSwept func(offset int64)

	marks   marks.Reader
	denials int // how many of the two clients may not read the marks
}

// upkeepInterval is how often a task looks for marks, and for the requests of other tasks.
const upkeepInterval = 2 * time.Second

func (s *Sink) sweeps() bool {
	_, isCopy := s.sink.(sinkstate.Copy)
	return isCopy && s.State != nil && s.DeleteRetention != nil
}

func (s *Sink) logOf(topic string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[topic].String()
}

func (s *Sink) loadSweeps(ctx context.Context, topic string) (*sinksweep.State, error) {
	if st := s.order.sweeps[topic]; st != nil {
		return st, nil
	}
	st, err := sinksweep.Load(ctx, s.State, topic, s.logOf(topic))
	if err != nil {
		return nil, err
	}
	if st.Spared && s.StaleRows == "delete" {
		st.Repeat()
	}
	s.order.sweeps[topic] = st
	return st, nil
}

// storeTarget tells the sweeps of all connectors that a target has the rows of a topic, which the transforms route to another.
func (s *Sink) storeTarget(ctx context.Context, topic, routed, target string) error {
	sink, isCopy := s.sink.(sinkstate.Copy)
	if !isCopy || !s.sweeps() {
		return nil
	}
	return sinkstate.RecordStart(ctx, s.State, target, topic, func() bool { return target == "" || sink.MayHaveRows(ctx, routed) })
}

// checkResumed finds out whether the offset at which a partition resumes calls for a sweep.
func (s *Sink) checkResumed(ctx context.Context, tp plugin.Place, next int64) error {
	if !s.sweeps() || s.StaleRows == "keep" {
		return nil
	}
	st, err := s.loadSweeps(ctx, tp.Topic)
	if err != nil {
		return err
	}
	missed, err := s.mayMissTombstones(ctx, tp, next)
	wentBack := int(tp.Partition) < len(st.At) && next < st.At[tp.Partition]
	switch {
	case err != nil || !wentBack && !missed:
		return err
	case s.Number > 0: // task 0 finds the same
		return s.goAlone(ctx, 0)
	case wentBack:
		st.Repeat()
	}
	st.Missed = st.Missed || missed
	return st.Save(ctx, s.State, tp.Topic)
}

// mayMissTombstones reports whether compaction has removed unread records so old that tombstones may be among them, from a table's topic
// that holds every row. No sweep can go by another table's topic, so there it raises a condition.
func (s *Sink) mayMissTombstones(ctx context.Context, tp plugin.Place, next int64) (bool, error) {
	if next == 0 {
		return false, nil
	}
	if err := s.refreshMarks(ctx); err != nil {
		return false, err
	}
	o, _ := s.marks.Origin(tp.Topic)
	if o.Log != s.logOf(tp.Topic) || !s.OnlyCompacts(ctx, tp.Topic) {
		return false, nil
	}
	retention, err := s.DeleteRetention(ctx, tp.Topic)
	if err != nil {
		return false, err
	}
	if missed, err := s.reader().HasOldGap(ctx, tp, next, retention); !missed || err != nil {
		return false, err
	}
	if whole, err := s.reader().BeginsAtZero(ctx, tp.Topic); whole && o.First || err != nil {
		return err == nil, err
	}
	return false, s.reportTombstones(ctx, tp.Topic, retention)
}

// resends serves a [sinkstate.ResendUser].
func (s *Sink) resends(ctx context.Context, topic string) (bool, error) {
	err := s.refreshMarks(ctx)
	o, _ := s.marks.Origin(topic)
	return o.Resends && !o.Shared && o.Log == s.logOf(topic), err
}

// hasResent serves a [sinkstate.ResendUser]. It reads the marks only if the known ones say no.
func (s *Sink) hasResent(ctx context.Context, p plugin.Place, offset int64) (bool, error) {
	log := s.logOf(p.Topic)
	if s.marks.Replaces(log, p.Topic, p.Partition, offset) {
		return true, nil
	}
	err := s.refreshMarks(ctx)
	return s.marks.Replaces(log, p.Topic, p.Partition, offset), err
}

// refreshMarks goes on without the marks if nobody may read them, since ACLs from before them must not stop a sink.
func (s *Sink) refreshMarks(ctx context.Context) error {
	own, err := s.anchors.client()
	if err != nil {
		return err
	}
	for _, cl := range []*kgo.Client{own, s.WorkerClient}[s.denials:] {
		if err := s.marks.Refresh(ctx, cl); !marks.Denied(err) {
			return err
		} else if s.denials++; s.denials == 2 {
			s.Logger.Warn("the sink cannot learn that a source has sent a table again, and would keep its deleted rows", slog.Any("error", err))
		}
	}
	return nil
}

// upkeep does the sweeps that are due, and decides whether task 0 reads alone. It is called before each write.
func (s *Sink) upkeep(ctx context.Context) error {
	if s.order == nil || time.Since(s.upkeepAt) < upkeepInterval {
		return nil
	}
	defer func() { s.upkeepAt = time.Now() }()
	if err := s.refreshAlone(ctx); err != nil {
		return err
	}
	if !s.sweeps() || len(s.order.targets) == 0 {
		s.reportSwept()
		return s.endAlone(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, anchorCheckTimeout)
	defer cancel()
	if err := s.refreshMarks(limited); err != nil {
		if kafka.IsRetriable(err) || limited.Err() != nil {
			return nil
		}
		return err
	}
	waits := false
	for _, topic := range slices.Sorted(maps.Keys(s.order.targets)) {
		due, err := s.sweepTopic(ctx, topic)
		if waits = waits || due; err != nil {
			return err
		}
	}
	if s.reportSwept(); waits {
		return s.goAlone(ctx, 0)
	}
	return s.endAlone(ctx)
}

// reportSwept lets a program tell when a copy is current: the sink's offsets say nothing of the rows that a sweep is yet to delete.
func (s *Sink) reportSwept() {
	if s.ReportSwept == nil {
		return
	}
	swept := s.marks.Next()
	for topic, st := range s.order.sweeps {
		if pending := st.Pending(&s.marks, topic); len(pending) > 0 && len(s.ownedOf(topic)) > 0 {
			swept = min(swept, max(pending[0].Offset, 0))
		}
	}
	if !s.sweeps() || len(s.order.targets) == 0 || s.denials == 2 {
		swept = -1
	}
	if !s.isResuming() { // which postpones all sweeps
		s.ReportSwept(swept)
	}
}

// sweepTopic does the sweeps of a topic that are due. It reports whether one needs the partitions of other tasks.
func (s *Sink) sweepTopic(ctx context.Context, topic string) (waits bool, _ error) {
	owned := s.ownedOf(topic)
	if len(owned) == 0 || s.isResuming() {
		return false, nil
	}
	st, err := s.loadSweeps(ctx, topic)
	if err == nil && s.Number == 0 && st.Move(owned, s.nextOffset) {
		err = st.Save(ctx, s.State, topic)
	}
	if err != nil {
		return false, err
	}
	for _, m := range st.Pending(&s.marks, topic) {
		if !s.hasWritten(ctx, owned, m.Start) || st.TooEarly && !s.hasWritten(ctx, owned, m.End) {
			return false, nil
		}
		if !s.hasWholeTopic(ctx, &m, owned) {
			return true, nil
		}
		err := s.sweep(ctx, &m, owned, st)
		if st.TooEarly = errors.Is(err, sinkstate.ErrTooEarly); st.TooEarly {
			return false, nil
		} else if err != nil {
			return false, err
		}
		st.Finish(&m, owned, s.nextOffset)
		if err := st.Save(ctx, s.State, topic); err != nil {
			return false, err
		}
	}
	return false, nil
}

// hasWholeTopic reports whether no other task writes the topic of a mark.
func (s *Sink) hasWholeTopic(ctx context.Context, m *marktopic.Entry, owned []plugin.Place) bool {
	partitions, err := s.reader().Partitions(ctx, m.Topic)
	return s.Number == 0 && s.order.Alone && err == nil && max(partitions, len(m.End)) == len(owned)
}

// offsetOf returns the offset of a partition among those of its topic. One that was added later starts at 0.
func offsetOf(offsets []int64, tp plugin.Place) int64 {
	if int(tp.Partition) < len(offsets) {
		return offsets[tp.Partition]
	}
	return 0
}

func (s *Sink) nextOffset(tp plugin.Place) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.positions.Next(tp)
}

// ownedOf returns the task's partitions of a topic in their order.
func (s *Sink) ownedOf(topic string) (partitions []plugin.Place) {
	s.ownedMu.Lock()
	defer s.ownedMu.Unlock()
	for tp, owned := range s.owned {
		if owned && tp.Topic == topic {
			partitions = append(partitions, tp)
		}
	}
	slices.SortFunc(partitions, func(a, b plugin.Place) int { return int(a.Partition - b.Partition) })
	return partitions
}

// hasWritten reports whether the sink has got the records of some partitions up to the offsets of their topic.
func (s *Sink) hasWritten(ctx context.Context, partitions []plugin.Place, offsets []int64) bool {
	return !slices.ContainsFunc(partitions, func(tp plugin.Place) bool {
		return !s.reader().IsEmpty(ctx, tp, s.nextOffset(tp), offsetOf(offsets, tp))
	})
}

// sweep has the sink delete the rows that a mark shows to be gone.
func (s *Sink) sweep(ctx context.Context, m *marktopic.Entry, partitions []plugin.Place, st *sinksweep.State) error {
	_, deletions := s.tryDeletion(m.Topic)
	target, isCopy := s.sink.(sinkstate.Copy)
	if !isCopy || s.StaleRows == "keep" || len(deletions) == 0 {
		return nil
	}
	defer stall.Watch(ctx, "the deletion of the rows that the source no longer has")()
	sweep := &sinkstate.Sweep{Topic: m.Topic, Table: m.Table, Deletions: deletions, Forced: s.StaleRows == "delete"}
	if m.Scope != nil {
		sweep.Scope = &sourcestate.Scope{Fields: m.Scope.Fields, Values: m.Scope.Values}
	}
	err := s.describeSweep(ctx, sweep, m, partitions)
	var deleted int64
	if err == nil {
		deleted, err = target.Sweep(ctx, sweep)
	}
	if deleted > 0 {
		s.Logger.Info("deleted the rows that the source no longer has", slog.String("topic", m.Topic), slog.Int64("rows", deleted))
	}
	if errors.Is(err, reread.ErrExpired) {
		return s.reportUnswept(ctx, m.Topic, m.Offset != sinksweep.WholeTopic && m.Offset < st.Repeated)
	}
	return s.reportRowsLeft(m, sweep, st, err)
}

// reportRowsLeft takes the result of a sweep, and turns the errors that must not stop the task into conditions.
func (s *Sink) reportRowsLeft(m *marktopic.Entry, sweep *sinkstate.Sweep, st *sinksweep.State, err error) error {
	left := plugin.TaskCondition{Code: conditions.RowsLeft, Table: m.Topic}
	switch unknown, isUnknown := errors.AsType[*plugin.TaskError](err); {
	case err == nil && m.Scope == nil && s.Conditions != nil:
		s.Conditions.Clear(left)
		return nil
	case errors.Is(err, sinkstate.ErrRecordFailed):
		left.Text = "The source has sent the table of topic " + m.Topic + " again, but the sink keeps its other rows, because it has skipped records that failed."
	case !isUnknown || unknown.Code != sinkstate.StaleRowsUnknown:
		return err
	case m.Offset == sinksweep.WholeTopic: // perhaps no row is stale
		left.Code, left.Text = conditions.RecordsExpired, "Tombstones of topic "+m.Topic+
			" may have expired before the sink read them, and it cannot tell which rows of its target are from that topic."
	case sweep.Start == sinkstate.Upgraded:
		left.Text, left.Remedy = "The sink keeps rows that its source may lack: "+unknown.Cause.Error()+".", "To end this, "+unknown.Remedy+"."
		st.Spared = true
	default:
		return err
	}
	s.raise(left)
	return nil
}

// describeSweep gives a sweep its records, and the facts about its target.
func (s *Sink) describeSweep(ctx context.Context, sweep *sinkstate.Sweep, m *marktopic.Entry, partitions []plugin.Place) error {
	if err := sweep.Load(ctx, s.State, s.order.targets[m.Topic], m.Topic); err != nil {
		return err
	}
	sweep.Mixed, sweep.Passed = m.Shared, s.hasWritten(ctx, partitions, m.End)
	spans := make([]plugin.Span, len(partitions))
	for i, tp := range partitions {
		spans[i] = plugin.Span{Place: tp, From: offsetOf(m.Start, tp), Next: max(offsetOf(m.End, tp), s.nextOffset(tp))}
	}
	r, err := s.rereader(m.Topic, sweep.Failed(true))
	if err == nil {
		sweep.Records, sweep.Count, err = r.Spans(ctx, spans, s.OnlyCompacts(ctx, m.Topic))
	}
	if err == nil {
		r, err = s.rereader(m.Topic, nil)
	}
	if err == nil {
		sweep.Earlier, sweep.EarlierCount, err = r.Before(ctx, spans)
	}
	return err
}

// reportUnswept raises a condition for a mark whose records have expired, unless the sink may have begun after them.
func (s *Sink) reportUnswept(ctx context.Context, topic string, repeated bool) error {
	s.mu.Lock()
	state, err := s.loadTopic(ctx, topic)
	s.mu.Unlock()
	if err == nil && state.Whole && !repeated {
		s.raise(plugin.TaskCondition{Code: conditions.RecordsExpired, Table: topic, Text: "The source has sent the table of topic " + topic +
			" again, but those records were deleted before the sink could remove the other rows from its target."})
	}
	return err
}
