package recomputation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/statestore"
)

// A row of an output is deleted if its last record is from before the reset, is the application's own, and is of a time that has been
// recomputed. The output itself says so. The old stores could not: they lack closed windows, and only the old version knows how their keys
// become those of the output.
//
// The tasks go on writing meanwhile. The invariant is that no tombstone is committed after a new record of its key. So the transaction of the
// tombstones is committed only after all records before them have been read. Without transactions, a record that a tombstone has
// overtaken is written again.

const (
	sweepBatch   = 1000
	sweepTimeout = time.Minute // of a transaction
)

// oldRow is the last record of a key, without its value.
type oldRow struct {
	Partition int32
	Time      int64
	Headers   []kgo.RecordHeader // those that may belong to the key
}

// sweeper deletes the old rows of one topic.
type sweeper struct {
	*Run

	topic string
	was   recompute.Written
	rows  statestore.DB // the [oldRow] of each key that is to be deleted
	batch statestore.Batch
	next  map[int32]int64 // the offsets up to which the topic has been read

	from     int64 // the time before which rows stay
	earliest int64 // of the records since the reset
}

// sweepTable deletes the old rows from a time on. first is the earliest time that an extractor has returned.
func (r *Run) sweepTable(ctx context.Context, topic string, was recompute.Written, from, first int64) (err error) {
	s := &sweeper{Run: r, topic: topic, was: was, next: map[int32]int64{}, from: from, earliest: recompute.Never}
	if s.rows, err = r.o.TempDB(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.rows.Close()) }()
	if err := s.read(ctx, was.Ends, true, s.noteOld); err != nil {
		return err
	}
	if _, err := s.readNew(ctx, nil); err != nil {
		return err
	}
	if err := s.spareHistory(ctx, first); err != nil {
		return err
	}
	deleted, err := s.deleteAll(ctx)
	if err != nil {
		return fmt.Errorf("delete old rows from topic %s: %w", topic, err)
	}
	r.o.Logger.Info("the recomputation has caught up", slog.String("topic", topic), slog.Int("deleted_rows", deleted))
	return nil
}

// read passes on the records up to some offsets.
func (s *sweeper) read(ctx context.Context, ends map[int32]int64, committed bool, visit func(*kgo.Record)) (err error) {
	for _, partition := range slices.Sorted(maps.Keys(ends)) {
		scanner := kafka.Scanner{Client: s.o.App.Client, Topic: s.topic, Partition: partition, Committed: committed}
		failed := scanner.Scan(ctx, s.next[partition], ends[partition], func(r *kgo.Record) bool {
			if r.Key != nil {
				visit(r)
			}
			if s.batch.Len() >= sweepBatch {
				err = s.flush()
			}
			return err == nil
		})
		if err = errors.Join(err, failed, s.flush()); err != nil {
			return fmt.Errorf("read topic %s: %w", s.topic, err)
		}
		s.next[partition] = max(s.next[partition], ends[partition])
	}
	return nil
}

func (s *sweeper) flush() error {
	defer s.batch.Reset()
	return s.rows.Apply(&s.batch, nil)
}

func (s *sweeper) noteOld(r *kgo.Record) {
	const logAppendTime = 1 // such a timestamp says nothing about a window
	_, isOwn := slices.BinarySearch(s.record.Producers, r.ProducerID)
	if r.Value == nil || !isOwn || r.Timestamp.UnixMilli() < s.from || s.from > 0 && r.Attrs.TimestampType() == logAppendTime {
		s.batch.Delete(r.Key)
		return
	}
	headers := slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool { return !strings.HasPrefix(h.Key, "__key") })
	row, _ := json.Marshal(oldRow{r.Partition, r.Timestamp.UnixMilli(), headers}) //nolint:errchkjson // it has only numbers and text
	s.batch.Put(r.Key, row)
}

