package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

var errTombstone = errors.New("the record is a tombstone; set behavior.on.null.values to ignore or write")

// sink is a task. Write only buffers, and Flush uploads.
type sink struct {
	*settings
	sinkstate.NextAnchors

	store     store
	log       *slog.Logger
	now       func() time.Time
	ledgerDir string

	describeRetention func(ctx context.Context, topic string) (time.Duration, error) // nil outside of a worker
	retentions        map[string]retention                                           // by topic

	partitions map[partitionID]*partition
	entries    []entry // of the current batch
	encoded    []byte  // the data of entries
}

// entry is a record that is encoded but not buffered yet, because a later record may still reject the batch.
type entry struct {
	partition *partition
	key       groupKey // zero if the record is not written
	time      time.Time
	bounds    [maxViews + 1]int // of each view in sink.encoded
}

func newSink(t plugin.Task, store store, now func() time.Time) (*sink, error) {
	settings, err := newSettings(t.Config)
	if err != nil {
		return nil, err
	}
	return &sink{
		settings: settings, store: store, log: t.Log, now: now, partitions: map[partitionID]*partition{}, retentions: map[string]retention{},
		ledgerDir: settings.names.Root() + "_weir/" + url.PathEscape(t.Connector) + "/",
	}, nil
}

// Write implements [plugin.Sink].
func (s *sink) Write(ctx context.Context, records []*plugin.Record) error {
	now := s.now()
	s.entries, s.encoded = slices.Grow(s.entries[:0], len(records))[:len(records)], s.encoded[:0]
	defer clear(s.entries)
	if err := s.encodeAll(ctx, records, now); err != nil {
		return err
	}
	for i, r := range records {
		e := &s.entries[i]
		e.partition.next = max(e.partition.next, r.Origin.Offset+1)
		if i == 0 || e.partition != s.entries[i-1].partition {
			e.partition.ledger.Anchor = s.NextAnchor(r.Origin.Place)
		}
		if e.key.views > 0 {
			s.buffer(r, e, now)
		}
	}
	return nil
}

func (s *sink) encodeAll(ctx context.Context, records []*plugin.Record, now time.Time) (err error) {
	var bad []error
	var p *partition
	for i, r := range records {
		if id := (partitionID{r.Origin.Place, r.Origin.Log}); p == nil || p.partitionID != id {
			if p, err = s.openPartition(ctx, id, r.Origin.Offset); err != nil {
				return err
			}
			if s.followsRetention {
				p.retention = s.retentionOf(ctx, p.Topic, now)
			}
		}
		s.entries[i].partition = p
		done, err := p.ledger.observe(r.Origin.Offset, r.Time)
		if err != nil {
			return err
		}
		if done || r.Value.IsNull() && s.tombstones == "ignore" {
			continue
		}
		if r.Origin.Offset < p.next {
			return fmt.Errorf("%s-%d went back from offset %d to %d; the task restarts", p.Topic, p.Partition, p.next, r.Origin.Offset)
		}
		if err := s.encode(r, &s.entries[i], now); err != nil {
			bad = append(bad, plugin.BadRecord(i, err))
		}
	}
	return errors.Join(bad...)
}

func (s *sink) encode(r *plugin.Record, e *entry, now time.Time) (err error) {
	e.key.views = len(s.views)
	if r.Value.IsNull() {
		if s.tombstones != "write" {
			return errTombstone
		}
		e.key.views--
	}
	if e.key.prefix, e.time, err = s.names.Locate(r, now); err != nil {
		return err
	}
	e.bounds[0] = len(s.encoded)
	for i, v := range s.views[:e.key.views] {
		encoded, layout, err := v.format.Append(s.encoded, v.of(r))
		if err != nil {
			return fmt.Errorf("cannot write the record to a %s object: %w", v.extension, err)
		}
		s.encoded, e.key.layouts[i], e.bounds[i+1] = encoded, layout, len(encoded)
	}
	return nil
}

// buffer adds a record to its partition, and seals the groups that are complete before or after it.
func (s *sink) buffer(r *plugin.Record, e *entry, now time.Time) {
	p := e.partition
	if p.isDue(now) || p.records > 0 && s.interval > 0 && !p.base.IsZero() && e.time.Sub(p.base) >= s.interval {
		p.seal()
	}
	if p.records == 0 {
		p.first, p.base, p.deadline = r.Origin.Offset, e.time, s.deadline(now)
	} else if p.base.IsZero() {
		p.base = e.time
	}
	if s.followsRetention {
		if due := p.retention.deadline(r.Time, now); p.deadline.IsZero() || due.Before(p.deadline) {
			p.deadline = due
		}
	}
	p.add(r, e, s.encoded)
	if p.records >= s.flushSize || len(p.open) >= maxOpenGroups {
		p.seal()
	}
}

