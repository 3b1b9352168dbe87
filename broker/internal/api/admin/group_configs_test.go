package admin_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/admin"
	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/config/groupconfig"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/config"
)

const groupType = kmsg.ConfigResourceTypeGroupConfig

func newGroupCluster(t *testing.T) *cluster {
	c := newCluster(t)
	c.must(metadata.NewFeatures())
	c.BrokerKeys, _ = config.NewSet(groupconfig.BrokerKeys()...)
	return c
}

func (c *cluster) alterGroup(key, value, want string) {
	c.t.Helper()
	if got := c.incremental(false, groupType, "g", 1, change{key: key, value: value}); got[0] != want {
		c.t.Errorf("%s=%s: %s, want %s", key, value, got[0], want)
	}
}

func TestGroupConfigsAreValidated(t *testing.T) {
	c := newGroupCluster(t)
	c.Static = map[string]string{"group.consumer.min.session.timeout.ms": "1", "group.share.min.session.timeout.ms": "1"}
	for key, value := range map[string]string{
		"unknown": "1", "consumer.heartbeat.interval.ms": "4999", "share.delivery.count.limit": "11", "share.record.lock.duration.ms": "x",
		"consumer.session.timeout.ms": "5000", "share.session.timeout.ms": "5000", "share.auto.offset.reset": "none",
	} {
		c.alterGroup(key, value, "INVALID_CONFIG")
	}
	for _, topic := range []string{"orders", "__consumer_offsets", "dlq./"} {
		c.alterGroup(groupconfig.DeadLetterTopic, topic, "INVALID_CONFIG")
	}
	got := c.incremental(false, kmsg.ConfigResourceTypeBroker, "", 1, change{key: "group.share.assignment.interval.ms", value: "15001"})
	if got[0] != "INVALID_CONFIG" {
		t.Error(got)
	}
}

func TestGroupConfigsAreDescribedAndListed(t *testing.T) {
	c := newGroupCluster(t)
	const key = "share.delivery.count.limit"
	c.Static["group."+key] = "4"
	c.alterGroup(key, "3", code(0))
	if got := c.describe(4, groupType, "g", key).Configs[0]; *got.Value != "3" || got.Source != kmsg.ConfigSourceGroupConfig {
		t.Errorf("%+v", got)
	}
	if got := c.describe(4, groupType, "other", key).Configs[0]; *got.Value != "4" || got.Source != kmsg.ConfigSourceStaticBrokerConfig {
		t.Errorf("%+v", got)
	}
	for _, want := range []int{1, 0} {
		req := &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(groupType)}}
		if got := roundTrip[*kmsg.ListConfigResourcesResponse](t, admin.ListConfigResources(c.Deps), client(), req); len(got.ConfigResources) != want {
			t.Errorf("%+v, want %d", got, want)
		}
		c.incremental(false, groupType, "g", 1, change{key: key, op: int8(metadata.Delete)})
	}
}

func TestDeadLetterTopicNeedsACLs(t *testing.T) {
	c := newGroupCluster(t)
	c.Static[groupconfig.DeadLetterAutoCreate] = "true"
	c.alterGroup(groupconfig.DeadLetterTopic, "dlq.g", code(0))
	for missing, want := range map[route.Operation]string{
		route.Read: "GROUP_AUTHORIZATION_FAILED", route.Write: "TOPIC_AUTHORIZATION_FAILED", route.Create: "TOPIC_AUTHORIZATION_FAILED",
	} {
		c.Authorizer = denied(func(op route.Operation, _ route.ResourceType, _ string) bool { return op == missing })
		c.alterGroup(groupconfig.DeadLetterTopic, "dlq.other", want)
		c.alterGroup(groupconfig.DeadLetterCopy, "true", want)
		c.alterGroup("share.auto.offset.reset", "earliest", code(0))
	}
	c.alterGroup(groupconfig.DeadLetterTopic, "", code(0))
}

func TestOneRequestRaisesTheLevelAndEnablesGroups(t *testing.T) {
	c := newCluster(t)
	c.alterGroup("share.auto.offset.reset", "earliest", "UNSUPPORTED_VERSION")
	req := featureUpdate(2, metadata.GroupVersion, 1, 1)
	for _, want := range []string{"INVALID_UPDATE_VERSION", code(0)} {
		if got := roundTrip[*kmsg.UpdateFeaturesResponse](t, admin.UpdateFeatures(c.Deps), client(), req); code(got.ErrorCode) != want {
			t.Errorf("%s, want %s", code(got.ErrorCode), want)
		}
		req.FeatureUpdates = append(req.FeatureUpdates, featureUpdate(2, metadata.WeirVersion, metadata.LevelGroups, 1).FeatureUpdates...)
	}
	c.alterGroup("share.auto.offset.reset", "earliest", code(0))
}
