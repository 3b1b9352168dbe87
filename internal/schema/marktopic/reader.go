package marktopic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

// Entry is a mark with its offset in [Topic], which orders the marks and identifies one.
type Entry struct {
	Mark

	Offset int64
}

// Reader holds the current marks and origins. It has no goroutine and no connection. The zero value is ready, and safe for concurrent use.
type Reader struct {
	mu      sync.Mutex
	id      [16]byte // of the topic
	next    int64
	marks   map[string]map[key]Entry // by data topic
	origins map[string]Origin
}

// Refresh reads what was written before the call, and is cheap if that is nothing. A missing topic has no marks. A source writes an open mark
// before its rows, so a reader that has seen one of those finds the mark.
func (r *Reader) Refresh(ctx context.Context, cl *kgo.Client) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	topics, err := kafka.DescribeTopics(ctx, cl, []string{Topic})
	if err != nil || len(topics) == 0 || errors.Is(kerr.ErrorForCode(topics[0].ErrorCode), kerr.UnknownTopicOrPartition) {
		return err
	}
	if err := kerr.ErrorForCode(topics[0].ErrorCode); err != nil {
		return err
	}
	adm := kadm.NewClient(cl)
	if r.marks == nil || r.id != topics[0].TopicID {
		starts, err := kafka.Check(adm.ListStartOffsets(ctx, Topic))
		if err != nil {
			return err
		}
		r.id, r.next, r.marks, r.origins = topics[0].TopicID, starts[Topic][0].Offset, map[string]map[key]Entry{}, map[string]Origin{}
	}
	ends, err := kafka.Check(adm.ListEndOffsets(ctx, Topic))
	if err != nil {
		return err
	}
	var unreadable error
	scanner := kafka.Scanner{Client: cl, Topic: Topic}
	err = scanner.Scan(ctx, r.next, ends[Topic][0].Offset, func(record *kgo.Record) bool {
		unreadable = r.apply(record)
		return unreadable == nil
	})
	return cmp.Or(err, unreadable)
}

// apply stops at a record that it cannot read, since a sink that skipped a mark would keep deleted rows.
func (r *Reader) apply(record *kgo.Record) error {
	var k key
	var v value
	err := json.Unmarshal(record.Key, &k)
	if err == nil && record.Value != nil {
		v, err = parse(record.Value)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the record at offset %d: %w", record.Offset, err)
	case v.Origin != nil:
		r.origins[k.Topic] = *v.Origin
	case v.Mark != nil:
		if r.marks[k.Topic] == nil {
			r.marks[k.Topic] = map[key]Entry{}
		}
		r.marks[k.Topic][k] = Entry{Mark: *v.Mark, Offset: record.Offset}
	case k.Kind == kindOrigin:
		delete(r.origins, k.Topic)
	default:
		delete(r.marks[k.Topic], k)
	}
	r.next = record.Offset + 1
	return nil
}

// Next returns the offset after the last record that has been read.
func (r *Reader) Next() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.next
}

// Marks returns the open and the finished marks of a data topic, oldest first. The caller must compare their Log with the topic's.
func (r *Reader) Marks(topic string) (found []Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.marks[topic] {
		found = append(found, e)
	}
	slices.SortFunc(found, func(a, b Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	return found
}

// Replaces reports whether all rows of a topic's only table have been sent again after a record.
func (r *Reader) Replaces(log, topic string, partition int32, offset int64) bool {
	return slices.ContainsFunc(r.Marks(topic), func(e Entry) bool {
		return e.Log == log && !e.Open() && !e.Shared && e.Scope == nil && int(partition) < len(e.Start) && offset < e.Start[partition]
	})
}

// Origin returns the last origin that was recorded for a topic's name. Its Log may be an earlier one.
func (r *Reader) Origin(topic string) (o Origin, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o, found = r.origins[topic]
	return o, found
}

// Obsolete returns tombstones for the marks of a data topic that have a scope, and that no sink can use any more. There is one for each
// cascade, so they would pile up. A mark is of no use in another log, after one of the whole table, or once its records have been
// trimmed: starts has the log start offsets.
func (r *Reader) Obsolete(topic, log string, starts []int64) (tombstones []*kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, e := range r.marks[topic] {
		whole := k
		whole.Scope = ""
		isTrimmed := len(e.End) <= len(starts)
		for i := 0; isTrimmed && i < len(e.End); i++ {
			isTrimmed = e.End[i] < starts[i]
		}
		if k.Scope != "" && (e.Log != log || isTrimmed || r.marks[topic][whole].Offset > e.Offset) {
			tombstone, _ := record(k, nil) // a struct of strings can be encoded
			tombstones = append(tombstones, tombstone)
		}
	}
	return tombstones
}
