package raftnode

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// addressBook says where other nodes are reached. Three sources count, in this order: an address at which the node's
// running process was found, the configuration, and what the metadata has recorded. The metadata alone would not do,
// because a new address gets into it only with the help of the node that has moved.
type addressBook struct {
	configured func(node int32) string // "" for none

	mu    sync.Mutex
	nodes map[int32]*entry
}

// entry is what is known of one node.
type entry struct {
	address     string          // "" before the node was found
	incarnation string          // of the process that was found there
	unchanged   context.Context //nolint:containedctx // ends when another process of the node is found
	change      context.CancelFunc
}

// address is where a node is reached.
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

// untilRestart returns a context that ends with parent, which is the same in every call, or when the node is found to
// have started again.
func (b *addressBook) untilRestart(parent context.Context, node int32) context.Context {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.nodes[node]
	if e == nil {
		e = new(entry)
		b.nodes[node] = e
	}
	if e.unchanged == nil {
		e.unchanged, e.change = context.WithCancel(parent)
	}
	return e.unchanged
}

// AddressOf is where a node is reached, given the address that the metadata has recorded for it.
func (n *Node) AddressOf(node int32, recorded string) string {
	return n.transport.book.address(node, recorded)
}

// Knows reports whether a process of a node was found already.
func (n *Node) Knows(node int32, incarnation string) bool {
	b := &n.transport.book
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.nodes[node] != nil && b.nodes[node].incarnation == incarnation
}

// Found notes where a process of a node is. Entries that were on their way to its predecessor are sent again at once.
func (n *Node) Found(node int32, incarnation, address string) {
	b := &n.transport.book
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.nodes[node]; old != nil && old.change != nil {
		old.change()
	}
	b.nodes[node] = &entry{address: address, incarnation: incarnation}
}

var errMoving = errors.New("the address of the node is being changed")

// Readdress changes the address of a member in raft's configuration, and not whether it votes.
//
// Raft v1.8.0 replaces its record of the member under a lock, but reads it without one after a response to AppendEntries
// (updateLastAppended). So responses to requests for the old address become errors meanwhile. Raft sends those requests
// again, and takes the lock before it does.
func (n *Node) Readdress(s raft.Server, to raft.ServerAddress, timeout time.Duration) error {
	// Raft takes no change before the last one is committed, which may need the responses that are about to be held back.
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
