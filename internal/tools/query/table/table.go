// Package table presents topics as tables, whose columns come from their records: all records of a topic, its latest row for each key, or
// the store of an app.
//
// A table begins with the columns of a sample. Each scan adds the fields and the types that it meets, so a caller compares
// [Table.Names] and [Table.Type] afterwards, and scans again if they have changed.
package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/committed"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/tools/query/cell"
)

// Table is a table of one query. Only its scans run beside each other.
type Table struct {
	Schema, Name string // as the statement has them
	IsLatest     bool

	catalog      *Catalog
	topic        *logcopy.Topic
	store        *store // nil for a topic
	isUnread     bool
	keys, values format
	hasObjects   bool // many values of the sample are JSON objects, so one that is not JSON is damaged
	shape        shape
	sampled      int // how many columns the sample has
	history      history
	fields       capturedFields // of the history
	isRevised    bool
	capture      capture
	spans        []span // by partition
	badSample    string // the first failure to decode a record of the sample
}

// span is the part of a partition that a table has.
type span struct {
	log      committed.Log
	from, to int64
}

// String returns the name for messages.
func (t *Table) String() string { return strings.TrimPrefix(t.Schema+"."+t.Name, MainSchema+".") }

func (t *Table) offsets() (n int64) {
	for _, s := range t.spans {
		n += s.to - s.from
	}
	return n
}

// IsLarge reports whether a user would notice the time that a scan takes.
func (t *Table) IsLarge() bool { return t.offsets() > 100_000 }

// HasRecords reports whether a record with a value has been read.
func (t *Table) HasRecords() bool { return t.shape.columns[Value].Kinds != 0 }

// sample reads the first and the last records of a few partitions.
func (t *Table) sample(ctx context.Context) error {
	const maxPartitions, maxOffsets, maxBytes = 3, 200, 1 << 20
	if err := t.readMarks(ctx); err != nil {
		return err
	}
	var records []*kgo.Record
	spans := slices.DeleteFunc(slices.Clone(t.spans), func(s span) bool { return s.from >= s.log.Stable })
	for _, s := range spans[:min(len(spans), maxPartitions)] {
		reader, end := committed.Reader{Client: t.catalog.Client, Log: s.log}, s.log.Stable
		for _, from := range []int64{s.from, max(end-maxOffsets, s.from+maxOffsets)} {
			size := 0
			err := reader.Read(ctx, from, min(from+maxOffsets, end), func(r *kgo.Record) error {
				if records, size = append(records, cloneRecord(r)), size+len(r.Key)+len(r.Value); size > maxBytes {
					return committed.ErrStop
				}
				return nil
			})
			if err != nil && !errors.Is(err, committed.ErrDeleted) {
				return err
			}
		}
	}
	return t.learnFrom(ctx, records)
}

// sampleValues reads as far as the first values of a table whose sample had none. Its topic may have been empty a moment ago.
func (t *Table) sampleValues(ctx context.Context) error {
	const maxRecords, maxBytes = 200, 1 << 20
	var records []*kgo.Record
	size := 0
	err := t.read(ctx, Everything(), false, func(r *kgo.Record) error {
		if len(records) == maxRecords || size > maxBytes {
			return committed.ErrStop
		} else if r.Value != nil {
			records, size = append(records, cloneRecord(r)), size+len(r.Key)+len(r.Value)
		}
		return nil
	})
	if err != nil || len(records) == 0 {
		return err
	}
	t.shape.columns[Key].Kinds = 0 // the keys of tombstones were read without their format
	return t.learnFrom(ctx, records)
}

func (t *Table) learnFrom(ctx context.Context, records []*kgo.Record) error {
	t.chooseFormats(ctx, records)
	defer func() { t.sampled = len(t.shape.columns) }()
	return t.settle(nil, func(d *decoder) error {
		for _, r := range records {
			if err := d.decode(ctx, r); err != nil {
				return err
			}
		}
		t.badSample = d.firstFailure
		return nil
	})
}

// WhyNoFields returns why a record could not be decoded if no field was found, and otherwise "".
func (t *Table) WhyNoFields() string {
	if len(t.shape.columns) > FirstField {
		return ""
	}
	return t.badSample
}

func cloneRecord(r *kgo.Record) *kgo.Record {
	clone := *r
	clone.Key, clone.Value, clone.Headers = slices.Clone(r.Key), slices.Clone(r.Value), slices.Clone(r.Headers)
	return &clone
}

