package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// AssignReplicas assigns the replicas of new partitions to the unfenced brokers. Leaders are assigned round-robin from position
// start, and followers go to the subsequent brokers. If there are too few unfenced brokers, fenced ones get replicas too,
// and catch up when they return. It returns a *RefusalError with INVALID_REPLICATION_FACTOR if there are not enough brokers.
func (i *Image) AssignReplicas(partitions, factor int32, start uint32) ([][]int32, error) {
	var unfenced, fenced []int32
	for _, b := range i.brokers {
		if b.Fenced {
			fenced = append(fenced, b.ID)
		} else {
			unfenced = append(unfenced, b.ID)
		}
	}
	if factor <= 0 || int(factor) > len(i.brokers) || len(unfenced) == 0 {
		return nil, Refuse(kerr.InvalidReplicationFactor,
			"replication factor %d cannot be met: there are %d brokers, %d of them online", factor, len(i.brokers), len(unfenced))
	}
	if partitions <= 0 {
		return nil, Refuse(kerr.InvalidPartitions, "number of partitions %d must be greater than zero", partitions)
	}
	out := make([][]int32, partitions)
	for p := range out {
		replicas := make([]int32, factor)
		for r := range replicas {
			from, at := unfenced, r
			if r >= len(unfenced) {
				from, at = fenced, r-len(unfenced)
			}
			replicas[r] = from[(int(start%uint32(len(from)))+p+at)%len(from)]
		}
		out[p] = replicas
	}
	return out, nil
}

// IncreaseReplication returns the reassignments that raise a topic's replication factor. Partitions keep their replicas
// and get new ones on the next unfenced brokers. It returns nil if there is nothing to do or replicas are already being added.
func (i *Image) IncreaseReplication(t *Topic, factor int32) []Reassignment {
	factor = min(factor, i.LiveBrokers())
	var all []Reassignment
	for n := range t.Partitions {
		p := &t.Partitions[n]
		if len(p.Adding)+len(p.Removing) > 0 || int32(len(p.Replicas)) >= factor || p.Leader < 0 {
			continue
		}
		replicas := slices.Clone(p.Replicas)
		for k := 0; k < len(i.brokers) && int32(len(replicas)) < factor; k++ {
			if b := i.brokers[(n+k)%len(i.brokers)]; !b.Fenced && !slices.Contains(replicas, b.ID) {
				replicas = append(replicas, b.ID)
			}
		}
		all = append(all, Reassignment{Topic: t.ID, Partition: int32(n), Replicas: replicas})
	}
	return all
}
