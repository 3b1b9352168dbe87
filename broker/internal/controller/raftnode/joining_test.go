package raftnode

import (
	"encoding/json"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// TestAJoiningNodeStaysOutOfElections uses a node that joined at index 2, and whose only entry makes it the sole voter.
func TestAJoiningNodeStaysOutOfElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Clock: env.RealClock(), ID: 1, Address: "node-1", Logger: slog.New(slog.DiscardHandler)}
		node, err := Start(t.Context(), o, inMemory{joinedAt: 2}, &raft.MockFSM{})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = node.Stop() }()
		receive := func(kind string, request any) error {
			data, err := json.Marshal(request)
			if err == nil {
				_, err = node.Receive(t.Context(), &peer.Raft{Kind: kind, Request: data})
			}
			return err
		}
		leader := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("2"), Addr: []byte("node-2")}
		err = receive(kindAppend, raft.AppendEntriesRequest{RPCHeader: leader, Term: 2})
		if at, _ := node.LeaderAddress(); err != nil || at != "node-2" {
			t.Fatalf("after a heartbeat the leader is at %q: %v", at, err)
		}
		time.Sleep(time.Minute) // simulated time, in which no election may start
		if at, _ := node.LeaderAddress(); at != "" {
			t.Errorf("it still names the silent leader at %s", at)
		}
		if node.State() != raft.Follower || node.Sole() {
			t.Fatalf("before it has caught up it is %s; sole voter: %t", node.State(), node.Sole())
		}
		for _, kind := range []string{kindVote, kindPreVote, kindTimeout} {
			if err := receive(kind, struct{}{}); !errors.Is(err, errCatchingUp) {
				t.Errorf("%s: %v", kind, err)
			}
		}

		if err := receive(kindAppend, raft.AppendEntriesRequest{
			RPCHeader: leader, Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 2, Term: 2, Type: raft.LogNoop}},
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // until its election timer has fired
		if node.State() != raft.Leader {
			t.Errorf("after it has caught up it is %s", node.State())
		}
	})
}

// inMemory are empty stores that remember an index from an earlier start.
type inMemory struct{ joinedAt uint64 }

func (inMemory) Raft() (raft.LogStore, raft.StableStore, raft.SnapshotStore) {
	return raft.NewInmemStore(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
}
func (inMemory) Fresh() bool        { return true }
func (inMemory) Join(uint64) error  { return nil }
func (inMemory) Member() bool       { return false }
func (s inMemory) JoinedAt() uint64 { return s.joinedAt }