func (s *sink) ledgerName(id partitionID) string {
	return fmt.Sprintf("%s%s/%d-%s", s.ledgerDir, id.Topic, id.Partition, url.PathEscape(id.log))
}

// Anchors implements [sinkstate.AnchorStore]. The worker calls it for each assignment, so it also completes the uploads that a crash has
// left. They would expire while a quiet partition waits for its next record.
func (s *sink) Anchors(ctx context.Context, logs map[plugin.Place]string) (map[plugin.Place]string, error) {
	return mapLedgers(ctx, s, logs, func(l *ledger) (string, error) { return l.Anchor, l.completeStaged(ctx) })
}

// Ends implements [sinkstate.EndReporter].
func (s *sink) Ends(ctx context.Context, logs map[plugin.Place]string) (map[plugin.Place]int64, error) {
	return mapLedgers(ctx, s, logs, func(l *ledger) (int64, error) { return l.end(), nil })
}

// mapLedgers reads the ledgers of logs, and returns a value of each.
func mapLedgers[T any](ctx context.Context, s *sink, logs map[plugin.Place]string, value func(*ledger) (T, error)) (map[plugin.Place]T, error) {
	places := slices.Collect(maps.Keys(logs))
	found := make([]T, len(places))
	err := parallel(ctx, len(places), func(ctx context.Context, i int) error {
		l, err := readLedger(ctx, s.store, s.ledgerName(partitionID{places[i], logs[places[i]]}))
		if err == nil {
			found[i], err = value(l)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	values := map[plugin.Place]T{}
	for i, place := range places {
		values[place] = found[i]
	}
	return values, nil
}

// AddAnchor implements [sinkstate.AnchorAdder].
func (s *sink) AddAnchor(ctx context.Context, p plugin.Place, log, anchor string) error {
	l, err := readLedger(ctx, s.store, s.ledgerName(partitionID{p, log}))
	if err != nil || l.etag == "" || l.Anchor != "" {
		return err
	}
	l.Anchor = anchor
	return l.save(ctx)
}

// openPartition returns the state of a partition. For its first record, it finishes what the previous owner left.
func (s *sink) openPartition(ctx context.Context, id partitionID, offset int64) (*partition, error) {
	if p := s.partitions[id]; p != nil {
		return p, nil
	}
	l, err := readLedger(ctx, s.store, s.ledgerName(id))
	if err != nil {
		return nil, err
	}
	lost, err := l.recover(ctx, offset)
	if err != nil {
		return nil, err
	}
	if lost > 0 {
		s.log.Warn("unfinished uploads have expired or were aborted; their records are written again",
			slog.String("ledger", l.name), slog.Int("uploads", lost))
	}
	if offset < l.Done.end() {
		s.log.Warn("skipping records that were already exported; to export them again, use another topics.dir, "+
			"or stop the connector and delete the ledger, and then reset the offsets",
			slog.String("ledger", l.name), slog.Int64("from_offset", offset), slog.Int64("to_offset", l.Done.end()))
	}
	for _, other := range s.partitions {
		other.deleted = other.deleted || other.Place == id.Place
	}
	p := &partition{partitionID: id, ledger: l, start: offset, next: offset, open: map[groupKey]*group{}}
	s.partitions[id] = p
	return p, nil
}

// Flush implements [plugin.Flusher].
func (s *sink) Flush(ctx context.Context, all bool) (map[plugin.Place]int64, error) {
	s.sealDue(all)
	if err := s.writeSealed(ctx); err != nil {
		return nil, err
	}
	pending := map[plugin.Place]int64{}
	for id, p := range s.partitions {
		p.committed = p.sealedOffset()
		if p.records > 0 {
			pending[p.Place] = p.first
		}
		if all || p.deleted {
			delete(s.partitions, id)
		}
	}
	return pending, nil
}

// sealDue seals the partitions that are due, and then the largest ones until the rest fits the buffer.
func (s *sink) sealDue(all bool) {
	now := s.now()
	excess := -s.maxBytes
	for _, p := range s.partitions {
		if all || p.deleted || p.isDue(now) {
			p.seal()
		}
		excess += p.bytes
	}
	if excess <= 0 {
		return
	}
	for _, p := range slices.SortedFunc(maps.Values(s.partitions), func(a, b *partition) int { return cmp.Compare(b.bytes, a.bytes) }) {
		if excess > 0 {
			excess -= p.bytes
			p.seal()
		}
	}
}

// Close implements [plugin.Sink]. It drops the buffered records.
func (s *sink) Close() error {
	clear(s.partitions)
	return s.store.Close()
}

// TruncationAdvice implements sinkstate.Deduplicator.
func (*sink) TruncationAdvice() string { return "set another topics.dir" }
