package controller

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/weirstream/weir/broker/internal/peer"
)

const (
	// electionPatience is how long nobody may lead the metadata before the voters are asked whether they are there. Most
	// elections are over by then, and one that is not goes on as long as a majority answers.
	electionPatience = 3 * time.Second
	// majorityEvery is how often a change that waits looks for that.
	majorityEvery = 500 * time.Millisecond
)

// decide is Propose for whoever answers a client: it ends when no majority of the voters is left to decide, and says so.
func (c *Controller) decide(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	go c.watchMajority(ctx, end)
	result, err := c.Propose(ctx, cmd)
	r := c.running.Load()
	if r == nil || !errors.Is(err, kerr.RequestTimedOut) {
		return result, err
	}
	// The leader was lost on the way. The client hears of it when there is another one to ask, or when there cannot be one.
	soon, cancel := context.WithTimeout(ctx, 2*electionPatience)
	defer cancel()
	for at, _ := r.node.LeaderAddress(); at == "" && !c.o.Dir.Full() && c.pause(soon, seekLeader); at, _ = r.node.LeaderAddress() {
	}
	if ctx.Err() != nil {
		return result, timedOut(ctx)
	}
	return result, err
}

// watchMajority ends the wait for a change when nobody can lead the metadata.
func (c *Controller) watchMajority(ctx context.Context, end context.CancelCauseFunc) {
	for {
		if r := c.running.Load(); r != nil {
			at, _ := r.node.LeaderAddress()
			if at == "" && c.o.Env.Clock.Now().Sub(r.node.LastContact()) > electionPatience {
				if lost := c.majority(ctx, r); lost != "" {
					end(metadata.Refuse(kerr.RequestTimedOut, "%s", lost))
				}
			}
		}
		if !c.pause(ctx, majorityEvery) {
			return
		}
	}
}

// majority asks the voters of the metadata log whether they are there. Where too few are, it returns what is wrong and what to do.
func (c *Controller) majority(ctx context.Context, r *running) (lost string) {
	all := r.node.Servers()
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	there := map[int32]*atomic.Bool{}
	var asking sync.WaitGroup
	for _, s := range all {
		if s.Suffrage != raft.Voter {
			continue
		}
		answers := new(atomic.Bool)
		there[raftnode.NodeOf(s.ID)] = answers
		if s.ID == r.node.Self().ID || c.o.Peers == nil {
			answers.Store(true)
			continue
		}
		asking.Go(func() {
			var other peer.Introduction
			err := c.o.Peers.Call(ctx, r.node.AddressOf(raftnode.NodeOf(s.ID), string(s.Address)), peer.KeyIntroduce, struct{}{}, &other)
			answers.Store(err == nil && c.isPeer(&other)) // an empty one has no vote to give
		})
	}
	asking.Wait()
	var answer, silent []int32
	for _, node := range slices.Sorted(maps.Keys(there)) {
		if there[node].Load() {
			answer = append(answer, node)
		} else {
			silent = append(silent, node)
		}
	}
	return lostMajority(answer, silent)
}

// lostMajority says what is wrong where the voters that answer are too few, and what to do; else it is empty.
func lostMajority(answer, silent []int32) string {
	all := slices.Sorted(slices.Values(slices.Concat(answer, silent)))
	lack := len(all)/2 + 1 - len(answer)
	if lack <= 0 {
		return ""
	}
	who := fmt.Sprintf("only brokers %s of %s answer", list(answer, " and "), list(all, ", "))
	switch len(answer) {
	case 0:
		who = fmt.Sprintf("none of the brokers %s answers", list(all, ", "))
	case 1:
		who = fmt.Sprintf("only broker %d of %s answers", answer[0], list(all, ", "))
	}
	start := fmt.Sprintf("%d of %s", lack, list(silent, " and "))
	switch lack {
	case len(silent):
		start = list(silent, " and ")
	case 1:
		start = "one of " + list(silent, " and ")
	}
	return fmt.Sprintf("no majority of the voters can be reached: %s; start %s, or see why they cannot be reached", who, start)
}

// list names nodes, with another word before the last one.
func list(nodes []int32, last string) string {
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
