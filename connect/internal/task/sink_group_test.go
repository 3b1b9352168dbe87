package task

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

func TestSinkRejoinsIfAPartitionIsAssignedTwice(t *testing.T) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(newDLQCluster(t).ListenAddrs()...), kgo.ConsumerGroup("sink"), kgo.ServerSideBalancer())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, stop := context.WithCancelCause(t.Context())
	defer stop(nil)
	s, in := &Sink{guard: &kafka.MemberGuard{}, owned: map[plugin.Place]bool{}, stopPolling: stop}, map[string][]int32{"in": {0}}
	s.Logger = slog.New(slog.DiscardHandler)
	s.assigned(ctx, cl, in)
	s.revoked(ctx, in)
	s.assigned(ctx, cl, in)
	s.lost(ctx, cl, in)
	if s.assigned(ctx, cl, in); ctx.Err() != nil {
		t.Fatalf("a partition that came back stopped the task: %v", context.Cause(ctx))
	}
	if s.assigned(ctx, cl, in); !errors.Is(context.Cause(ctx), errRejoin) {
		t.Errorf("got %v, want a rejoin", context.Cause(ctx))
	}
}

// A cooperative rebalance that leaves a task its partitions assigns it none, possibly before it has their offsets.
func TestRebalanceDoesNotEndTheWaitForOffsets(t *testing.T) {
	cl, err := kgo.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	s := &Sink{}
	s.guard, s.settled, s.owned = &kafka.MemberGuard{}, make(chan struct{}, 1), map[plugin.Place]bool{}
	partitions := map[string][]int32{"t": {0}}
	s.assigned(t.Context(), cl, partitions)
	if s.assigned(t.Context(), cl, nil); len(s.settled) > 0 {
		t.Fatal("the task has started without its offsets")
	}
	s.setOwned(partitions, false)
	if s.assigned(t.Context(), cl, nil); len(s.settled) == 0 {
		t.Error("a task without partitions waits")
	}
}
