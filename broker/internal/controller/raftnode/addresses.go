package raftnode

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// addressBook resolves the addresses of other nodes. It uses three sources, in this order: the address at which the node's
// running process was found, the configuration, and the metadata. The metadata alone is not enough, because committing a
// new address may require the vote of the node that moved.
type addressBook struct {
	configured func(node int32) string // "" for none

	mu    sync.Mutex
	nodes map[int32]*entry
}

// entry is the discovered address of one node.
type entry struct {
	address     string          // "" before the node was found
	incarnation string          // of the process that was found there
	ctx         context.Context //nolint:containedctx // canceled when another process of the node is found
	cancel      context.CancelFunc
}

// address returns a node's address.
func (b *addressBook) address(node int32, recorded string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if e := b.nodes[node]; e != nil && e.address != "" {
		return e.address
	}
	if b.configured != nil && b.configured(node) != "" {
		return b.configured(node)
	}
	return recorded
}

// untilRestart returns a context that is canceled when the node is found to have restarted. parent must be the same in
// every call.
func (b *addressBook) untilRestart(parent context.Context, node int32) context.Context {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.nodes[node]
	if e == nil {
		e = new(entry)
		b.nodes[node] = e
	}
	if e.ctx == nil {
		e.ctx, e.cancel = context.WithCancel(parent)
	}
	return e.ctx
}

// AddressOf returns a node's address, given the address recorded in the metadata.
func (n *Node) AddressOf(node int32, recorded string) string {
	return n.transport.book.address(node, recorded)
}

// HasAddress reports whether SetAddress was called for this incarnation of a node.
func (n *Node) HasAddress(node int32, incarnation string) bool {
	b := &n.transport.book
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.nodes[node] != nil && b.nodes[node].incarnation == incarnation
}

// SetAddress records where a node's process was found. Requests in flight to its previous process are retried immediately.
func (n *Node) SetAddress(node int32, incarnation, address string) {
	b := &n.transport.book
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.nodes[node]; old != nil && old.cancel != nil {
		old.cancel()
	}
	b.nodes[node] = &entry{address: address, incarnation: incarnation}
}

var errMoving = errors.New("the address of the node is being changed")

// UpdateAddress changes a member's address in the Raft configuration, and keeps its suffrage.
//
// Raft v1.8.0 replaces its record of the member under a lock, but reads it without one after a response to AppendEntries
// (updateLastAppended). So responses to requests for the old address become errors meanwhile. Raft sends those requests
// again, and takes the lock before it does.
func (n *Node) UpdateAddress(s raft.Server, to raft.ServerAddress, timeout time.Duration) error {
	// Raft accepts no change until the previous one is committed, which may need the responses that are about to be dropped.
	if err := n.Barrier(timeout).Error(); err != nil {
		return err
	}
	t := n.transport
	t.mu.Lock()
	t.moving[s.ID] = to
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.moving, s.ID)
	}()
	if s.Suffrage == raft.Voter {
		return n.AddVoter(s.ID, to, 0, timeout).Error()
	}
	return n.AddNonvoter(s.ID, to, 0, timeout).Error()
}
