package raftnode

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/internal/env"
)

// Raft doubles its pause after each failure to replicate, up to ten seconds, and nothing resets that when the node is back.
// A returning broker would wait so long for its metadata, and so would every failover that needs its vote. The pause cannot
// be configured, so the transport does not report such failures: it repeats the request at a fixed interval. That is safe,
// since raft has to cope with late and repeated requests anyway.
const (
	appendRetry   = 100 * time.Millisecond
	snapshotRetry = time.Second
)

// maxRefusals is how often entries are sent again that a node could not store, as on a full disk, before raft tries
// earlier ones.
const maxRefusals = 50

var errNotStored = errors.New("the node has not stored the entries")

// replicate sends entries until the node answers.
func (t *transport) replicate(to raft.Server, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	refusals := 0
	return t.retry(to, args.Term, appendRetry, func(ctx context.Context) error {
		*resp = raft.AppendEntriesResponse{}
		err := t.call(ctx, to, AppendTimeout, kindAppend, args, resp, nil)
		if err != nil || resp.Success || resp.NoRetryBackoff || resp.Term > args.Term {
			return err
		}
		if refusals++; refusals < maxRefusals {
			return errNotStored
		}
		resp.NoRetryBackoff = true
		return nil
	})
}

// retry repeats a request of the leader of a term until it succeeds, or raft has no use for it any more.
func (t *transport) retry(to raft.Server, term uint64, interval time.Duration, send func(ctx context.Context) error) error {
	for {
		ctx := t.book.untilRestart(t.outside, NodeOf(to.ID))
		err := send(ctx)
		if err == nil || !t.replicatesTo(to, term) {
			return err
		}
		env.Sleep(ctx, t.clock, interval)
	}
}

// replicatesTo reports whether this node still leads in a term, and a server is still a member at its address.
func (t *transport) replicatesTo(to raft.Server, term uint64) bool {
	node := t.node.Load()
	if node == nil || t.outside.Err() != nil || node.State() != raft.Leader || node.CurrentTerm() != term {
		return false
	}
	return slices.ContainsFunc(node.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
		return s.ID == to.ID && s.Address == to.Address
	})
}
