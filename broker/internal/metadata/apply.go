package metadata

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Apply returns the image after the log entry at index, and the entry's result. It is total and deterministic: if this
// binary does not understand the entry, Result.Err is ErrUndecodable and the image must not be used.
func Apply(img *Image, index int64, entry []byte) (*Image, Result) {
	c, err := Decode(entry)
	if err != nil {
		next := *img
		next.version = index
		return &next, Result{Index: index, Err: err}
	}
	return ApplyCommand(img, index, c)
}

// ApplyCommand is like Apply for a decoded command. Callers also use it as a dry run, to see what a proposal would do.
func ApplyCommand(img *Image, index int64, c Command) (*Image, Result) {
	if err := img.CheckLevel(c); err != nil { // a broker may have been rolled back since the proposer checked
		next := *img
		next.version = index
		return &next, Result{Index: index, Err: err}
	}
	next, result := c.apply(img, index)
	next.recordAnchor(c, index)
	next.version = index
	result.Index = index
	return next, result
}

func (c SetFeatures) apply(img *Image, _ int64) (*Image, Result) {
	next := *img
	features := maps.Clone(img.features)
	for name, level := range c.Features {
		switch {
		case level < 0:
			return &next, Result{Err: Refuse(kerr.InvalidRequest, "level %d of feature %s is negative", level, name)}
		case features == nil:
			features = map[string]int16{}
		}
		features[name] = level
		if level == 0 {
			delete(features, name)
		}
	}
	next.features = features
	return &next, Result{Err: next.checkSupported()}
}

// each calls f for every item and collects the errors.
func each[T any](items []T, f func(T) error) Result {
	r := Result{Items: make([]error, len(items))}
	for n, item := range items {
		r.Items[n] = f(item)
	}
	return r
}

func (c CreateTopics) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	return next, each(c.Topics, next.create)
}

func (i *Image) create(n NewTopic) error {
	if err := i.CheckNew(n.Name); err != nil {
		return err
	}
	if _, taken := i.TopicByID(n.ID); taken || n.ID == (ID{}) {
		return Refuse(kerr.InvalidRequest, "topic id %s is zero or already in use", n.ID)
	}
	if len(n.Assignments) == 0 {
		return Refuse(kerr.InvalidPartitions, "a topic must have at least one partition")
	}
	partitions, err := i.newPartitions(n.Assignments)
	if err != nil {
		return err
	}
	configs := n.Configs
	if len(configs) == 0 {
		configs = nil
	}
	i.put(&Topic{Name: n.Name, ID: n.ID, Internal: n.Internal, Partitions: partitions, Configs: configs, Origin: n.Origin})
	return nil
}

// newPartitions validates assignments and turns them into partitions. The replicas on unfenced brokers form the ISR, and
// the first of them is the leader.
func (i *Image) newPartitions(assignments [][]int32) ([]*Partition, error) {
	partitions := make([]*Partition, 0, len(assignments))
	for _, replicas := range assignments {
		if err := i.CheckReplicas(replicas); err != nil {
			return nil, err
		}
		p := Partition{Leader: replicas[0], Replicas: replicas, ISR: replicas}
		i.elect(&p, false)
		partitions = append(partitions, &p)
	}
	return partitions, nil
}

// CheckReplicas returns a *RefusalError with INVALID_REPLICA_ASSIGNMENT if replicas is not a valid assignment.
func (i *Image) CheckReplicas(replicas []int32) error {
	if len(replicas) == 0 {
		return Refuse(kerr.InvalidReplicaAssignment, "a partition must have at least one replica")
	}
	for n, id := range replicas {
		if slices.Contains(replicas[:n], id) {
			return Refuse(kerr.InvalidReplicaAssignment, "broker %d appears twice in one assignment", id)
		}
		switch b, ok := i.Broker(id); {
		case !ok:
			return Refuse(kerr.InvalidReplicaAssignment, "broker %d is not registered", id)
		case i.Retiring(id):
			return Refuse(kerr.InvalidReplicaAssignment, "broker %d is being retired", id)
		case b.Role == ControllerOnly && i.Level() >= LevelPlans:
			return Refuse(kerr.InvalidReplicaAssignment, "node %d is a controller, and holds no replicas", id)
		}
	}
	return nil
}

