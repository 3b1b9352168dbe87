package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// An empty node that is told of no cluster bootstraps one at once: that is how every first broker starts. It cannot know
// that it is the first broker of an older cluster with a new disk, until that cluster calls at its address. If it has stored
// nothing by then, it drops its metadata and joins. If it has, there are two histories and each may hold the only copy of
// some records, so it keeps everything, refuses writes, and leaves the choice to the operator.
//
// Waiting at every first start for such a call would only make the window smaller: the old cluster may be down meanwhile.

// conflictFile is in the data directory of a node that refuses writes, and says why. It makes that outlast a restart.
const conflictFile = ".weir_other_cluster"

// rejoinError ends a run after which the node joins the cluster that has called.
type rejoinError struct{ claim controller.Claim }

// Error names the cluster.
func (e *rejoinError) Error() string { return "this node is a member of cluster " + e.claim.Cluster }

// claims is what a running node has made of the calls of other clusters.
type claims struct {
	rejoin chan *rejoinError // has room for one

	mu       sync.Mutex
	settled  bool // the node rejoins, or refuses writes
	reported time.Time
}

// claimed handles a call of a cluster that has a member at this node's address.
func (p *parts) claimed(claim controller.Claim) {
	select {
	case <-p.serving:
	default:
		return // the image is not current yet, and the cluster calls again
	}
	p.claims.mu.Lock()
	defer p.claims.mu.Unlock()
	n := p.node
	switch {
	case p.claims.settled:
	case !p.mayBeMeant(claim):
		if now := n.env.Clock.Now(); now.Sub(p.claims.reported) > time.Minute {
			p.claims.reported = now
			n.logger.Warn("another cluster has a broker at this address, and its requests are refused; start that broker at its new address, "+
				"or run weir cluster remove there", slog.String("cluster", claim.Cluster), slog.String("caller", claim.Caller))
		}
	case p.storesNothing(claim):
		p.claims.settled = true
		p.dir.RefuseWrites(metadata.Refuse(kerr.NotLeaderForPartition, "this node is joining cluster %s", claim.Cluster))
		p.claims.rejoin <- &rejoinError{claim}
	default:
		why := p.conflict(claim)
		if p.dir.WritesRefused() == nil {
			p.refuseWrites(why)
		}
		err := env.WriteFileAtomic(p.dir.FS(), filepath.Join(n.settings.dir, conflictFile), []byte(why+"\n"))
		p.claims.settled = err == nil // else the next call tries again
	}
}

// mayBeMeant reports whether this node can be the member that the caller expects. Addresses are reused, and a stale one must
// not stop a broker of another cluster, or a node whose configuration says that it is another one.
func (p *parts) mayBeMeant(claim controller.Claim) bool {
	s := &p.node.settings
	same := claim.Cluster == p.dir.ClusterID()
	if claim.Node >= 0 && claim.Node != s.nodeID && (s.named || same) {
		return false
	}
	return same || claim.Alone && s.fixed["cluster.id"] == ""
}

// storesNothing reports whether the metadata of this node can be dropped without a loss. Directories of partitions are then
// those of the caller's cluster, from before the metadata log was lost, or there are none.
func (p *parts) storesNothing(claim controller.Claim) bool {
	if !claim.Alone || !p.controller.Image().Unused() {
		return false
	}
	logs, err := p.dir.Logs()
	isData := func(l commitlog.Found) bool { return l.Topic != metadata.ClusterMetadata }
	return err == nil && (claim.Cluster == p.dir.ClusterID() || !slices.ContainsFunc(logs, isData))
}

// conflict says why this node refuses writes, and what to do.
func (p *parts) conflict(claim controller.Claim) string {
	dir := p.node.settings.dir
	return fmt.Sprintf("this node refuses writes: it runs as a cluster of its own, while cluster %[1]s (at %[2]s) has a broker at its address. "+
		"Records written here are not in that cluster, and can still be read. To rejoin: copy what you need, stop this node, "+
		"move %[3]s aside and keep it, and start with --join %[2]s. To go on separately: run weir cluster remove in that cluster, "+
		"delete the file %[4]s, and restart", claim.Cluster, claim.Caller, dir, filepath.Join(dir, conflictFile))
}

func (p *parts) refuseWrites(why string) {
	p.dir.RefuseWrites(metadata.Refuse(kerr.KafkaStorageError, "%s", why))
	p.node.logger.Error("two clusters claim this node, and it has stopped taking writes", slog.String("detail", why))
}

// readConflict returns why an earlier run has refused writes, or "".
func (n *Node) readConflict() (string, error) {
	why, err := env.ReadFile(n.env.FS, filepath.Join(n.settings.dir, conflictFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(why)), err
}

// dropMetadata prepares the directory for joining, once nothing else uses it. If a topic was created at the last moment it
// does nothing, and the next run refuses writes.
func (p *parts) dropMetadata(claim controller.Claim) error {
	if !p.storesNothing(claim) {
		return nil
	}
	n := p.node
	if err := p.dir.Delete(metadata.ClusterMetadata, 0); err != nil {
		return err
	}
	stale := []string{epochFile}
	if claim.Cluster != p.dir.ClusterID() {
		stale = append(stale, layout.MetaFile)
	}
	n.logger.Warn("this node has stored nothing, and a cluster has a broker at its address: it joins as that broker",
		slog.String("cluster", claim.Cluster), slog.String("caller", claim.Caller))
	n.settings.clusterID = claim.Cluster
	n.settings.cluster.seeds = []peer.Voter{{Node: -1, Address: claim.Caller}}
	if claim.Node >= 0 {
		n.settings.nodeID, n.settings.named = claim.Node, true
	}
	return n.removeFiles(stale...)
}
