package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// GroupSummary is one entry in a list of groups.
type GroupSummary struct {
	Name         string `json:"name"`
	State        string `json:"state"`
	ProtocolType string `json:"protocol_type"`
	Coordinator  int32  `json:"coordinator"`
}

// PartitionLag is a group's progress in one partition.
type PartitionLag struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"` // -1 if the group has not committed an offset
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"` // without a commit, from the start of the log; -1 if unknown
	Member    string `json:"member,omitempty"`
	Host      string `json:"host,omitempty"`
	// NextMs is the timestamp of the next record, if a [Lookahead] has found it, and otherwise 0.
	NextMs int64 `json:"-"`
}

// Group is a consumer group with its lag.
type Group struct {
	Name     string         `json:"name"`
	State    string         `json:"state"`
	Protocol string         `json:"protocol"`
	Members  int            `json:"members"`
	TotalLag int64          `json:"total_lag"`
	Lag      []PartitionLag `json:"lag"`
	Details  []Member       `json:"-"`
}

// ListGroups returns all groups, sorted by name.
func ListGroups(ctx context.Context, adm *kadm.Client) ([]GroupSummary, error) {
	groups, err := adm.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	list := []GroupSummary{}
	for _, g := range groups.Sorted() {
		list = append(list, GroupSummary{g.Group, g.State, g.ProtocolType, g.Coordinator})
	}
	return list, nil
}

// lookaheadTime bounds how long [DescribeGroups] reads ahead of the groups.
const lookaheadTime = 2 * time.Second

// DescribeGroups returns the state and lag of groups, sorted by name. It fails if one does not exist. It omits the topics
// that the user may not describe.
func DescribeGroups(ctx context.Context, client *kgo.Client, names ...string) ([]Group, error) {
	var groups []*GroupState
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		groups = append(groups, &GroupState{Name: name})
	}
	ReadGroups(ctx, client, groups)
	topics := []string{}
	for _, g := range groups {
		switch {
		case errors.Is(g.Err, kerr.GroupIDNotFound):
			return nil, fmt.Errorf("group %s %w; weir group list shows those that do", g.Name, ErrNotFound)
		case g.Err != nil:
			return nil, fmt.Errorf("group %s: %w", g.Name, g.Err)
		}
		topics = append(topics, g.Topics...)
	}
	slices.Sort(topics)
	logs, err := DescribeLogs(ctx, client, slices.Compact(topics))
	if err != nil {
		return nil, err
	}
	_ = logs.ReadOffsets(ctx, client) // the partitions that failed have a lag of -1
	list, lags := make([]Group, len(groups)), make([][]PartitionLag, len(groups))
	for i, g := range groups {
		lags[i] = g.Lag(logs)
	}
	new(Lookahead).Refine(ctx, client, logs, lags, lookaheadTime)
	for i, g := range groups {
		list[i] = Group{Name: g.Name, State: g.State, Protocol: g.Protocol, Members: len(g.Members), Lag: lags[i], Details: g.Members}
		for _, p := range lags[i] {
			list[i].TotalLag += max(p.Lag, 0)
		}
	}
	return list, ctx.Err()
}
