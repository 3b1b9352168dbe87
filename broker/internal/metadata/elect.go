package metadata

import (
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// InSync is the in-sync set that the leader of a partition asks for.
type InSync struct {
	Topic     ID    `json:"topic"`
	Partition int32 `json:"partition"`
	// LeaderEpoch and PartitionEpoch are those that the leader knows: it decided on nothing newer.
	LeaderEpoch    int32   `json:"leader_epoch"`
	PartitionEpoch int32   `json:"partition_epoch"`
	ISR            []int32 `json:"isr"`
}

// ChangeInSync changes the in-sync sets of partitions that a broker leads; each stands for itself. A leader that leaves
// the set itself makes another member lead. A follower may ask for nothing but to leave the set itself.
type ChangeInSync struct {
	Broker     int32    `json:"broker"`
	Epoch      int64    `json:"epoch"` // of the life that asks
	Partitions []InSync `json:"partitions"`
}

func (ChangeInSync) kind() string { return "change_in_sync" }
func (ElectLeaders) kind() string { return "elect_leaders" }

// elect makes a partition fit the brokers that are in service, and tells whether it changed.
//
// Every member of the in-sync set has all that is committed, so any of them may lead, the preferred one first. The
// set is never emptied: its last members are the only ones known to have everything, and the partition has no
// leader until one of them is back. To elect another replica instead would lose records; unclean allows that.
func (i *Image) elect(p *Partition, unclean bool) bool {
	changed := false
	if left := keep(p.ISR, i.InService); len(left) > 0 && len(left) < len(p.ISR) {
		i.setISR(p, left)
		changed = true
	}
	may := func(id int32) bool { return i.InService(id) && slices.Contains(p.ISR, id) }
	if !may(p.Leader) {
		next := first(p.Replicas, may)
		if unclean && next < 0 {
			if next = i.fullest(p); next >= 0 {
				p.ISR, p.FormerISR, p.UncleanEpoch = []int32{next}, nil, p.LeaderEpoch+1
				p.Emptied = without(p.Emptied, p.ISR)
			}
		}
		if next != p.Leader {
			p.Leader = next
			p.nextLeaderEpoch()
			return true
		}
	}
	if changed {
		p.nextEpoch()
	}
	return changed
}

// setISR gives a partition another ISR, and notes the replicas that leave it.
func (i *Image) setISR(p *Partition, isr []int32) {
	if i.Level() >= LevelRestored {
		p.FormerISR = without(slices.Concat(p.ISR, p.FormerISR), isr)
	}
	p.ISR = isr
}

// fullest returns the replica in service that an unclean election takes, or -1. The others will cut their logs to its own, so one
// that began with nothing and has not caught up comes last.
func (i *Image) fullest(p *Partition) int32 {
	if id := first(without(without(p.Replicas, p.Emptied), p.Adding), i.InService); id >= 0 && i.allKnow(LevelEmptied) {
		return id
	}
	return first(p.Replicas, i.InService)
}

// first returns the first id that f takes, or -1.
func first(ids []int32, f func(id int32) bool) int32 {
	if at := slices.IndexFunc(ids, f); at >= 0 {
		return ids[at]
	}
	return -1
}

// keep returns the ids that f takes, in a slice of its own.
func keep(ids []int32, f func(id int32) bool) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return !f(id) })
}

// without returns the ids of a that b does not have.
func without(a, b []int32) []int32 {
	return keep(a, func(id int32) bool { return !slices.Contains(b, id) })
}

// nextEpoch begins another state of the partition under the same leader.
func (p *Partition) nextEpoch() {
	if p.PartitionEpoch < math.MaxInt32 {
		p.PartitionEpoch++
	}
}

// nextLeaderEpoch begins another time of leadership.
func (p *Partition) nextLeaderEpoch() {
	if p.LeaderEpoch < math.MaxInt32 {
		p.LeaderEpoch++
		p.nextEpoch()
	}
}

// MayPrefer tells whether the partition could go back to its preferred leader.
func (p *Partition) MayPrefer(i *Image) bool {
	return p.Leader >= 0 && p.Leader != p.Replicas[0] && i.InService(p.Replicas[0]) && slices.Contains(p.ISR, p.Replicas[0])
}

// Needs tells whether a broker leads the partition and is alone in sync while another replica is in service.
func (p *Partition) Needs(i *Image, id int32) bool {
	return p.Leader == id && len(p.ISR) == 1 && len(keep(p.Replicas, i.InService)) > 1
}

// unclean tells whether the topic would rather lose records than wait for a replica that has all of them.
func (i *Image) unclean(t *Topic) bool {
	const key = "unclean.leader.election.enable"
	value, set := t.Configs[key]
	if !set {
		value = i.configs[Resource{Type: BrokerResource}][key]
	}
	return strings.EqualFold(value, "true")
}

// electAll runs elect on every partition of an image made by edit.
func (i *Image) electAll() {
	i.change(func(t *Topic, _ int, p *Partition) bool { return i.elect(p, i.unclean(t)) })
}

// change runs f on every partition of an image made by edit. f changes a copy, and tells whether it did.
func (i *Image) change(f func(t *Topic, index int, p *Partition) bool) {
	for _, t := range i.topics.Values() {
		next := t
		for n, p := range t.Partitions {
			if !f(t, n, &p) {
				continue
			}
			if next == t {
				next = t.withPartitions(slices.Clone(t.Partitions))
			}
			next.Partitions[n] = p
		}
		if next != t {
			i.put(next)
		}
	}
}