func (c DeleteTopics) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	var deleted []ID
	result := each(c.IDs, func(id ID) error {
		t, ok := next.TopicByID(id)
		if !ok {
			return Refuse(kerr.UnknownTopicID, "no topic has the id %s", id)
		}
		next.drop(t)
		deleted = append(deleted, id)
		return nil
	})
	next.recordDeleted(deleted)
	return next, result
}

func (c CreatePartitions) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	return next, each(c.Topics, next.grow)
}

func (i *Image) grow(n NewPartitions) error {
	t, ok := i.topics.Get(n.Topic)
	if !ok {
		return Refuse(kerr.UnknownTopicOrPartition, "there is no topic %q", n.Topic)
	}
	if int(n.From) != len(t.Partitions) {
		return Refuse(kerr.InvalidPartitions, "topic %q now has %d partitions", n.Topic, len(t.Partitions))
	}
	added, err := i.newPartitions(n.Assignments)
	if err != nil {
		return err
	}
	for _, p := range added {
		i.generation.skipLostEpochs(p)
	}
	grown := *t
	grown.Partitions = slices.Concat(t.Partitions, added)
	i.put(&grown)
	return nil
}

func (c SetConfigs) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	next.configs = maps.Clone(img.configs)
	if next.configs == nil {
		next.configs = map[Resource]map[string]string{}
	}
	r := each(c.Changes, next.configure)
	return next, r
}

func (i *Image) configure(c ConfigChange) error {
	values := ApplyConfig(i.Config(c.Resource), c)
	switch c.Resource.Type {
	case TopicResource:
		t, ok := i.topics.Get(c.Resource.Name)
		if !ok {
			return Refuse(kerr.UnknownTopicOrPartition, "there is no topic %q", c.Resource.Name)
		}
		changed := *t
		changed.Configs = values
		i.put(&changed)
	case BrokerResource, GroupResource:
		if values == nil {
			delete(i.configs, c.Resource)
			return nil
		}
		i.configs[c.Resource] = values
	default:
		return Refuse(kerr.InvalidRequest, "resource type %d has no configs", c.Resource.Type)
	}
	return nil
}

// ApplyConfig returns the overrides after a change, or nil if none remain. It does not modify the given map.
func ApplyConfig(overrides map[string]string, c ConfigChange) map[string]string {
	next := map[string]string{}
	if !c.Replace {
		maps.Copy(next, overrides)
	}
	for _, op := range c.Ops {
		switch op.Op {
		case Set:
			next[op.Key] = op.Value
		case Delete:
			delete(next, op.Key)
		case Append, Subtract:
			current, ok := next[op.Key]
			if !ok {
				current = op.Base
			}
			next[op.Key] = changeList(current, op)
		}
	}
	if len(next) == 0 {
		return nil
	}
	return next
}

// changeList applies an Append or Subtract to a comma-separated list. Append skips items that are already present.
func changeList(list string, op ConfigOp) string {
	words := splitList(list)
	for _, word := range splitList(op.Value) {
		at := slices.Index(words, word)
		switch {
		case op.Op == Append && at < 0:
			words = append(words, word)
		case op.Op == Subtract && at >= 0:
			words = slices.Delete(words, at, at+1)
		}
	}
	return strings.Join(words, ",")
}

func splitList(list string) []string {
	var words []string
	for word := range strings.SplitSeq(list, ",") {
		if word = strings.TrimSpace(word); word != "" {
			words = append(words, word)
		}
	}
	return words
}

func (c AllocateProducerIDs) apply(img *Image, _ int64) (*Image, Result) {
	next := *img
	first := max(img.nextProducer, c.Floor)
	if first > math.MaxInt64-ProducerIDBlock {
		return &next, Result{Err: Refuse(kerr.UnknownServerError, "producer ids are exhausted")}
	}
	next.nextProducer = first + ProducerIDBlock
	return &next, Result{First: first}
}
