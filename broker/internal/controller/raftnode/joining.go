package raftnode

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

var errCatchingUp = errors.New("this node has just joined, and takes no part in elections until it has replicated the metadata log")

// heldTimeout is an election timeout that effectively never expires.
const heldTimeout = 365 * 24 * time.Hour

// joining keeps a node out of elections until its log has the entry with which it joined.
//
// A wiped node joins under its old id, and replicates the log from the start. Until it reaches that entry, its
// configuration shows its predecessor's vote. If the leader failed in that window, two such nodes could elect each other,
// and one whose predecessor was the sole voter would elect itself, without the committed entries that follow.
//
// Raft counts its own vote without the transport, so it is the election timer that has to be held.
type joining struct {
	index  uint64
	normal raft.ReloadableConfig
	held   atomic.Bool
}

// hold disables the election timer of a node that joined at index. It does nothing if index is 0.
func (j *joining) hold(conf *raft.Config, index uint64) {
	if index == 0 {
		return
	}
	j.index = index
	j.normal = raft.ReloadableConfig{
		TrailingLogs: conf.TrailingLogs, SnapshotInterval: conf.SnapshotInterval, SnapshotThreshold: conf.SnapshotThreshold,
		HeartbeatTimeout: conf.HeartbeatTimeout, ElectionTimeout: conf.ElectionTimeout,
	}
	conf.HeartbeatTimeout, conf.ElectionTimeout = heldTimeout, heldTimeout
	j.held.Store(true)
}

// leaderTimedOut reports whether a held node's leader has been silent for too long. Raft only notices when its timer fires.
func (j *joining) leaderTimedOut(silence time.Duration) bool {
	return j.held.Load() && silence > 2*j.normal.HeartbeatTimeout
}

// release ends the hold if the node has caught up.
func (j *joining) release(node *raft.Raft) error {
	if !j.held.Load() || node == nil || node.LastIndex() < j.index {
		return nil
	}
	if err := node.ReloadConfig(j.normal); err != nil {
		return fmt.Errorf("start the election timer: %w", err)
	}
	j.held.Store(false)
	return nil
}
