package task

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/weirstream/weir/connect/internal/reread"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// sampledRecords is how many records on each side of the group's offset, and at the log's end, show indexes that are surely the sink's.
const sampledRecords = 100

// foundDocuments is what a scan keeps of a partition's documents.
type foundDocuments struct {
	first      int64 // the lowest offset from the log's start on
	ahead      reread.LastDocuments
	beyondCopy bool // there is one from a record of a mirror's source that was not copied
}

// sampleIndexes returns the indexes that some records lead to, and the partitions of the topics that have such a record.
func (c *documentCheck) sampleIndexes(ctx context.Context, partitions []*unanchored) (indexes map[string]bool, _ []*unanchored, _ error) {
	indexes, known := map[string]bool{}, map[string]bool{} // the second by topic
	note := func(topic string, r *plugin.Record) {
		if index, _ := c.lister.Locate(r); index != "" {
			indexes[index] = true
		}
		known[topic] = true
	}
	for _, p := range partitions {
		if len(c.pipeline.Stages) == 0 {
			note(p.tp.Topic, &plugin.Record{Topic: p.tp.Topic})
			continue
		}
		for _, middle := range []int64{p.next, p.log.end} {
			if _, err := c.read(ctx, p.tp, middle-sampledRecords, func(offset int64, r *plugin.Record, _ bool) bool {
				if r != nil {
					note(p.tp.Topic, r)
				}
				return offset < middle+sampledRecords || !known[p.tp.Topic]
			}); err != nil {
				return nil, nil, err
			}
		}
	}
	return indexes, slices.DeleteFunc(partitions, func(p *unanchored) bool { return !known[p.tp.Topic] }), nil
}

// scanIndexes finds the documents of partitions. Transforms may have chosen any index for a lost record, so with those it also scans all
// others that the target lists. A connector that may be new does not: all that it would find may be another's.
func (c *documentCheck) scanIndexes(ctx context.Context, sampled map[string]bool, partitions []*unanchored) error {
	for index := range sampled {
		if err := c.scanIndex(ctx, []string{index}, true, partitions); err != nil {
			return err
		}
	}
	partitions = slices.DeleteFunc(slices.Clone(partitions), func(p *unanchored) bool { return !p.upgraded })
	if len(c.pipeline.Stages) == 0 || len(partitions) == 0 {
		return nil
	}
	listed, err := c.lister.Indexes(ctx)
	for _, names := range listed {
		if err == nil && !slices.ContainsFunc(names, func(name string) bool { return sampled[name] }) {
			err = c.scanIndex(ctx, names, false, partitions)
		}
	}
	return err
}

// scanIndex takes the name of an index, and its aliases.
func (c *documentCheck) scanIndex(ctx context.Context, names []string, isOwn bool, partitions []*unanchored) error {
	byNumber, found := map[int64]*unanchored{}, map[*unanchored]*foundDocuments{}
	for _, p := range partitions {
		found[p] = &foundDocuments{first: math.MaxInt64}
		for number := range p.ends {
			byNumber[number] = p
		}
	}
	if err := c.lister.Documents(ctx, names[0], func(d sinkstate.Document) {
		if p := byNumber[d.LogNumber]; p != nil {
			found[p].add(p, d)
		}
	}); err != nil {
		return err
	}
	for p, f := range found {
		foreign := false
		if !isOwn && (f.beyondCopy || len(f.ahead.Sorted()) > 0) {
			if err := kafka.Retry(ctx, anchorCheckTimeout, func() (err error) {
				foreign, err = c.isForeign(ctx, names, p, f.first)
				return err
			}); err != nil {
				return fmt.Errorf("compare index %s with %s-%d: %w", names[0], p.tp.Topic, p.tp.Partition, err)
			}
		}
		if !foreign {
			p.found.beyondCopy = p.found.beyondCopy || f.beyondCopy
			for _, d := range f.ahead.Sorted() {
				p.found.ahead.Add(d)
			}
		}
	}
	return nil
}

func (f *foundDocuments) add(p *unanchored, d sinkstate.Document) {
	if d.Offset >= p.ends[d.LogNumber] {
		f.beyondCopy = true
		return
	}
	if d.Offset >= p.log.start {
		f.first = min(f.first, d.Offset)
	}
	if d.Offset >= p.next {
		f.ahead.Add(d)
	}
}

// isForeign reports whether another connector has written a partition to an index, given the offset of the first document there. That is
// proven if no restore can have replaced the record, and this connector does not write it to that index.
func (c *documentCheck) isForeign(ctx context.Context, names []string, p *unanchored, first int64) (foreign bool, _ error) {
	if first >= p.log.end {
		return false, nil
	}
	if doubted, err := c.mayBeReplaced(ctx, p, first); doubted || err != nil {
		return false, err
	}
	_, err := c.read(ctx, p.tp, first, func(offset int64, r *plugin.Record, failed bool) bool {
		name := ""
		if r != nil {
			name, _ = c.lister.Locate(r)
		}
		foreign = offset == first && !failed && !slices.Contains(names, name)
		return false
	})
	return foreign, err
}

// mayBeReplaced reports whether the log has ended, or changed its leader, between the group's offset and another.
func (c *documentCheck) mayBeReplaced(ctx context.Context, p *unanchored, offset int64) (bool, error) {
	epoch, err := c.task.epochBefore(ctx, p.tp, p.next)
	if err != nil {
		return false, err
	}
	return c.task.anchors.isLost(ctx, p.tp, kafka.Anchor{Offset: offset, Epoch: epoch, Unread: true})
}