// readNew spares the keys of the records that have been written since the last call. It returns the last of each key, if one that the sweep has
// sent follows it.
//
// The records of open transactions count. One that is aborted is as good as written, since its task repeats it.
func (s *sweeper) readNew(ctx context.Context, sent []*kgo.Record) (overtaken []*kgo.Record, _ error) {
	listed, err := kafka.Check(s.admin.ListEndOffsets(ctx, s.topic))
	if err != nil {
		return nil, err
	}
	ends, own, last := map[int32]int64{}, map[string]*kgo.Record{}, map[string]*kgo.Record{}
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	for _, r := range sent {
		own[string(r.Key)] = r
	}
	err = s.read(ctx, ends, false, func(r *kgo.Record) {
		if r.Value != nil { // a tombstone may be one of an earlier attempt, and a second does no harm
			s.earliest = min(s.earliest, r.Timestamp.UnixMilli())
			s.batch.Delete(r.Key)
		}
		switch o := own[string(r.Key)]; {
		case o == nil || o.Partition != r.Partition || o.Offset == r.Offset:
		case r.Offset > o.Offset, r.Value == nil && o.Value == nil:
			delete(last, string(r.Key))
		default:
			last[string(r.Key)] = &kgo.Record{Topic: s.topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp, Headers: r.Headers}
		}
	})
	return slices.Collect(maps.Values(last)), err
}

// spareHistory keeps the windows from before all input, whose topics may have been created again or replaced.
func (s *sweeper) spareHistory(ctx context.Context, extracted int64) error {
	span := s.plan.LongestWindow(s.topic)
	if span == 0 || s.from > 0 || s.record.Restamps { // the times of the input say nothing about those of a processor
		return nil
	}
	first, err := kafka.Check(s.admin.ListOffsetsAfterMilli(ctx, 0, slices.Collect(maps.Keys(s.record.Inputs))...))
	s.from = min(s.earliest-span, extracted)
	first.Each(func(o kadm.ListedOffset) {
		if o.Timestamp >= 0 {
			s.from = min(s.from, o.Timestamp)
		}
	})
	return err
}

func (s *sweeper) deleteAll(ctx context.Context) (deleted int, _ error) {
	var out *output
	for from := []byte(nil); ; {
		tombstones, last, err := s.tombstones(from)
		if err != nil || len(tombstones) == 0 {
			return deleted, err
		}
		if out == nil {
			if out, err = s.openOutput(ctx); err != nil {
				return deleted, err
			}
			defer out.close() // it is opened once
		}
		isFinal, err := s.send(ctx, out, tombstones)
		if err != nil {
			return deleted, err
		}
		if isFinal {
			from, deleted = append(last, 0), deleted+len(tombstones)
		}
	}
}

// send writes tombstones. It reports false if it has aborted them.
func (s *sweeper) send(ctx context.Context, out *output, records []*kgo.Record) (isFinal bool, err error) {
	for err == nil && len(records) > 0 {
		if err = out.send(ctx, records); err == nil {
			records, err = s.readNew(ctx, records)
		}
		if err == nil && out.end != nil {
			return len(records) == 0, out.end(ctx, len(records) == 0)
		}
	}
	return true, err
}

// tombstones returns those of the next keys, and the last key.
func (s *sweeper) tombstones(from []byte) (tombstones []*kgo.Record, last []byte, _ error) {
	for pair, err := range s.rows.Range(from, nil, statestore.Ascending) {
		var row oldRow
		if err = errors.Join(err, json.Unmarshal(pair.Value, &row)); err != nil {
			return nil, nil, err
		}
		if row.Time < s.from {
			continue
		}
		last = bytes.Clone(pair.Key)
		tombstones = append(tombstones, &kgo.Record{
			Topic: s.topic, Partition: row.Partition, Key: bytes.Clone(pair.Key), Timestamp: time.UnixMilli(row.Time), Headers: row.Headers,
		})
		if len(tombstones) == sweepBatch {
			break
		}
	}
	return tombstones, last, nil
}

// output writes tombstones, in transactions if the application has any.
type output struct {
	send  func(context.Context, []*kgo.Record) error
	end   func(_ context.Context, commit bool) error // nil without transactions
	close func()
}

func (s *sweeper) openOutput(ctx context.Context) (*output, error) {
	app, manual := s.o.App, kgo.RecordPartitioner(kgo.ManualPartitioner())
	if !s.o.Transactional {
		cl, err := app.Cluster.Client(ctx, manual)
		send := func(ctx context.Context, records []*kgo.Record) error { return kafka.Produce(ctx, cl, records...) }
		return &output{send, nil, func() { cl.Close() }}, err
	}
	p, _, err := kafka.OpenTxnProducerCapped(ctx, app.Cluster, app.ID+"-recompute", sweepTimeout, manual)
	send := func(ctx context.Context, records []*kgo.Record) error { return p.Send(ctx, records, false) }
	end := func(ctx context.Context, commit bool) error {
		if commit {
			return p.Commit(ctx)
		}
		return p.Abort(ctx)
	}
	return &output{send, end, func() { p.Close() }}, err
}
