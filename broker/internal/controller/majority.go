package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/metadata"
)

const (
	// electionGracePeriod is how long the metadata log may be leaderless before the voters are probed. Most elections finish
	// by then, and a longer one is waited for as long as a majority responds.
	electionGracePeriod = 3 * time.Second
	// majorityCheckInterval is how often a pending change checks for a lost majority.
	majorityCheckInterval = 500 * time.Millisecond
)

// recoverAdvice is the last resort of a cluster without a majority.
const recoverAdvice = "if most voters have lost their data for good, stop one surviving broker and run weir cluster recover"

// proposeForClient is like Propose, but fails with a descriptive error when no majority of the voters is reachable.
func (c *Controller) proposeForClient(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	go c.watchMajority(ctx, abort)
	result, err := c.Propose(ctx, cmd)
	r := c.running.Load()
	if r == nil || !errors.Is(err, kerr.RequestTimedOut) {
		return result, err
	}
	// The leader was lost during the request. Delay the error until there is a new leader to retry with, or none is possible.
	waitCtx, cancel := context.WithTimeout(ctx, 2*electionGracePeriod)
	defer cancel()
	for at, _ := r.node.LeaderAddress(); at == "" && !c.o.Dir.Full() && c.sleep(waitCtx, leaderBackoff); at, _ = r.node.LeaderAddress() {
	}
	if ctx.Err() != nil {
		return result, timedOut(ctx)
	}
	return result, err
}

// watchMajority cancels a pending change when no leader can be elected.
func (c *Controller) watchMajority(ctx context.Context, abort context.CancelCauseFunc) {
	for {
		if r := c.running.Load(); r != nil {
			at, _ := r.node.LeaderAddress()
			if at == "" && c.o.Env.Clock.Now().Sub(r.node.LastContact()) > electionGracePeriod {
				if lost := c.checkMajority(ctx, r); lost != "" {
					abort(metadata.Refuse(kerr.RequestTimedOut, "%s", lost))
				}
			}
		}
		if !c.sleep(ctx, majorityCheckInterval) {
			return
		}
	}
}

// logLostMajority keeps logging a lost majority while this broker is registered, until ctx is done.
func (c *Controller) logLostMajority(ctx context.Context, r *running) error {
	for c.sleep(ctx, waitLogInterval) {
		if at, _ := r.node.LeaderAddress(); at != "" || c.brokerEpoch.Load() == 0 {
			continue
		}
		if lost := c.checkMajority(ctx, r); lost != "" && ctx.Err() == nil {
			c.o.Logger.Warn("the cluster has no controller", slog.String("detail", lost))
		}
	}
	return nil
}

// checkMajority probes the voters. If too few respond, it returns a message with the problem and the fix.
func (c *Controller) checkMajority(ctx context.Context, r *running) (lost string) {
	all := r.node.Servers()
	reachable := map[int32]*atomic.Bool{}
	var probes sync.WaitGroup
	for _, s := range all {
		if s.Suffrage != raft.Voter {
			continue
		}
		responded := new(atomic.Bool)
		reachable[raftnode.NodeOf(s.ID)] = responded
		if s.ID == r.node.Self().ID || c.o.Peers == nil {
			responded.Store(true)
			continue
		}
		probes.Go(func() {
			other, ok := c.probe(ctx, r.node.AddressOf(raftnode.NodeOf(s.ID), string(s.Address)), probeTimeout)
			responded.Store(ok && c.isPeer(&other)) // an empty node cannot vote
		})
	}
	probes.Wait()
	var responding, silent []int32
	for _, node := range slices.Sorted(maps.Keys(reachable)) {
		if reachable[node].Load() {
			responding = append(responding, node)
		} else {
			silent = append(silent, node)
		}
	}
	return lostMajority(responding, silent)
}

// lostMajority describes the problem and the fix if too few voters respond. Otherwise it returns "".
func lostMajority(responding, silent []int32) string {
	all := slices.Sorted(slices.Values(slices.Concat(responding, silent)))
	needed := len(all)/2 + 1 - len(responding)
	if needed <= 0 {
		return ""
	}
	status := fmt.Sprintf("only brokers %s of %s respond", joinIDs(responding, " and "), joinIDs(all, ", "))
	switch len(responding) {
	case 0:
		status = fmt.Sprintf("none of the brokers %s responds", joinIDs(all, ", "))
	case 1:
		status = fmt.Sprintf("only broker %d of %s responds", responding[0], joinIDs(all, ", "))
	}
	start := fmt.Sprintf("%d of %s", needed, joinIDs(silent, " and "))
	switch needed {
	case len(silent):
		start = joinIDs(silent, " and ")
	case 1:
		start = "one of " + joinIDs(silent, " and ")
	}
	return fmt.Sprintf("no majority of the voters can be reached: %s; start %s, or see why they cannot be reached; %s", status, start, recoverAdvice)
}

// joinIDs formats node ids as a list, with last as the final separator.
func joinIDs(nodes []int32, last string) string {
	var b strings.Builder
	for i, node := range nodes {
		switch {
		case i == 0:
		case i == len(nodes)-1:
			b.WriteString(last)
		default:
			b.WriteString(", ")
		}
		fmt.Fprint(&b, node)
	}
	return b.String()
}
