package reset

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
)

// A reset erases what the application has done, so it first saves what a recomputation needs of that. A second reset, before the application
// has run again, takes it from the record of the first.

// earlier returns the records of earlier resets, the newest last.
func (e *evidence) earlier() (records []recompute.Record) {
	for _, key := range []string{recompute.RecordKey, recompute.NextKey} {
		if r := (recompute.Record{}); e.records.Get(key, &r) {
			records = append(records, r)
		}
	}
	return records
}

// last returns the record of the last reset, or a zero one.
func (e *evidence) last() (r recompute.Record) {
	if earlier := e.earlier(); len(earlier) > 0 {
		r = earlier[len(earlier)-1]
	}
	return r
}

// isRepeated reports whether the application has not come any further since the last reset.
func (e *evidence) isRepeated() bool {
	hasRun, isInterrupted := false, false
	e.lastOffsets().Each(func(o kadm.Offset) {
		at, ok := saved.EventTime(o.Metadata)
		hasRun, isInterrupted = hasRun || ok && at >= 0, isInterrupted || o.Metadata == saved.Resetting
	})
	return len(e.earlier()) > 0 && (!hasRun || isInterrupted)
}

// lastOffsets returns the group's offsets, or their saved copy if they have expired.
func (e *evidence) lastOffsets() kadm.Offsets {
	offsets := e.offsets.Offsets()
	if len(e.offsets) > 0 {
		return offsets
	}
	for topic, t := range e.records.LastPosition().Topics {
		for partition, o := range t.Offsets {
			offsets.Add(kadm.Offset{Topic: topic, Partition: partition, At: o.Offset, Metadata: o.Metadata})
		}
	}
	return offsets
}

// readProgress sets [recompute.Record.Unread], Held, Recurred and Restamps, and returns [recompute.Input.Times] and Read by topic.
func (r *planner) readProgress(ctx context.Context, inputs []string) (map[string]recompute.Topic, error) {
	offsets, last := r.lastOffsets(), r.last()
	progress := map[string]recompute.Topic{}
	note := func(topic string, partition int32, at, read int64) {
		if _, ok := progress[topic]; !ok {
			progress[topic] = recompute.Topic{Times: map[int32]int64{}, Read: map[int32]int64{}}
		}
		progress[topic].Times[partition], progress[topic].Read[partition] = min(at, time.Now().UnixMilli()), read
	}
	for topic, in := range last.Inputs { // for the partitions that have had no record since
		for partition, at := range in.Times {
			note(topic, partition, at, in.Read[partition])
		}
	}
	if r.next.Recurred = last.Recurred; r.isRepeated() {
		r.next.Unread, r.next.Held, r.next.Restamps, r.next.Redo = last.Unread, last.Held, last.Restamps, last.Redo
		return progress, nil
	}
	offsets.Each(func(o kadm.Offset) {
		c, ok := saved.ParseCommit(o.Metadata)
		if r.next.Restamps = r.next.Restamps || c.Restamps; ok && c.Time >= 0 {
			note(o.Topic, o.Partition, c.Time, o.At)
		}
		if r.next.Recurred = max(r.next.Recurred, c.Recurred); c.Held > 0 && c.Held < cmp.Or(r.next.Held, recompute.Never) {
			r.next.Held = c.Held
		}
	})
	return progress, r.findUnread(ctx, inputs, offsets)
}

