package controller

import (
	"context"
	"errors"
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
)

func (c *Controller) grown(entries, bytes int) {
	n, size := c.entries.Add(int64(entries)), c.bytes.Add(int64(bytes))
	if n < int64(c.o.SnapshotEntries) && size < c.o.SnapshotBytes {
		return
	}
	select {
	case c.snapshot <- struct{}{}:
	default: // one is due already
	}
}

// takeSnapshots takes those that are due until ctx ends.
func (c *Controller) takeSnapshots(ctx context.Context, node *raftnode.Node) error {
	select {
	case <-c.ready:
	case <-ctx.Done():
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.snapshot:
			c.takeSnapshot(node)
		}
	}
}

func (c *Controller) takeSnapshot(node *raftnode.Node) {
	entries, bytes := c.entries.Load(), c.bytes.Load()
	err := node.Snapshot().Error()
	if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) || errors.Is(err, raft.ErrRaftShutdown) {
		c.entries.Add(-entries)
		c.bytes.Add(-bytes)
		return
	}
	// It stays due: the next change of the metadata asks for it again.
	if !c.o.Dir.Full() {
		c.o.Logger.Warn("metadata snapshot was not taken", slog.Any("error", err))
	}
}
