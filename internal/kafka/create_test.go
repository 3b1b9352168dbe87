package kafka

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// oneBroker returns a fake Kafka with the topic orders, and its client.
func oneBroker(t *testing.T) (*kfake.Cluster, *kgo.Client) {
	t.Helper()
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return fake, cl
}

func TestExistingTopicNeedsNoCreateACL(t *testing.T) {
	fake, cl := oneBroker(t)
	if created, err := EnsureTopic(t.Context(), cl, Topic{Name: "new", Partitions: 1, Replicas: 1}); !created || err != nil {
		t.Fatal(created, err)
	}
	if topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "new"); err != nil || !topics.Has("new") {
		t.Errorf("the client still caches the topic as missing: %v", err)
	}
	fake.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.Topics = []kmsg.CreateTopicsResponseTopic{
			{Topic: req.(*kmsg.CreateTopicsRequest).Topics[0].Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code},
		}
		return resp, nil, true
	})
	if created, err := EnsureTopic(t.Context(), cl, Topic{Name: "orders", Partitions: 1, Replicas: 1}); created || err != nil {
		t.Error(created, err)
	}
	_, err := EnsureTopic(t.Context(), cl, Topic{Name: "missing", Partitions: 1, Replicas: 1})
	if !errors.Is(err, kerr.TopicAuthorizationFailed) || !strings.Contains(err.Error(), "allow this user") {
		t.Error(err)
	}
}

func TestBrokersThatAreDownCountForReplicas(t *testing.T) {
	fake, cl := oneBroker(t)
	want := func(wanted, replicas int16) {
		t.Helper()
		if got, err := MaxReplicas(t.Context(), cl, wanted); got != replicas || err != nil {
			t.Errorf("%d of %d replicas, want %d: %v", got, wanted, replicas, err)
		}
	}
	defaultReplicas := "1"
	fake.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{
			{Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "default.replication.factor", Value: new(defaultReplicas)}}},
		}
		return resp, nil, true
	})
	want(-1, -1)
	want(3, 1)
	fake.ControlKey(int16(kmsg.DescribeCluster), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
		if req.(*kmsg.DescribeClusterRequest).IncludeFencedBrokers {
			resp.Brokers = []kmsg.DescribeClusterResponseBroker{{}, {NodeID: 1, IsFenced: true}}
		}
		return resp, nil, true
	})
	want(3, 2)
	fake.ControlKey(int16(kmsg.DescribeCluster), func(req kmsg.Request) (kmsg.Response, error, bool) {
		defaultReplicas = "5" // in the fake's goroutine, which reads it
		return req.ResponseKind(), nil, true
	})
	want(3, 3)
}
