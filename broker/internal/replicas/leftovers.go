package replicas

import (
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
)

// A leftover is the directory of a partition that the metadata does not assign to this broker. Mostly its topic was deleted,
// or the partition was moved, while the broker was away. But the metadata may as well have been lost, or restored from a
// backup, and then the directory is the only copy of its records. So a leftover is deleted only on proof; that its topic
// is unknown is none. Directories whose names end in -stray are not partitions, and are never deleted.

// verdict is what the metadata says about a directory.
type verdict int

const (
	unexplained verdict = iota // it stays, and is looked at again with the next image
	assigned                   // it is a replica of this broker
	deleted                    // its topic was deleted
	moved                      // its partition is complete on other brokers
)

// judge compares a directory with a current image.
func judge(dir commitlog.Found, image *metadata.Image, node int32) verdict {
	t, _ := image.Topic(dir.Topic)
	p, exists := image.Partition(dir.Topic, dir.Partition)
	switch {
	case dir.Diverged && (!exists || roleOf(p, node) == none): // the image is of another history, and proves nothing
	case dir.HasID && image.WasDeleted(dir.TopicID):
		return deleted
	case exists && roleOf(p, node) != none: // under another topic id it is set aside when the partition is opened
		return assigned
	case exists && dir.HasID && t.ID == dir.TopicID && p.Leader >= 0 && len(p.ISR) == len(p.Replicas):
		return moved
	}
	return unexplained
}

// findLeftovers lists the directories once, at the start. Later ones come from drop.
func (r *Replicas) findLeftovers(image *metadata.Image) {
	found, err := r.o.Dir.Logs()
	if err != nil {
		r.o.Logger.Warn("data directory cannot be listed", slog.Any("err", err))
	}
	for _, dir := range found {
		if dir.Topic != metadata.ClusterMetadata {
			r.addLeftover(dir, image)
		}
	}
}

func (r *Replicas) addLeftover(dir commitlog.Found, image *metadata.Image) {
	r.leftovers = append(r.leftovers, dir)
	if judge(dir, image, r.o.NodeID) == unexplained {
		r.o.Logger.Warn("a directory belongs to no partition of this broker, and may be the only copy of its records; it is kept and not served",
			slog.String("topic", dir.Topic), slog.Int("partition", int(dir.Partition)))
	}
}

// sweep deletes the leftovers that an image accounts for, before its partitions are opened.
func (r *Replicas) sweep(image *metadata.Image) {
	r.leftovers = slices.DeleteFunc(r.leftovers, func(dir commitlog.Found) bool {
		v := judge(dir, image, r.o.NodeID)
		if v == unexplained || v == assigned {
			return v == assigned
		}
		log := r.o.Logger.With(slog.String("topic", dir.Topic), slog.Int("partition", int(dir.Partition)))
		remove := r.o.Dir.Delete
		if v == moved {
			remove = r.o.Dir.DeleteMoved
		}
		if err := remove(dir.Topic, dir.Partition); err != nil {
			log.Error("a leftover directory is not deleted yet", slog.Any("err", err))
			return false
		}
		log.Info("the directory of a deleted or moved partition is deleted")
		return true
	})
}

// abandon closes a partition whose topic has vanished from the metadata without a deletion, and keeps its directory.
func (r *Replicas) abandon(t *metadata.Topic, index int32, p replica, image *metadata.Image) {
	if c := r.coordinators(t.Name); c != nil {
		c.resign(index)
	}
	r.o.Followers.Leave(p.Partition)
	p.Close(kerr.UnknownTopicOrPartition)
	if err := p.log.Close(); err != nil { // the next start recovers it
		r.o.Logger.Error("close a log", slog.String("topic", t.Name), slog.Int("partition", int(index)), slog.Any("err", err))
	}
	r.addLeftover(commitlog.Found{Topic: t.Name, Partition: index, TopicID: t.ID, HasID: true}, image)
}
