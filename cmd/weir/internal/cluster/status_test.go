package cluster

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestABrokerThatDoesNotAnswer is not in service, whatever the cluster says. One that refuses to tell of its disks is.
func TestABrokerThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	s := Status{Brokers: []Broker{{Node: 1, Serves: true}, {Node: 2, Serves: true}, {Node: 3}}}
	s.unanswered(&s.Brokers[0], kerr.ClusterAuthorizationFailed)
	s.unanswered(&s.Brokers[1], errors.New("connection refused"))
	var states []string
	for _, row := range s.Rows() {
		states = append(states, row[2])
	}
	if diff := cmp.Diff([]string{"in service", "no answer", "out of service"}, states); diff != "" {
		t.Error(diff)
	}
	if s.Brokers[1].Serves || len(s.Findings) != 2 || s.Findings[1].What != "broker 2 does not answer: connection refused" {
		t.Errorf("%+v", s)
	}
}

// TestPartitionsAreNamedInOrder: a broker may list them in any.
func TestPartitionsAreNamedInOrder(t *testing.T) {
	t.Parallel()
	var s Status
	s.partitions([]kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Partition: 1}, {Partition: 0}}}})
	if got := s.Findings[0].What; got != "2 partitions have no leader: t-0, t-1" {
		t.Error(got)
	}
}