// findUnread sets [recompute.Record.Unread]. In an input, no record counts as earlier than one before it. A repartition topic has those of
// several inputs in any order.
func (r *planner) findUnread(ctx context.Context, inputs []string, offsets kadm.Offsets) error {
	r.next.Unread = recompute.Never
	for _, topic := range r.topics.Names() {
		isInternal := r.deletes(topic) && (offsets[topic] != nil || strings.HasSuffix(topic, "-repartition"))
		if !isInternal && (!slices.Contains(inputs, topic) || r.flow.Sources()[topic]) {
			continue
		}
		err := r.scan(ctx, topic, offsets[topic], func(record *kgo.Record) bool {
			at := record.Timestamp.UnixMilli()
			if !isInternal && r.flow.Extracts(topic) { // only the application knows its time
				at, _ = saved.EventTime(offsets[topic][record.Partition].Metadata)
			}
			r.next.Unread = min(r.next.Unread, max(0, at))
			return isInternal
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// continueLast adds the losses that the last reset has found. If its recomputation has not caught up and nothing more is lost, this one repeats it.
// The application's own progress would not do: the results that it has left alone would look like ones that are still to come.
func (r *planner) continueLast() {
	last := r.last()
	if last.Inputs == nil || last.Skips || r.next.Skips {
		return
	}
	for topic, in := range r.next.Inputs {
		if was, ok := last.Inputs[topic]; ok && in.Starts != nil {
			in.Inherit(was)
			r.next.Inputs[topic] = in
		}
	}
	if last.Done || r.snapshot.Revision == 0 {
		return
	}
	r.next.Redo = new(last.From())
	if maps.EqualFunc(last.Inputs, r.next.Inputs, func(was, is recompute.Input) bool { return was.Loss == is.Loss }) {
		r.next.Inputs, r.next.Unread, r.next.Held, r.next.Restamps = last.Inputs, last.Unread, last.Held, last.Restamps || r.next.Restamps
	}
}

// addGone adds the topics that a pattern has read, and that have been deleted. A topic that a source names is the user's to replace.
func (r *planner) addGone() {
	if r.o.StartOver || !slices.ContainsFunc(r.flow, func(n recompute.Node) bool { return n.Pattern }) {
		return
	}
	var consumed saved.Consumed
	r.records.Get(saved.ConsumedKey, &consumed)
	until, named := map[string]int64{}, r.flow.Sources()
	for topic := range consumed.Inputs {
		until[topic] = time.Now().UnixMilli()
	}
	maps.Copy(until, consumed.Gone)
	for topic, t := range r.records.LastPosition().Topics {
		if latest := latestTime(t); latest > 0 {
			until[topic] = latest + 1
		}
	}
	for topic, in := range r.last().Inputs {
		if in.Starts == nil {
			until[topic] = in.Expired
		}
	}
	for topic, at := range until {
		if _, isNamed := named[topic]; !isNamed && !r.topics.Has(topic) && !topology.LooksInternal(r.Application, topic) {
			r.next.Inputs[topic] = recompute.Input{Loss: recompute.Loss{Expired: at}}
		}
	}
}

func latestTime(t saved.TopicPosition) (latest int64) {
	for _, o := range t.Offsets {
		at, _ := saved.EventTime(o.Metadata)
		latest = max(latest, at)
	}
	return latest
}

// scan passes on the committed records of each partition from some offsets on, until visit returns false. The topic need not exist.
func (r *planner) scan(ctx context.Context, topic string, from map[int32]kadm.Offset, visit func(*kgo.Record) bool) error {
	if !r.topics.Has(topic) {
		return nil
	}
	ends, err := kafka.Check(r.admin.ListCommittedOffsets(ctx, topic))
	for partition, end := range ends[topic] {
		if err == nil {
			s := kafka.Scanner{Client: r.app.Client, Topic: topic, Partition: partition, Committed: true}
			err = s.Scan(ctx, max(0, from[partition].At), end.Offset, visit)
		}
	}
	if err != nil {
		return fmt.Errorf("read topic %s: %w", topic, err)
	}
	return nil
}

// addOutputs sets [recompute.Record.Outputs] and the producers.
func (r *planner) addOutputs(ctx context.Context, plan *recompute.Plan) error {
	r.next.Outputs, r.next.OutputEnds = map[string]recompute.Written{}, map[string]map[int32]int64{}
	all := r.next.AtBest()
	all.To = 0
	possible, streams := recompute.NewPlan(r.flow, all), map[string]bool{} // a topic is a table only if it gets nothing else
	for _, result := range plan.Results {
		if r.topics.Has(result.Topic) {
			streams[result.Topic] = streams[result.Topic] || !result.IsTable
		}
	}
	for topic, isStream := range streams {
		ends, err := kafka.Check(r.admin.ListEndOffsets(ctx, topic))
		if err != nil {
			return fmt.Errorf("list the end offsets of topic %s: %w", topic, err)
		}
		written := recompute.Written{Ends: map[int32]int64{}, RowsFrom: possible.RowsFrom(topic)}
		ends.Each(func(o kadm.ListedOffset) { written.Ends[o.Partition] = o.Offset })
		switch r.next.OutputEnds[topic] = written.Ends; {
		case slices.Max(slices.Collect(maps.Values(written.Ends))) == 0:
		case isStream:
			r.next.Outputs[topic] = recompute.Written{}
		default:
			r.next.Outputs[topic] = written
		}
	}
	if len(r.next.Tables()) == 0 {
		return nil
	}
	return r.addProducers(ctx)
}

// addProducers collects the ids that the application has saved, and those with which it has written its state.
func (r *planner) addProducers(ctx context.Context) error {
	ids := map[int64]bool{}
	for _, record := range r.earlier() {
		for _, id := range record.Producers {
			ids[id] = true
		}
	}
	for _, key := range r.records.Keys(recompute.ProducerPrefix) {
		if id, err := strconv.ParseInt(strings.TrimPrefix(key, recompute.ProducerPrefix), 10, 64); err == nil {
			ids[id] = true
		}
	}
	for _, t := range r.Delete {
		if t.Topic == r.app.Topic() {
			continue
		}
		if err := r.scan(ctx, t.Topic, nil, func(record *kgo.Record) bool { ids[record.ProducerID] = true; return true }); err != nil {
			return err
		}
	}
	delete(ids, -1) // no producer
	r.next.Producers = slices.Sorted(maps.Keys(ids))
	return nil
}

// openSessions sets [recompute.Record.OpenSince], and returns the refusals for the stores that have an open session whose start cannot be recomputed.
func (r *planner) openSessions(ctx context.Context, plan *recompute.Plan) (refusals []recompute.Refusal, _ error) {
	const bounds = 16 // the end and the start, with which a key ends
	r.next.OpenSince = map[string]int64{}
	for _, s := range plan.Sessions {
		since := recompute.Never
		if r.isRepeated() {
			since = r.last().OpenSince[s.Store]
		}
		err := r.scan(ctx, r.Application+"-"+s.Store+"-changelog", nil, func(record *kgo.Record) bool {
			if key := record.Key; len(key) >= bounds && record.Value != nil && int64(binary.BigEndian.Uint64(key[len(key)-bounds:])) >= s.Open {
				since = min(since, int64(binary.BigEndian.Uint64(key[len(key)-bounds/2:])))
			}
			return true
		})
		if err != nil {
			return nil, err
		}
		if r.next.OpenSince[s.Store] = since; s.MayBeOpen(&r.next) {
			refusals = append(refusals, s.Refusal)
		}
	}
	return refusals, nil
}
