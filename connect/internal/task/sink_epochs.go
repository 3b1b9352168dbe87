package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// EpochStore stores a leader epoch for each partition of a connector. An epoch holds only in the log that it was stored for.
type EpochStore interface {
	// Epochs returns the stored epochs of the partitions whose logs are the given ones.
	Epochs(ctx context.Context, logs map[plugin.Place]kafka.LogID) (map[plugin.Place]int32, error)
	// SetEpochs stores epochs of partitions, given the logs of their topics.
	SetEpochs(ctx context.Context, epochs map[plugin.Place]int32, logs map[string]kafka.LogID) error
}

// epochs protects the targets that know offsets, where no anchor can. It rests on one fact: the records that a restored log gets have
// a higher leader epoch than any that the restored cluster remembers. The task's lock guards it.
type epochs struct {
	// written is for a target with offsets or anchors. The invariant is that it has no record of a later epoch, so the task stores an epoch
	// before it writes the first record of that. If the log then has a later epoch below the target's offset, the record there is another.
	// The epoch in the target's anchor cannot show that, because the restored log may use it again. This one is restored with the log.
	written map[plugin.Place]int32
	// plain is for a deduplicator. Its records up to this epoch have no [plugin.Origin.Checksum], because a version without checksums may
	// have sent them. It is the epoch of the last record that such a version has committed, so no record after a restore is among them.
	plain map[plugin.Place]int32
	// upgraded has the offset of that record, until its epoch is known.
	upgraded map[plugin.Place]int64
}

func newEpochs() epochs {
	return epochs{map[plugin.Place]int32{}, map[plugin.Place]int32{}, map[plugin.Place]int64{}}
}

func logIDs(logs map[plugin.Place]partitionLog) map[plugin.Place]kafka.LogID {
	ids := map[plugin.Place]kafka.LogID{}
	for tp, log := range logs {
		ids[tp] = log.id
	}
	return ids
}

// loadWrittenEpochs prepares newly assigned partitions, given the last records that the target has. It returns those that are ahead of the
// group, with epochs no later than the written ones.
func (s *Sink) loadWrittenEpochs(
	ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets, ends map[plugin.Place]kafka.Anchor,
) (map[plugin.Place]kafka.Anchor, error) {
	if s.WrittenEpochs == nil || len(logs) == 0 {
		return nil, nil
	}
	stored, err := s.WrittenEpochs.Epochs(ctx, logIDs(logs))
	if err != nil {
		return nil, fmt.Errorf("read the stored leader epochs: %w", err)
	}
	ahead, changed := map[plugin.Place]kafka.Anchor{}, map[plugin.Place]int32{}
	for tp, log := range logs {
		group := groupOffset(committed, tp)
		end, has := ends[tp]
		isAhead := has && end.Offset >= group
		epoch, known := stored[tp]
		switch {
		case isAhead && s.mayLackEpochs(tp, known):
			before, err := s.epochBefore(ctx, tp, group)
			if err != nil {
				return nil, err
			}
			epoch = max(epoch, before)
		case !known: // the sink is new or upgraded, or a user has set its offset
			epoch = log.epoch
		case !has: // the target may have an offset from a mirror's source, which has been copied further since
			epoch = max(epoch, log.epoch)
		}
		if s.epochs.written[tp] = epoch; epoch < 0 {
			continue
		}
		if !known || epoch != stored[tp] {
			changed[tp] = epoch
		}
		if end.Epoch = min(end.Epoch, epoch); isAhead {
			ahead[tp] = end
		}
	}
	return ahead, s.storeEpochs(ctx, s.WrittenEpochs, changed)
}

// mayLackEpochs reports whether a keeper may have written records whose epochs are not stored. An earlier version may have written them, or
// the restored copy may be from before the sink's first start.
func (s *Sink) mayLackEpochs(tp plugin.Place, stored bool) bool {
	return s.keeper != nil && (!stored || s.anchors.committed[tp] == "")
}

// epochBefore returns the epoch of the record before a group offset. Without one, only the first epoch is certain to precede any restore.
func (s *Sink) epochBefore(ctx context.Context, tp plugin.Place, next int64) (epoch int32, err error) {
	reached := false
	if next > 0 {
		err = kafka.Retry(ctx, anchorCheckTimeout, func() (err error) {
			epoch, reached, err = s.anchors.epochAt(ctx, tp, next-1)
			return err
		})
	}
	if !reached {
		return 0, err
	}
	return epoch, nil
}

