package client

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams/internal/assign"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// membership is as whom the group has given the worker its partitions. A member that is put out of the group while it
// joins again becomes another one, and the client keeps its partitions as if nobody had had them meanwhile.
type membership struct {
	worker runtime.Rebalancer
	held   map[runtime.TP]bool // touched by the callbacks of the group only, of which one runs at a time
	member atomic.Pointer[string]
	stale  func() bool // reports whether the balancer rejected the last assignment
}

// renew takes the partitions away and gives them back if they were out of the worker's hands: their tasks go on where the
// group is by now.
func (m *membership) renew(ctx context.Context, cl *kgo.Client) {
	member, _ := cl.GroupMetadata()
	before := m.member.Swap(&member)
	if len(m.held) == 0 || *before == member {
		return
	}
	held := slices.Collect(maps.Keys(m.held))
	m.worker.Lost(ctx, held)
	m.worker.Assigned(ctx, held)
}

func (m *membership) assigned(ctx context.Context, cl *kgo.Client, tps map[string][]int32) {
	m.renew(ctx, cl)
	if m.stale() {
		return // an empty assignment would make the worker ready
	}
	for _, tp := range list(tps) {
		m.held[tp] = true
	}
	m.worker.Assigned(ctx, list(tps))
}

func (m *membership) revoked(ctx context.Context, cl *kgo.Client, tps map[string][]int32) {
	m.renew(ctx, cl)
	for _, tp := range list(tps) {
		delete(m.held, tp)
	}
	m.worker.Revoked(ctx, list(tps))
}

func (m *membership) lost(ctx context.Context, _ *kgo.Client, tps map[string][]int32) {
	clear(m.held)
	m.worker.Lost(ctx, list(tps))
}

// holds keeps back what was done as another member. The group would take it, in the generation of this one.
func (m *membership) holds(member string) error {
	if given := m.member.Load(); given != nil && *given != member {
		return fmt.Errorf("the group went on without this member: %w", kerr.UnknownMemberID)
	}
	return nil
}

// Uses reports whether a member of the group may use an internal topic, and returns its [Options.Version]. A member
// whose subscription does not say may use any topic: it is of an older release, or the group is rebalancing.
func Uses(m kadm.DescribedGroupMember, topic string) (version string, uses bool) {
	var data userData
	meta, ok := m.Join.AsConsumer()
	if !ok || json.Unmarshal(meta.UserData, &data) != nil {
		return "", true
	}
	layout := unpack(data.Topology, meta.Topics).Layout
	return data.Version, len(layout) == 0 || slices.ContainsFunc(layout, func(s assign.Subtopology) bool {
		return slices.Contains(slices.Concat(s.Changelogs, s.Sources, s.Writes), topic)
	})
}
