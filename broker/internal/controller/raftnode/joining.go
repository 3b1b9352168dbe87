package raftnode

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

var errCatchingUp = errors.New("this node has just joined, and takes no part in elections until it has copied the metadata log")

// heldTimeout stands for an election timeout that never expires.
const heldTimeout = 365 * 24 * time.Hour

// joining keeps a node out of elections until its log has the entry with which it joined.
//
// A node that was emptied joins under its old id, and copies the log from the start. Up to that entry, the vote that its
// configuration shows is that of its predecessor. If the leader fails meanwhile, two such nodes would elect one another,
// and one whose predecessor was the sole voter would elect itself, without the committed entries that follow.
//
// Raft counts its own vote without the transport, so it is the election timer that has to be held.
type joining struct {
	index  uint64
	normal raft.ReloadableConfig
	held   atomic.Bool
}

// hold changes the configuration of a node that has joined at an index; 0 is for one that has not.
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

// missesLeader reports whether the leader of a held node has been silent for too long. Raft forgets it only when the timer fires.
func (j *joining) missesLeader(silence time.Duration) bool {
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
