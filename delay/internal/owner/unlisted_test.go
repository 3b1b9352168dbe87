package owner

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
)

// TestOnlyMetadataProvesThatATierWasDeleted checks that errors and incomplete responses do not count as a deletion.
func TestOnlyMetadataProvesThatATierWasDeleted(t *testing.T) {
	name, id := "delay-5min", [16]byte{1}
	number := Number(name, kafka.Lineage{ID: kafka.LogID{Topic: kafka.TopicID(id)}})
	for _, c := range []struct {
		name    string
		topic   kmsg.MetadataResponseTopic
		deleted bool
	}{
		{"exists", kmsg.MetadataResponseTopic{Topic: &name, TopicID: id}, false},
		{"re-created", kmsg.MetadataResponseTopic{Topic: &name, TopicID: [16]byte{2}}, true},
		{"unknown", kmsg.MetadataResponseTopic{Topic: &name, ErrorCode: kerr.UnknownTopicOrPartition.Code}, true},
		{"unauthorized", kmsg.MetadataResponseTopic{Topic: &name, ErrorCode: kerr.TopicAuthorizationFailed.Code}, false},
		{"no leader", kmsg.MetadataResponseTopic{Topic: &name, ErrorCode: kerr.LeaderNotAvailable.Code}, false},
		{"omitted", kmsg.MetadataResponseTopic{}, false},
	} {
		err := checkDeleted(&kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{c.topic}}, name, []uint32{number}, 0)
		if (err == nil) != c.deleted {
			t.Errorf("%s: got %v, want deleted=%t", c.name, err, c.deleted)
		}
	}
}
