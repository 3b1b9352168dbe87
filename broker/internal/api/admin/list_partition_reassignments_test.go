package admin_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/admin"
	"github.com/weirstream/weir/broker/internal/metadata"
)

func TestListPartitionReassignments(t *testing.T) {
	c := newCluster(t)
	c.topic("a", 1)
	c.register(2)
	moving := 0
	list := func(topics ...kmsg.ListPartitionReassignmentsRequestTopic) string {
		resp := roundTrip[*kmsg.ListPartitionReassignmentsResponse](t, admin.ListPartitionReassignments(c.Deps), client(), &kmsg.ListPartitionReassignmentsRequest{Topics: topics})
		if len(resp.Topics) != moving {
			t.Errorf("%+v", resp)
		}
		return code(resp.ErrorCode)
	}
	if got := list(); got != "" {
		t.Error(got)
	}
	topic, _ := c.img.Topic("a")
	c.must(metadata.Reassign{Partitions: []metadata.Reassignment{{Topic: topic.ID, Replicas: []int32{2}}}})
	moving = 1
	list()
	list(kmsg.ListPartitionReassignmentsRequestTopic{Topic: "a", Partitions: []int32{0}})
	moving = 0
	list(kmsg.ListPartitionReassignmentsRequestTopic{Topic: "a", Partitions: []int32{1}}, kmsg.ListPartitionReassignmentsRequestTopic{Topic: "b"})
	c.Authorizer = denyTopic("")
	if got := list(); got != "CLUSTER_AUTHORIZATION_FAILED" {
		t.Error(got)
	}
}
