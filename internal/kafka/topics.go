package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTopics returns fresh metadata for the named topics, or for all if names is nil, with an error code per topic.
// The admin client would cache missing topics, and fail the whole call if one topic is not authorized.
func DescribeTopics(ctx context.Context, cl *kgo.Client, names []string) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := metadata(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}

func metadata(ctx context.Context, cl *kgo.Client, names []string) (*kmsg.MetadataResponse, error) {
	return metadataRequest(names).RequestWith(ctx, cl)
}

// metadataRequest asks for the named topics, or for all if names is nil.
func metadataRequest(names []string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, 0, len(names))
	}
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		req.Topics = append(req.Topics, t)
	}
	return req
}

// ExistOnController returns the topics that exist, including those that a broker does not know yet: a busy cluster may
// take many seconds to propagate metadata. It queries the controller with a validate-only CreateTopics request, which
// needs the Create ACL. The result is nil if the controller does not respond.
func ExistOnController(ctx context.Context, cl *kgo.Client, names []string) map[string]bool {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly = true
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, 1, 1
		req.Topics = append(req.Topics, t)
	}
	exists := map[string]bool{}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil
	}
	for _, t := range resp.Topics {
		if kerr.IsRetriable(kerr.ErrorForCode(t.ErrorCode)) {
			return nil
		}
		if t.ErrorCode == kerr.TopicAlreadyExists.Code {
			exists[t.Topic] = true
		}
	}
	return exists
}
