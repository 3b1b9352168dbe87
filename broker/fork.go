package broker

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// setForkAside prepares the directory of a broker that has forked from its cluster for joining it again, once nothing else
// uses the directory. Nothing is deleted.
//
// The cluster may have used the leader epochs of this broker's logs again for other records, so no comparison of epochs finds
// where they diverge. Each log is marked, and then treated like one that is damaged from its start: it is saved aside and
// copied again once a leader answers, unless this broker is the last in its ISR.
func (p *parts) setForkAside(fork *controller.ForkError) error {
	n := p.node
	logs, err := p.dir.Logs()
	if err != nil {
		return err
	}
	for _, l := range logs {
		if l.Topic == metadata.ClusterMetadata {
			continue
		}
		dir := filepath.Join(n.settings.dir, layout.TP{Topic: l.Topic, Partition: l.Partition}.String())
		if err := env.WriteFileAtomic(p.dir.FS(), filepath.Join(dir, layout.DivergedFile), nil); err != nil {
			return err
		}
	}
	kept, err := p.dir.SetAside(metadata.ClusterMetadata, 0)
	if err != nil {
		return err
	}
	n.logger.Error("the cluster has gone on from older metadata than this broker has, as after a restore of the other brokers: "+
		"this broker joins it again, and sets its metadata and its logs aside. They may hold the only copy of later records",
		slog.String("metadata", kept), slog.String("controller", fork.Leader))
	n.settings.cluster.seeds = append(n.settings.cluster.seeds, peer.Voter{Node: -1, Address: fork.Leader})
	return n.removeFiles(epochFile, controller.PositionFile)
}

// removeFiles durably removes files of the data directory, if they are there.
func (n *Node) removeFiles(names ...string) error {
	removed := false
	for _, name := range names {
		path := filepath.Join(n.settings.dir, name)
		if _, err := n.env.FS.Stat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := n.env.FS.Remove(path); err != nil {
			return err
		}
		removed = true
	}
	if !removed {
		return nil
	}
	return n.env.FS.SyncDir(n.settings.dir)
}