// raiseWrittenEpochs stores the epochs of fetched records, if they are new. It is called before those are written.
func (s *Sink) raiseWrittenEpochs(ctx context.Context, fetches kgo.Fetches) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	raised := map[plugin.Place]int32{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		tp := plugin.Place{Topic: p.Topic, Partition: p.Partition}
		if epoch, needed := s.epochs.written[tp]; needed && len(p.Records) > 0 && p.Records[len(p.Records)-1].LeaderEpoch > epoch {
			raised[tp] = p.Records[len(p.Records)-1].LeaderEpoch
		}
	})
	maps.Copy(s.epochs.written, raised) // after an error, the task ends
	return s.storeEpochs(ctx, s.WrittenEpochs, raised)
}

func (s *Sink) storeEpochs(ctx context.Context, store EpochStore, epochs map[plugin.Place]int32) error {
	if len(epochs) == 0 {
		return nil
	}
	if err := store.SetEpochs(ctx, epochs, s.logs); err != nil {
		return fmt.Errorf("store the leader epochs: %w", err)
	}
	return nil
}

// loadPlainEpochs prepares the checksums of newly assigned partitions.
func (s *Sink) loadPlainEpochs(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	if s.deduplicator == nil || s.PlainEpochs == nil || len(logs) == 0 {
		return nil
	}
	stored, err := s.PlainEpochs.Epochs(ctx, logIDs(logs))
	if err != nil {
		return fmt.Errorf("read the stored leader epochs: %w", err)
	}
	maps.Copy(s.epochs.plain, stored)
	for tp, log := range logs {
		delete(s.epochs.upgraded, tp)
		if next := groupOffset(committed, tp); next > 0 && s.committedLogs[tp] == log.id.String() && s.anchors.committed[tp] == "" {
			s.epochs.upgraded[tp] = next - 1
		}
	}
	limited, cancel := context.WithTimeout(ctx, assignmentCheckTimeout)
	defer cancel()
	_ = s.findPlainEpochs(limited, slices.Collect(maps.Keys(logs))) // the others must not wait for a partition without a leader
	return ctx.Err()
}

// awaitPlainEpochs finds the epochs that fetched records need, and that the assignment could not find.
func (s *Sink) awaitPlainEpochs(ctx context.Context, fetches kgo.Fetches) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var needed []plugin.Place
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		tp := plugin.Place{Topic: p.Topic, Partition: p.Partition}
		if _, unknown := s.epochs.upgraded[tp]; unknown && len(p.Records) > 0 {
			needed = append(needed, tp)
		}
	})
	if needed == nil {
		return nil
	}
	return kafka.Retry(ctx, anchorCheckTimeout, func() error { return s.findPlainEpochs(ctx, needed) })
}

func (s *Sink) findPlainEpochs(ctx context.Context, partitions []plugin.Place) error {
	found, settled := map[plugin.Place]int32{}, []plugin.Place{}
	for _, tp := range partitions {
		offset, unknown := s.epochs.upgraded[tp]
		if !unknown {
			continue
		}
		last, reached, err := s.anchors.epochAt(ctx, tp, offset)
		if err != nil {
			return err
		}
		if epoch, stored := s.epochs.plain[tp]; reached && (!stored || last > epoch) {
			found[tp] = last
		}
		settled = append(settled, tp)
	}
	if err := s.storeEpochs(ctx, s.PlainEpochs, found); err != nil {
		return err
	}
	maps.Copy(s.epochs.plain, found)
	for _, tp := range settled {
		delete(s.epochs.upgraded, tp)
	}
	return nil
}

// SavePlainEpochs stores what a task would derive from the offsets that a version without checksums has committed; see [epochs]. It must be
// called before a user's change replaces those offsets, because the connector may not have run since the upgrade.
func SavePlainEpochs(ctx context.Context, adm *kadm.Client, group string, store EpochStore) error {
	committed, err := adm.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	found, logs := map[plugin.Place]int32{}, map[string]kafka.LogID{}
	for _, o := range committed.Sorted() {
		log, isPlain := strings.CutPrefix(o.Metadata, logMetadata)
		if !isPlain || o.At <= 0 {
			continue
		}
		epoch, reached, err := kafka.EpochAt(ctx, adm, o.Topic, o.Partition, o.At-1)
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
		if reached {
			found[plugin.Place{Topic: o.Topic, Partition: o.Partition}], logs[o.Topic] = epoch, kafka.ParseLogID(log)
		}
	}
	if len(found) == 0 {
		return nil
	}
	return store.SetEpochs(ctx, found, logs)
}

// checksum returns the [plugin.Origin.Checksum] of a record. The caller holds the task's lock.
func (s *Sink) checksum(r *kgo.Record) uint32 {
	if s.keeper != nil {
		return 0
	}
	if epoch, has := s.epochs.plain[partitionOf(r)]; has && r.LeaderEpoch <= epoch {
		return 0
	}
	return kafka.AnchorOf(r).Sum
}
