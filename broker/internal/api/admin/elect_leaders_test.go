package admin_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/admin"
	"github.com/weirstream/weir/broker/internal/metadata"
)

func TestElectLeadersReportsEachPartition(t *testing.T) {
	c := newCluster(t)
	c.register(2)
	c.must(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "a", ID: metadata.ID{1}, Assignments: [][]int32{{1, 2}, {2}}}, {Name: "b", ID: metadata.ID{2}, Assignments: [][]int32{{1}}}}})
	fence := func(id int32, fenced bool) func() {
		return func() {
			b, _ := c.img.Broker(id)
			if fenced {
				c.must(metadata.FenceBroker{ID: id, Epoch: b.Epoch})
				return
			}
			c.must(metadata.UnfenceBroker{ID: id, Epoch: b.Epoch})
		}
	}
	one := []kmsg.ElectLeadersRequestTopic{{Topic: "a", Partitions: []int32{0, 1, 2, -1}}, {Topic: "c", Partitions: []int32{0}}}
	for _, tc := range []struct {
		before func()
		topics []kmsg.ElectLeadersRequestTopic
		kind   int8
		want   string
	}{
		{func() {}, one, 0, "a 0:ELECTION_NOT_NEEDED 1:ELECTION_NOT_NEEDED 2:UNKNOWN_TOPIC_OR_PARTITION -1:UNKNOWN_TOPIC_OR_PARTITION c 0:UNKNOWN_TOPIC_OR_PARTITION "},
		{func() {}, nil, 0, "a b "},
		{fence(1, true), nil, 0, "a 0:PREFERRED_LEADER_NOT_AVAILABLE b 0:PREFERRED_LEADER_NOT_AVAILABLE "},
		{func() {}, nil, 1, "a b 0:ELIGIBLE_LEADERS_NOT_AVAILABLE "},
		{fence(1, false), one[:1], 0, "a 0:PREFERRED_LEADER_NOT_AVAILABLE 1:ELECTION_NOT_NEEDED 2:UNKNOWN_TOPIC_OR_PARTITION -1:UNKNOWN_TOPIC_OR_PARTITION "},
	} {
		tc.before()
		resp := roundTrip[*kmsg.ElectLeadersResponse](t, admin.ElectLeaders(c.Deps), client(), &kmsg.ElectLeadersRequest{Version: 2, ElectionType: tc.kind, Topics: tc.topics})
		got := ""
		for _, topic := range resp.Topics {
			got += topic.Topic + " "
			for _, p := range topic.Partitions {
				got += fmt.Sprintf("%d:%s ", p.Partition, code(p.ErrorCode))
			}
		}
		if got != tc.want || resp.ErrorCode != 0 {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestElectLeadersRequiresAlterOnCluster(t *testing.T) {
	c := newCluster(t)
	c.Authorizer = denyTopic("")
	resp := roundTrip[*kmsg.ElectLeadersResponse](t, admin.ElectLeaders(c.Deps), client(), &kmsg.ElectLeadersRequest{Version: 2})
	if code(resp.ErrorCode) != "CLUSTER_AUTHORIZATION_FAILED" || len(resp.Topics) != 0 {
		t.Errorf("%+v", resp)
	}
}
