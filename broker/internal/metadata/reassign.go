package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Reassignment is where the replicas of one partition are to be. Without Replicas it takes back one that is under way.
type Reassignment struct {
	Topic     ID      `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas,omitempty"`
}

// Reassign moves partitions to other brokers; each stands for itself. The new replicas are added first. The old ones go
// when all new ones are in sync.
type Reassign struct {
	Partitions []Reassignment `json:"partitions"`
}

func (Reassign) kind() string { return "reassign" }

func (c Reassign) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	return next, each(c.Partitions, next.reassign)
}

func (i *Image) reassign(r Reassignment) error {
	t, p, err := i.at(r.Topic, r.Partition)
	if err != nil {
		return err
	}
	before, want := without(p.Replicas, p.Adding), r.Replicas
	if want == nil {
		if len(p.Adding)+len(p.Removing) == 0 {
			return Refuse(kerr.NoReassignmentInProgress, "no reassignment of %s-%d is under way", t.Name, r.Partition)
		}
		want = before
	} else if err := i.CheckReplicas(want); err != nil {
		return err
	}
	all := slices.Concat(want, without(before, want))
	left := keep(p.ISR, func(id int32) bool { return slices.Contains(all, id) })
	if len(left) == 0 && len(p.ISR) > 0 {
		return Refuse(kerr.InvalidReplicaAssignment, "only %v have all records of %s-%d", p.ISR, t.Name, r.Partition)
	}
	p.Adding, p.Removing = without(want, before), without(before, want)
	p.Replicas, p.ISR = all, left
	p.nextEpoch()
	i.arrive(&p, i.unclean(t))
	i.set(t, r.Partition, p)
	return nil
}

// arrive ends the reassignment of a partition once all replicas that it brings are in sync.
func (i *Image) arrive(p *Partition, unclean bool) {
	target := without(p.Replicas, p.Removing)
	left := without(p.ISR, p.Removing)
	if len(without(p.Adding, p.ISR)) == 0 && len(left) > 0 {
		p.Replicas, p.ISR, p.Adding, p.Removing = target, left, nil, nil
	}
	p.Emptied = keep(p.Emptied, func(id int32) bool { return slices.Contains(p.Replicas, id) && !slices.Contains(p.ISR, id) })
	i.elect(p, unclean)
}
