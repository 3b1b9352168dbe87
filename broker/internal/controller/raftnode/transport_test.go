package raftnode

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// TestInvalidRequestsNeverReachRaft checks that a request from another cluster or a later version cannot crash this node.
func TestInvalidRequestsNeverReachRaft(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		cluster, kind, request string
		want                   error
	}{
		"valid":              {"c", kindAppend, `{"Entries":[{"Index":1,"Type":0}]}`, context.Canceled}, // it waits for raft
		"of another cluster": {"d", kindAppend, `{}`, kerr.InconsistentClusterID},
		"of an unknown kind": {"c", "gossip", `{}`, kerr.InvalidRequest},
		"no request at all":  {"c", kindVote, `[`, kerr.InvalidRequest},
		"without its entry":  {"c", kindAppend, `{"Entries":[null]}`, kerr.InvalidRequest},
		"an unknown entry":   {"c", kindAppend, `{"Entries":[{"Index":1,"Type":77}]}`, kerr.InvalidRequest},
	} {
		tr := newTransport(t.Context(), &Options{ClusterID: "c", Clock: env.RealClock(), ID: 1, Address: "a:1"})
		if _, err := tr.receive(canceled, &peer.Raft{Cluster: c.cluster, Kind: c.kind, Request: json.RawMessage(c.request)}); !errors.Is(err, c.want) {
			t.Errorf("a request %s: %v, want %v", name, err, c.want)
		}
	}
}

func TestStandaloneTransportHasNoPeers(t *testing.T) {
	s := newTransport(t.Context(), &Options{Clock: env.RealClock(), ID: 1, Address: "node-1"})
	for _, err := range []error{
		s.AppendEntries("2", "x", new(raft.AppendEntriesRequest), new(raft.AppendEntriesResponse)), s.RequestVote("2", "x", nil, nil), s.RequestPreVote("2", "x", nil, nil),
		s.InstallSnapshot("2", "x", new(raft.InstallSnapshotRequest), nil, strings.NewReader("")), s.TimeoutNow("2", "x", nil, nil),
	} {
		if !errors.Is(err, errNoPeers) {
			t.Error(err)
		}
	}
	if s.LocalAddr() != "node-1" || s.DecodePeer(s.EncodePeer("2", "x")) != "x" {
		t.Error("addresses")
	}
}

func TestOnlyAHeartbeatOfTheCurrentTermBypassesTheInbox(t *testing.T) {
	o := Options{Clock: env.RealClock(), ID: 1, Address: "node-1", Logger: slog.New(slog.DiscardHandler)}
	node, err := Start(t.Context(), o, inMemory{joinedAt: 2}, &raft.MockFSM{}) // it stays a follower in term 1
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Stop() }()
	for term, want := range map[uint64]bool{1: true, 2: false} {
		if got := node.transport.bypassesInbox(&raft.AppendEntriesRequest{Term: term}); got != want {
			t.Errorf("a heartbeat of term %d bypasses it: %t", term, got)
		}
	}
}

func TestRaftLoggerLowersLevels(t *testing.T) {
	var out strings.Builder
	l := hclog.Logger(&raftLogger{to: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})), name: "raft"})
	l = l.Named("x").With("k", 1).ResetNamed("y")
	l.Trace("t")
	l.Debug("d", "n", 2)
	l.Info("i", "servers", hclog.Fmt("%d-%d", 1, 2))
	l.Warn("w")
	l.Error("e", "odd")
	l.Log(hclog.NoLevel, "n")
	want := `level=DEBUG msg=raft event=t k=1
level=DEBUG msg=raft event=d k=1 n=2
level=DEBUG msg=raft event=i k=1 servers=1-2
level=INFO msg=raft event=w k=1
level=WARN msg=raft event=e k=1
level=DEBUG msg=raft event=n k=1
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
	if l.Name() != "y" || l.IsTrace() || l.IsDebug() || !l.IsInfo() || !l.IsWarn() || !l.IsError() || l.GetLevel() != hclog.Info || len(l.ImpliedArgs()) != 2 {
		t.Error("levels")
	}
	l.SetLevel(hclog.Trace)
	l.StandardLogger(nil).Print("discarded")
}

// TestARequestForAnotherNodeIsRefused covers two brokers that swapped addresses: one must not vote for both.
func TestARequestForAnotherNodeIsRefused(t *testing.T) {
	tr := newTransport(t.Context(), &Options{ClusterID: "c", Clock: env.RealClock(), ID: 1})
	_, err := tr.receive(t.Context(), &peer.Raft{Cluster: "c", To: new(int32(2)), Kind: kindVote, Request: json.RawMessage(`{}`)})
	if !errors.Is(err, kerr.InvalidRequest) {
		t.Error(err)
	}
}