// keyOf returns a record's key without the window of a store.
func (t *Table) keyOf(r *kgo.Record) schemajson.Part {
	key := schemajson.Key(r)
	t.store.cutWindow(&key)
	return key
}

func (t *Table) chooseFormats(ctx context.Context, records []*kgo.Record) {
	var keys, values []schemajson.Part
	for _, r := range records {
		if r.Value != nil {
			keys, values = append(keys, t.keyOf(r)), append(values, schemajson.Value(r))
		}
	}
	t.keys, t.values = formatOf(ctx, t.catalog.Reader, keys), formatOf(ctx, t.catalog.Reader, values)
	t.keys.isOpaque = t.store != nil && t.store.isOpaque
	t.values.isOpaque = t.keys.isOpaque
	objects := 0
	for _, p := range values {
		if v, _ := t.values.read(ctx, t.catalog.Reader, p); v.Row().Text != nil {
			objects++
		}
	}
	t.hasObjects = 3*objects > len(values)
}

// Discover reads all records, so that the columns and their types are complete, and calls visit for each cell. It reports whether
// there are any records.
func (t *Table) Discover(ctx context.Context, visit func(column int, c cell.Cell)) (hasRecords bool, err error) {
	err = t.settle(nil, func(d *decoder) error {
		return t.read(ctx, Everything(), false, func(r *kgo.Record) error {
			hasRecords = true
			err := d.decode(ctx, r)
			_, cells := splitRow(d.row)
			for column, c := range cell.All(cells) {
				visit(column, c)
			}
			return err
		})
	})
	return hasRecords, err
}

// read calls visit for the records within bounds. If verifies is set, it fails rather than leave out a record of the table.
func (t *Table) read(ctx context.Context, b Bounds, verifies bool, visit func(*kgo.Record) error) error {
	progress, offsets := t.catalog.Progress, make([][2]int64, len(t.spans))
	for i, s := range t.spans {
		from, to, err := b.offsets(ctx, t.catalog.Client, s)
		if err != nil {
			return err
		}
		offsets[i] = [2]int64{from, to}
		progress.Offsets.Add(to - from)
	}
	for i, s := range t.spans {
		reader, began := &committed.Reader{Client: t.catalog.Client, Log: s.log}, t.catalog.Clock.Now()
		at, to, count := offsets[i][0], offsets[i][1], int64(0)
		err := reader.Read(ctx, at, to, func(r *kgo.Record) error {
			const reportEvery = 4096
			if count++; count == reportEvery {
				progress.add(count, r.Offset-at)
				at, count = r.Offset, 0
			}
			return visit(r)
		})
		if progress.add(count, to-at); err == nil && verifies && reader.HasGaps() {
			err = t.checkCompaction(ctx, reader, offsets[i][0], s.to, t.catalog.Clock.Now().Sub(began))
		}
		if errors.Is(err, committed.ErrDeleted) {
			return fmt.Errorf("%w; run it again, or leave out the oldest with a condition on timestamp", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// checkCompaction returns an error if the gaps that a reader has passed may be of records that the table needs. Those that a record of the
// table has replaced are not among the latest rows, unless that was a tombstone which has gone too.
func (t *Table) checkCompaction(ctx context.Context, reader *committed.Reader, from, end int64, took time.Duration) error {
	described, _ := logcopy.DescribeConfigs(ctx, t.catalog.Client, []string{t.topic.Name}) // without the ACL, assume the defaults
	configs := logcopy.ValuesOf(described[t.topic.Name].Configs)
	if policy, known := configs["cleanup.policy"]; known && !strings.Contains(policy, "compact") {
		return nil
	}
	if err := reader.CheckReplaced(ctx, end); errors.Is(err, committed.ErrCompacted) && end < reader.Log.End {
		return fmt.Errorf("%w, up to which the app has read; let it catch up, or raise the topic's min.compaction.lag.ms", err)
	} else if err != nil {
		return withRetryAdvice(err)
	}
	if ms, _ := strconv.ParseInt(cmp.Or(configs["delete.retention.ms"], "86400000"), 10, 64); t.IsLatest && took.Milliseconds() < ms {
		return nil
	}
	return withRetryAdvice(reader.CheckUnchanged(ctx, from))
}

func withRetryAdvice(err error) error {
	if errors.Is(err, committed.ErrCompacted) {
		return fmt.Errorf("%w; run it again", err)
	}
	return err
}