// withPartitions returns the topic with others in the place of its partitions.
func (t *Topic) withPartitions(partitions []Partition) *Topic {
	next := *t
	next.Partitions = partitions
	return &next
}

func (c ChangeInSync) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	if err := img.checkLife(c.Broker, c.Epoch); err != nil {
		return next, Result{Err: err}
	}
	return next, each(c.Partitions, func(want InSync) error { return next.changeInSync(c.Broker, want) })
}

// at returns a topic by its id, and a copy of one of its partitions.
func (i *Image) at(id ID, index int32) (*Topic, Partition, error) {
	t, ok := i.TopicByID(id)
	if !ok {
		return nil, Partition{}, Refuse(kerr.UnknownTopicID, "no topic has the id %s", id)
	}
	if index < 0 || int(index) >= len(t.Partitions) {
		return nil, Partition{}, Refuse(kerr.UnknownTopicOrPartition, "topic %q has no partition %d", t.Name, index)
	}
	return t, t.Partitions[index], nil
}

// set replaces one partition of a topic in an image made by edit. The topic is copied once, however many of its partitions
// follow one another.
func (i *Image) set(t *Topic, index int32, p Partition) {
	if t != i.fresh {
		t = t.withPartitions(slices.Clone(t.Partitions))
		i.put(t)
		i.fresh = t
	}
	t.Partitions[index] = p
}

// leaves tells whether a wanted set is the present one without a broker.
func leaves(isr, want []int32, id int32) bool {
	return slices.Contains(isr, id) && slices.Equal(want, without(isr, []int32{id}))
}

// changeInSync looks at the epochs first: a leader that asks twice learns from them that it was heard.
func (i *Image) changeInSync(by int32, want InSync) error {
	t, p, err := i.at(want.Topic, want.Partition)
	if err != nil {
		return err
	}
	switch {
	case p.Leader != by && !leaves(p.ISR, want.ISR, by) || p.LeaderEpoch != want.LeaderEpoch:
		return Refuse(kerr.FencedLeaderEpoch, "broker %d leads %s-%d in epoch %d", p.Leader, t.Name, want.Partition, p.LeaderEpoch)
	case p.PartitionEpoch != want.PartitionEpoch:
		return Refuse(kerr.InvalidUpdateVersion, "%s-%d has the partition epoch %d, not %d", t.Name, want.Partition, p.PartitionEpoch, want.PartitionEpoch)
	case len(want.ISR) == 0:
		return Refuse(kerr.InvalidRequest, "the in-sync set of %s-%d would be empty", t.Name, want.Partition)
	}
	for n, id := range want.ISR {
		switch {
		case slices.Contains(want.ISR[:n], id) || !slices.Contains(p.Replicas, id):
			return Refuse(kerr.InvalidRequest, "the in-sync set %v of %s-%d is none of its replicas %v", want.ISR, t.Name, want.Partition, p.Replicas)
		case !i.InService(id):
			return Refuse(kerr.IneligibleReplica, "broker %d is fenced", id)
		}
	}
	i.setISR(&p, want.ISR)
	p.FormerISR = without(p.FormerISR, []int32{by}) // a replica that leaves by itself may be damaged
	p.nextEpoch()
	i.arrive(&p, &t.Partitions[want.Partition], i.unclean(t))
	i.set(t, want.Partition, p)
	return nil
}

// ElectLeaders gives partitions another leader: the preferred one or, with Unclean, any replica in service where
// nobody leads. Each stands for itself.
type ElectLeaders struct {
	Unclean    bool          `json:"unclean,omitempty"`
	Partitions []PartitionID `json:"partitions"`
}

// Leaderless returns the partitions that nobody leads although their topic would take a leader without all records.
func (i *Image) Leaderless() (all []PartitionID) {
	for _, t := range i.Topics() {
		for n := range t.Partitions {
			if p := &t.Partitions[n]; p.Leader < 0 && first(p.Replicas, i.InService) >= 0 && i.unclean(t) {
				all = append(all, PartitionID{Topic: t.ID, Partition: int32(n)})
			}
		}
	}
	return all
}

// PartitionID names a partition by the id of its topic.
type PartitionID struct {
	Topic     ID    `json:"topic"`
	Partition int32 `json:"partition"`
}

func (c ElectLeaders) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	return next, each(c.Partitions, func(of PartitionID) error { return next.electOne(of, c.Unclean) })
}

func (i *Image) electOne(of PartitionID, unclean bool) error {
	t, p, err := i.at(of.Topic, of.Partition)
	preferred := int32(-1)
	if len(p.Replicas) > 0 {
		preferred = p.Replicas[0]
	}
	switch {
	case err != nil:
		return err
	case unclean && p.Leader >= 0 || p.Leader == preferred:
		return Refuse(kerr.ElectionNotNeeded, "broker %d leads %s-%d already", p.Leader, t.Name, of.Partition)
	case unclean:
		if !i.elect(&p, true) {
			return Refuse(kerr.EligibleLeadersNotAvailable, "no replica of %s-%d is in service: start a broker that holds one, or, if all are lost, delete the topic and create it again", t.Name, of.Partition)
		}
	case !i.InService(preferred) || !slices.Contains(p.ISR, preferred):
		return Refuse(kerr.PreferredLeaderNotAvailable, "broker %d, the preferred leader of %s-%d, is not in service and in sync", preferred, t.Name, of.Partition)
	default:
		p.Leader = preferred
		p.nextLeaderEpoch()
	}
	i.set(t, of.Partition, p)
	return nil
}
