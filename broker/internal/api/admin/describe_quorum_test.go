package admin_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/admin"
)

func TestDescribeQuorumReturnsVotersAndObservers(t *testing.T) {
	c := newCluster(t)
	topics := []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}, {Partition: 1}}},
		{Topic: "a", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}}},
	}
	describe := func() *kmsg.DescribeQuorumResponse {
		return roundTrip[*kmsg.DescribeQuorumResponse](t, admin.DescribeQuorum(c.Deps), client(), &kmsg.DescribeQuorumRequest{Version: 2, Topics: topics})
	}
	resp := describe()
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 || p.LeaderID != 1 || p.LeaderEpoch != 7 || p.HighWatermark != 9 || len(p.CurrentVoters) != 1 ||
		len(p.Observers) != 1 {
		t.Fatalf("%+v", p)
	}
	if v, o := p.CurrentVoters[0], p.Observers[0]; v.ReplicaID != 1 || v.LogEndOffset != 9 || v.LastFetchTimestamp != 1 ||
		o.ReplicaID != 2 || o.LogEndOffset != 4 || o.LastCaughtUpTimestamp != -1 {
		t.Errorf("%+v %+v", v, o)
	}
	if len(resp.Nodes) != 1 || resp.Nodes[0].NodeID != 1 || resp.Nodes[0].Listeners[0].Port != 9093 {
		t.Errorf("nodes %+v", resp.Nodes)
	}
	for _, p := range []kmsg.DescribeQuorumResponseTopicPartition{resp.Topics[0].Partitions[1], resp.Topics[1].Partitions[0]} {
		if code(p.ErrorCode) != "UNKNOWN_TOPIC_OR_PARTITION" {
			t.Errorf("%+v", p)
		}
	}
	c.Authorizer = denyTopic("")
	if resp := describe(); code(resp.ErrorCode) != "CLUSTER_AUTHORIZATION_FAILED" || len(resp.Topics) != 0 {
		t.Errorf("%+v", resp)
	}
}
