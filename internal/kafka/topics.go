package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTopics asks for topics as they are now, nil being all of them, each with an error of its own. The admin client
// would remember what was missing, and fail for all because of one that it may not see.
func DescribeTopics(ctx context.Context, cl *kgo.Client, names []string) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := metadata(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}

func metadata(ctx context.Context, cl *kgo.Client, names []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, 0, len(names))
	}
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		req.Topics = append(req.Topics, t)
	}
	return req.RequestWith(ctx, cl)
}

// ExistOnController tells which topics exist, also those that a broker does not know yet: a busy Kafka may take many seconds to tell it.
// The controller is asked by way of a creation that is only checked, and answers those who may create topics.
// The result is nil if the controller does not answer.
func ExistOnController(ctx context.Context, cl *kgo.Client, names []string) map[string]bool {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly = true
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, 1, 1
		req.Topics = append(req.Topics, t)
	}
	there := map[string]bool{}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil
	}
	for _, t := range resp.Topics {
		if kerr.IsRetriable(kerr.ErrorForCode(t.ErrorCode)) {
			return nil
		}
		if t.ErrorCode == kerr.TopicAlreadyExists.Code {
			there[t.Topic] = true
		}
	}
	return there
}
