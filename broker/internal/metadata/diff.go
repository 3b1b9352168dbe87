package metadata

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// TopicChange is one topic in two images.
type TopicChange struct {
	Old, New *Topic
}

// PartitionChange is a partition whose leader, replicas, ISR, epochs or remote log differ between two images.
type PartitionChange struct {
	Topic     *Topic // in the new image
	Partition int32
	Old       Partition
}

// Delta is the difference between two images. A topic that was deleted and recreated with the same name is in both
// Deleted and Created; apply deletions first. Every other list is sorted by topic name, then partition.
type Delta struct {
	Deleted      []*Topic // in the old image
	Created      []*Topic
	Grown        []TopicChange // partitions were added
	Reconfigured []TopicChange // the overrides or the origin of the topic differ
	Changed      []PartitionChange
	Brokers      bool       // some registration differs
	Configs      []Resource // brokers whose overrides differ, sorted by name
}

// Diff compares two images; nil means the empty image. If to derives from from, it compares only the topics that changed
// in between. Otherwise it compares all topics.
func Diff(from, to *Image) Delta {
	if from == nil {
		from = Empty()
	}
	if to == nil {
		to = Empty()
	}
	var d Delta
	if names, known := to.touchedSince(from); known {
		d.topics(from.topicsNamed(names), to.topicsNamed(names))
	} else {
		d.topics(from.topics.Values(), to.topics.Values())
	}
	d.Brokers = !sameSlice(from.brokers, to.brokers) && !reflect.DeepEqual(from.brokers, to.brokers)
	d.Configs = configDiff(from.configs, to.configs)
	return d
}

// sameSlice reports whether two slices are the same memory.
func sameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// topics merges two lists sorted by name.
func (d *Delta) topics(from, to []*Topic) {
	for len(from) > 0 || len(to) > 0 {
		switch order := compareHeads(from, to); {
		case order < 0:
			d.Deleted = append(d.Deleted, from[0])
			from = from[1:]
		case order > 0:
			d.Created = append(d.Created, to[0])
			to = to[1:]
		default:
			if from[0] != to[0] {
				d.topic(from[0], to[0])
			}
			from, to = from[1:], to[1:]
		}
	}
}

func compareHeads(from, to []*Topic) int {
	switch {
	case len(from) == 0:
		return 1
	case len(to) == 0:
		return -1
	}
	return strings.Compare(from[0].Name, to[0].Name)
}

func (d *Delta) topic(from, to *Topic) {
	if from.ID != to.ID {
		d.Deleted = append(d.Deleted, from)
		d.Created = append(d.Created, to)
		return
	}
	if len(to.Partitions) > len(from.Partitions) {
		d.Grown = append(d.Grown, TopicChange{from, to})
	}
	if !maps.Equal(from.Configs, to.Configs) || from.Origin != to.Origin && !reflect.DeepEqual(from.Origin, to.Origin) {
		d.Reconfigured = append(d.Reconfigured, TopicChange{from, to})
	}
	for n := range min(len(from.Partitions), len(to.Partitions)) {
		before, after := from.Partitions[n], to.Partitions[n]
		if before == after {
			continue
		}
		if before.differs(after) {
			d.Changed = append(d.Changed, PartitionChange{Topic: to, Partition: int32(n), Old: *before})
		}
	}
}

// differs compares more than the partition epoch, because a restored cluster may reuse one, and the remote log does not bump it.
func (p *Partition) differs(q *Partition) bool {
	return p.Leader != q.Leader || p.LeaderEpoch != q.LeaderEpoch || p.PartitionEpoch != q.PartitionEpoch || p.CrashEpoch != q.CrashEpoch ||
		!slices.Equal(p.Replicas, q.Replicas) || !slices.Equal(p.ISR, q.ISR) || p.Remote != q.Remote && !reflect.DeepEqual(p.Remote, q.Remote)
}

// configDiff omits groups: their configs are read when they are used, and a change to a broker reconfigures all its partitions.
func configDiff(from, to map[Resource]map[string]string) []Resource {
	if reflect.ValueOf(from).Pointer() == reflect.ValueOf(to).Pointer() { // the same map
		return nil
	}
	var changed []Resource
	for r, values := range to {
		if r.Type == BrokerResource && !maps.Equal(values, from[r]) {
			changed = append(changed, r)
		}
	}
	for r := range from {
		if _, kept := to[r]; r.Type == BrokerResource && !kept {
			changed = append(changed, r)
		}
	}
	slices.SortFunc(changed, compareResource)
	return changed
}

func compareResource(a, b Resource) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), strings.Compare(a.Name, b.Name))
}
