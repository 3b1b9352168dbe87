package broker

import (
	"testing"

	"github.com/weirstream/weir/broker/internal/metadata"
)

func TestAReassignmentIsNotUnderReplication(t *testing.T) {
	t.Parallel()
	p := &metadata.Partition{Replicas: []int32{1, 2, 3}, Adding: []int32{3}, ISR: []int32{1, 2}}
	if underReplicated(p) {
		t.Error("a partition is under-replicated while only its new replica is behind")
	}
	if p.ISR = []int32{1}; !underReplicated(p) {
		t.Error("a partition that has lost a replica during a reassignment is not under-replicated")
	}
}
