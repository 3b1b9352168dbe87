package replicamanager

import (
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/commitlog/epochs"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
)

// A leftover is the directory of a partition that the metadata does not assign to this broker. Mostly its topic was deleted,
// or the partition was moved, while the broker was away. But the metadata may as well have been lost, or restored from a
// backup, and then the directory is the only copy of its records. So a leftover is deleted only on proof; that its topic
// is unknown is none. Directories whose names end in -stray are not partitions, and are never deleted.

// leftover is such a directory.
type leftover struct {
	commitlog.Found
	epoch    int32 // the latest leader epoch that its checkpoint has; it may be too low
	reported bool
}

// verdict is what the metadata says about a directory.
type verdict int

const (
	unexplained verdict = iota // it stays, and is looked at again with the next image
	assigned                   // it is a replica of this broker
	deleted                    // its topic was deleted
	moved                      // its partition is complete on other brokers
)

// judge compares a directory with a current image.
func judge(dir leftover, image *metadata.Image, node int32) verdict {
	t, _ := image.Topic(dir.Topic)
	p, exists := image.Partition(dir.Topic, dir.Partition)
	switch {
	case dir.Diverged && (!exists || roleOf(p, node) == none): // the image is of another history, and proves nothing
	case dir.HasID && image.WasDeleted(dir.TopicID):
		return deleted
	case exists && roleOf(p, node) != none: // under another topic id it is set aside when the partition is opened
		return assigned
	case dir.Blank: // no proof can be found for it, and none is needed
		return deleted
	case exists && dir.HasID && t.ID == dir.TopicID && complete(p, dir.epoch):
		return moved
	}
	return unexplained
}

// complete reports whether all replicas of a partition have what a former one had in a leader epoch. An unclean election since
// then was an order to go on without its records, not to erase them.
func complete(p *metadata.Partition, epoch int32) bool {
	return p.Leader >= 0 && len(p.ISR) == len(p.Replicas) && p.UncleanEpoch <= epoch
}

// findLeftovers lists the directories once, at the start. Later ones come from abandon.
func (r *Replicas) findLeftovers(image *metadata.Image) {
	found, err := r.o.Dir.Logs()
	if err != nil {
		r.o.Logger.Warn("data directory cannot be listed", slog.Any("err", err))
	}
	for _, dir := range found {
		if dir.Topic != metadata.ClusterMetadata && judge(leftover{Found: dir}, image, r.o.NodeID) != assigned {
			r.addLeftover(dir)
		}
	}
}

func (r *Replicas) addLeftover(dir commitlog.Found) {
	var history epochs.History
	name := filepath.Join(r.o.Dir.Path(), layout.TP{Topic: dir.Topic, Partition: dir.Partition}.String(), layout.EpochFile)
	epoch := int32(0) // without the file, the one that keeps most
	if data, err := env.ReadFile(r.o.Dir.FS(), name); err == nil && history.Decode(data) == nil {
		epoch, _ = history.Latest()
	}
	r.leftovers = append(r.leftovers, &leftover{Found: dir, epoch: max(epoch, 0)})
}

// sweep deletes the leftovers that an image accounts for, before its partitions are opened.
func (r *Replicas) sweep(image *metadata.Image) {
	var gone []layout.TP
	for _, dir := range r.leftovers {
		if judge(*dir, image, r.o.NodeID) == deleted {
			gone = append(gone, layout.TP{Topic: dir.Topic, Partition: dir.Partition})
		}
	}
	r.forget(gone)
	r.leftovers = slices.DeleteFunc(r.leftovers, func(dir *leftover) bool {
		v := judge(*dir, image, r.o.NodeID)
		log := r.o.Logger.With(slog.String("topic", dir.Topic), slog.Int("partition", int(dir.Partition)))
		if v == unexplained && !dir.reported {
			dir.reported = true
			log.Warn("a directory belongs to no partition of this broker, and may be the only copy of its records; it is kept and not served")
		}
		if v == unexplained || v == assigned {
			return v == assigned
		}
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

// abandon closes a partition that is no longer this broker's, and keeps its directory as a leftover.
func (r *Replicas) abandon(t *metadata.Topic, index int32, p replica, cause error) {
	if c := r.coordinators(t.Name); c != nil {
		c.resign(index)
	}
	r.o.Followers.Leave(p.Partition)
	p.Close(cause)
	if err := p.log.Close(); err != nil { // the next start recovers it
		r.o.Logger.Error("close a log", slog.String("topic", t.Name), slog.Int("partition", int(index)), slog.Any("err", err))
	}
	r.addLeftover(commitlog.Found{Topic: t.Name, Partition: index, TopicID: t.ID, HasID: true})
}
