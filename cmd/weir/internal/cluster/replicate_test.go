package cluster

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// topicOf is a topic whose partitions have these replicas.
func topicOf(name string, replicas ...[]int32) kadm.TopicDetail {
	t := kadm.TopicDetail{Topic: name, Partitions: kadm.PartitionDetails{}}
	for i, r := range replicas {
		t.Partitions[int32(i)] = kadm.PartitionDetail{Topic: name, Partition: int32(i), Replicas: r}
	}
	return t
}

func TestPlanMovesNoMoreThanItMust(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		has     [][]int32
		brokers []int32 // those out of service are negative
		want    int
		next    map[int32][]int32
	}{
		"no number takes none away":  {[][]int32{{1, 2, 3, 4}, {4, 1}}, []int32{1, 2, 3, 4}, 0, map[int32][]int32{1: {4, 1, 2}}},
		"a broker is away":           {[][]int32{{1, 2}, {2, 3}}, []int32{1, 2, -3}, 0, nil},
		"a broker without any is":    {[][]int32{{1}, {2, 1}}, []int32{1, 2, -3}, 0, map[int32][]int32{0: {1, 2}}},
		"less than nothing":          {[][]int32{{1}}, []int32{1}, -1, nil},
		"a node gets company":        {[][]int32{{1}, {1}}, []int32{1, 2, 3}, 3, map[int32][]int32{0: {1, 2, 3}, 1: {1, 2, 3}}},
		"new ones go where few are":  {[][]int32{{1}, {1}}, []int32{1, 2, 3}, 2, map[int32][]int32{0: {1, 2}, 1: {1, 3}}},
		"nothing changes":            {[][]int32{{3, 1}}, []int32{1, 2, 3}, 2, map[int32][]int32{}},
		"a lost broker is replaced":  {[][]int32{{4, 1}, {1, 2}}, []int32{1, 2, 3}, 2, map[int32][]int32{0: {1, 3}}},
		"the preferred leader stays": {[][]int32{{3, 1, 2}}, []int32{1, 2, 3}, 1, map[int32][]int32{0: {3}}},
		"more replicas than brokers": {[][]int32{{1}}, []int32{1, 2}, 3, nil},
	} {
		t.Run(name, func(t *testing.T) {
			all := kadm.TopicDetails{"t": topicOf("t", c.has...)}
			var members []Broker
			for _, b := range c.brokers {
				members = append(members, Broker{Node: max(b, -b), Serves: b > 0})
			}
			plan, stuck, err := Plan(all, all, members, c.want)
			if (err != nil) != (c.next == nil) || len(stuck) > 0 {
				t.Fatal(stuck, err)
			}
			if !maps.EqualFunc(plan["t"], c.next, slices.Equal) {
				t.Errorf("%v, want %v", plan["t"], c.next)
			}
		})
	}
}

// TestPlanNamesWhatHasNobodyToCopyFrom: its replicas were on brokers that are gone for good.
func TestPlanNamesWhatHasNobodyToCopyFrom(t *testing.T) {
	t.Parallel()
	lost := topicOf("t", []int32{3}, []int32{1})
	lost.Partitions[0] = kadm.PartitionDetail{Topic: "t", Replicas: []int32{3}, Leader: -1}
	all := kadm.TopicDetails{"t": lost}
	plan, stuck, err := Plan(all, all, []Broker{{Node: 1, Serves: true}, {Node: 2, Serves: true}}, 0)
	if err != nil || !slices.Equal(stuck, []string{"t-0"}) || !maps.EqualFunc(plan["t"], map[int32][]int32{1: {1, 2}}, slices.Equal) {
		t.Error(plan, stuck, err)
	}
}
