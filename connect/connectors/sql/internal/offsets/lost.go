package offsets

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/weirstream/weir/connect/plugin"
)

// A database that is restored to before a partition's first write has no offset for it, just as for a new partition. Resuming at the
// group's offset would leave a silent gap. So the connector's state has a mark for each partition whose offset the database has had.
// The mark is set after the first write and before the group's commit, or when a task finds the offset.

func markKey(p plugin.Place) string { return fmt.Sprintf("has stored %s:%d", p.Topic, p.Partition) }

// Mark remembers that the database has an offset for a partition. Replayed dead letters are not written again, since they would
// overwrite the newer records of their keys.
func (k *Store) Mark(ctx context.Context, p plugin.Place) error {
	if _, marked := k.marked.Load(p); marked || k.State == nil || p.Topic == k.RetryTopic {
		return nil
	}
	stored, err := k.State.Get(ctx, markKey(p))
	if err == nil && stored == "" {
		err = k.State.Set(ctx, markKey(p), "true")
	}
	if err == nil {
		k.marked.Store(p, true)
	}
	return err
}

// ResolveMissing implements task.LossDetector. Someone may have deleted only the offset, so inserts are not repeated.
func (k *Store) ResolveMissing(ctx context.Context, p plugin.Place, committed bool) (rewound bool, err error) {
	if k.marked.Delete(p); k.State == nil {
		return false, nil
	}
	switch stored, err := k.State.Get(ctx, markKey(p)); {
	case err != nil || stored == "":
		return false, err
	case !committed: // a user has reset the partition's offset
		return false, k.State.Set(ctx, markKey(p), "")
	case k.Inserts:
		return false, fmt.Errorf("the offset of %s-%d is no longer in %s, so the database has probably lost rows too: it was restored or "+
			"replaced. Stop the connector, reset its offsets to insert the records again or set them to continue "+
			"(DELETE or PATCH /connectors/%s/offsets), and resume it", p.Topic, p.Partition, offsetsTable, k.Connector)
	}
	k.Log.Warn("the database has lost the offset of a partition, so the sink writes it again from its start",
		slog.String("topic", p.Topic), slog.Int("partition", int(p.Partition)))
	if err := insertOffset(ctx, k.Db, k.Db, k.Connector, p, 0); err != nil {
		return false, fmt.Errorf("store the offset of %s-%d: %w", p.Topic, p.Partition, err)
	}
	return true, k.Mark(ctx, p)
}
