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

// An empty node without seeds bootstraps a cluster immediately: that is how every first broker starts. It cannot know that
// it is really the first broker of an existing cluster, with a replaced disk, until that cluster contacts its address. If
// it has stored nothing by then, it drops its metadata and joins. Otherwise there are two histories, and each may hold the
// only copy of some records, so it keeps everything, refuses writes, and leaves the choice to the operator.
//
// Waiting for such contact at every first start would only narrow the window, because the old cluster may be down.

// conflictFile records in the data directory why the node refuses writes, so that it still refuses them after a restart.
const conflictFile = ".weir_other_cluster"

// rejoinError ends the current run so that the node can restart and join the cluster that claimed it.
type rejoinError struct{ claim controller.Claim }

// Error names the cluster.
func (e *rejoinError) Error() string { return "this node is a member of cluster " + e.claim.Cluster }

// claimState tracks how a running node has handled claims: requests from another cluster that expects a member here.
type claimState struct {
	rejoin chan *rejoinError // capacity 1

	mu         sync.Mutex
	resolved   bool // the node is rejoining, or refuses writes
	lastLogged time.Time
}

// handleClaim handles a request from a cluster that has a member registered at this node's address.
func (cs *components) handleClaim(claim controller.Claim) {
	select {
	case <-cs.serving:
	default:
		return // the image is not up to date yet; the cluster will retry
	}
	cs.claims.mu.Lock()
	defer cs.claims.mu.Unlock()
	n := cs.node
	switch {
	case cs.claims.resolved:
	case !cs.matchesClaim(claim):
		if now := n.env.Clock.Now(); now.Sub(cs.claims.lastLogged) > time.Minute {
			cs.claims.lastLogged = now
			n.logger.Warn("another cluster has a broker at this address, and its requests are refused; start that broker at its new address, "+
				"or run weir cluster remove there", slog.String("cluster", claim.Cluster), slog.String("caller", claim.Caller))
		}
	case cs.canDropMetadata(claim):
		cs.claims.resolved = true
		cs.dir.RefuseWrites(metadata.Refuse(kerr.NotLeaderForPartition, "this node is joining cluster %s", claim.Cluster))
		cs.claims.rejoin <- &rejoinError{claim}
	default:
		reason := cs.conflictMessage(claim)
		if cs.dir.WritesRefused() == nil {
			cs.refuseWrites(reason)
		}
		err := env.WriteFileAtomic(cs.dir.FS(), filepath.Join(n.settings.dir, conflictFile), []byte(reason+"\n"))
		cs.claims.resolved = err == nil // on failure, the next claim retries the write
	}
}

// matchesClaim reports whether this node can be the member that the caller expects. Addresses are reused, and a stale
// address must not stop a broker of another cluster, or a node that is configured with a different identity.
func (cs *components) matchesClaim(claim controller.Claim) bool {
	s := &cs.node.settings
	same := claim.Cluster == cs.dir.ClusterID()
	if claim.Node >= 0 && claim.Node != s.nodeID && (s.hasNodeID || same) {
		return false
	}
	return same || claim.Alone && s.static["cluster.id"] == ""
}

// canDropMetadata reports whether this node's metadata can be dropped without losing data. If so, any partition
// directories belong to the caller's cluster and predate the loss of the metadata log.
func (cs *components) canDropMetadata(claim controller.Claim) bool {
	if !claim.Alone || !cs.controller.Image().Unused() {
		return false
	}
	logs, err := cs.dir.Logs()
	isData := func(l commitlog.LogInfo) bool { return l.Topic != metadata.ClusterMetadata }
	return err == nil && (claim.Cluster == cs.dir.ClusterID() || !slices.ContainsFunc(logs, isData))
}

// conflictMessage explains why this node refuses writes, and what to do.
func (cs *components) conflictMessage(claim controller.Claim) string {
	dir := cs.node.settings.dir
	return fmt.Sprintf("this node refuses writes: it runs as a separate cluster, while cluster %[1]s (at %[2]s) has a broker at its address. "+
		"Records written here are not in that cluster, and can still be read. To rejoin: copy what you need, stop this node, "+
		"move %[3]s aside and keep it, and start with --join %[2]s. To stay separate: run weir cluster remove in that cluster, "+
		"delete the file %[4]s, and restart", claim.Cluster, claim.Caller, dir, filepath.Join(dir, conflictFile))
}

func (cs *components) refuseWrites(reason string) {
	cs.dir.RefuseWrites(metadata.Refuse(kerr.KafkaStorageError, "%s", reason))
	cs.node.logger.Error("two clusters claim this node, so it has stopped accepting writes", slog.String("detail", reason))
}

// readConflict returns why an earlier run refused writes, or "".
func (n *Node) readConflict() (string, error) {
	reason, err := env.ReadFile(n.env.FS, filepath.Join(n.settings.dir, conflictFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(reason)), err
}

// dropMetadata prepares the directory for joining. It must be called once nothing else uses the directory. If a topic was
// created at the last moment, it does nothing, and the next run refuses writes.
func (cs *components) dropMetadata(claim controller.Claim) error {
	if !cs.canDropMetadata(claim) {
		return nil
	}
	n := cs.node
	if err := cs.dir.Delete(metadata.ClusterMetadata, 0); err != nil {
		return err
	}
	stale := []string{epochFile}
	if claim.Cluster != cs.dir.ClusterID() {
		stale = append(stale, layout.MetaFile)
	}
	n.logger.Warn("this node has stored nothing, and a cluster has a broker at its address: joining as that broker",
		slog.String("cluster", claim.Cluster), slog.String("caller", claim.Caller))
	n.settings.clusterID = claim.Cluster
	n.settings.cluster.seeds = []peer.Voter{{Node: -1, Address: claim.Caller}}
	if claim.Node >= 0 {
		n.settings.nodeID, n.settings.hasNodeID = claim.Node, true
	}
	return n.removeFiles(stale...)
}
