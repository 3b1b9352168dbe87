// Package placement stops an application whose equal keys do not meet.
//
// A join or an aggregation is right only if all records of a key reach one task. The producers of a topic decide that, and any
// partitioner will do as long as it is the only one. So a [Checker] never stops for a partitioner as such, but only for one of these:
//
//   - The application has partitioned one side of a join, and a key of the other side is not where that side has it.
//   - A key has been in two partitions.
//   - Two topics that are joined each follow a well-known partitioner, and not the same one.
//
// A task checks each of its own keys, against a table of recent keys that the tasks of an instance share. That would be too late: the
// result that a misplaced record falsifies is that of another task, which misses the record, and may run ahead or in another instance. So
// the rule is:
//
//	A task processes a record only after the keys of all partitions have been checked, up to ends that were listed after it had the record.
//
// A check has no limit, and one that cannot be made is repeated while the task waits. Nothing depends on commits or transactions.
//
// While one well-known partitioner explains all keys, none can be in two partitions. Otherwise they are all remembered; see history.go.
//
// A check takes a round trip, since nothing else shows what another partition has. The exception is a source whose records no other task can
// miss ([graph.KeyGroup.Local]), as that of a count. It is not read while one well-known partitioner explains all keys; see agreement.go.
package placement

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
)

// Options configures a [Checker].
type Options struct {
	Accept []string // the IDs of the errors that the user has accepted

	// These are nil if one goroutine processes all records in their order. Their errors wrap [runtime.ErrRetry] if they may go away.
	Input      Input
	Exclusions Exclusions
	// OpenDB returns an empty database for the keys of other partitioners. [Checker.Run] closes it.
	OpenDB func() (statestore.DB, error)

	AnyForms bool // see [host.AnyForms]
}

// Input reads the keys of all partitions of the user's topics. No calls overlap, not those of visit either, and its errors are returned.
type Input interface {
	// Topics returns those that the application reads, with their partition counts.
	Topics() map[string]int32
	// Last passes on the last keys of a topic from the committed offsets on, about half as many as [TableKeys].
	Last(ctx context.Context, topic string, visit func([]Key) error) error
	// Unread lists the end offsets, and passes on all keys below them that it has not passed on before, from the committed offsets on.
	Unread(ctx context.Context, topics []string, visit func(topic string, keys []Key) error) error
	// Rewind makes Unread begin again at the committed offsets of a topic. With whole, it begins at the start, or at the last resize.
	Rewind(topic string, whole bool)
	// Stored passes on all keys in the changelog of a store.
	Stored(ctx context.Context, store string, visit func([]Key) error) error
}

// Key is an encoded key in a partition.
type Key struct {
	Bytes     []byte
	Partition int32
}

// Checker implements [host.Keys] and [runtime.KeyGate] for the tasks of one instance. It is safe for concurrent use.
type Checker struct {
	o Options

	mu      sync.Mutex
	groups  map[string]*group // by name
	watches []*watch
	keys    keyDB // only for [Checker.Run]
	gate
}

// New returns a checker that has seen no keys. With an [Input], it needs [Checker.Run].
func New(o Options) *Checker {
	k := &Checker{o: o, groups: map[string]*group{}, keys: keyDB{open: o.OpenDB}}
	k.demand, k.stopped, k.finished = make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	return k
}

// StoredForms implements host.Keys.
func (k *Checker) StoredForms() host.StoredForms {
	switch {
	case !k.o.AnyForms:
		return host.EqualForms
	case slices.Contains(k.o.Accept, host.NegativeZerosID):
		return host.KeptZeros
	}
	return host.AnyForms
}

// Open implements host.Keys.
func (k *Checker) Open(g *graph.KeyGroup, t host.KeyTask) host.KeyCheck {
	var partitions int32
	for _, topic := range g.Topics {
		partitions = max(partitions, t.PartitionCount(topic))
	}
	c := &check{judge: judge{o: &k.o, group: g, shared: k.group(g.Name, partitions)}, checker: k, task: t}
	c.checksForms = !slices.Contains(k.o.Accept, c.formsID())
	return c
}

// judge is the part of a check that needs no task.
type judge struct {
	o      *Options
	group  *graph.KeyGroup
	shared *group
}

// check implements [host.KeyCheck].
type check struct {
	judge

	checker *Checker
	task    host.KeyTask

	checksForms bool

	topic      string // of the last key
	partitions int32  // of that topic
}

// ChecksPartitions implements host.KeyCheck.
func (c *check) ChecksPartitions(source string) bool {
	g := c.group
	onePartition := len(g.Topics) > 0 && !slices.ContainsFunc(g.Topics, func(topic string) bool { return c.task.PartitionCount(topic) > 1 })
	return !onePartition && !slices.Contains(g.Hashed, source) && !slices.Contains(g.Unchecked, source) && !slices.Contains(c.o.Accept, c.partitionsID())
}

// Partition implements host.KeyCheck.
func (c *check) Partition(topic string, partition int32, encoded, hashed []byte) error {
	if topic != c.topic {
		c.topic, c.partitions = topic, c.task.PartitionCount(topic)
	}
	if c.partitions == 0 {
		return nil
	}
	key, hash := placed{Key{encoded, partition}, topic, c.partitions, hashed}, graph.Hash(hashed)
	if err := c.checkKey(&key, hash); err != nil {
		return err
	}
	return c.awaitExclusion(&key, hash)
}

// placed is a key as the application encodes it, in a topic.
type placed struct {
	Key

	topic      string
	partitions int32
	hashed     []byte
}

// checkKey compares the partition of a key, which has a [graph.Hash], with that of the application's own side, or else with the table.
func (j *judge) checkKey(key *placed, hash uint32) error {
	if len(j.group.Hashed) > 0 {
		if want := int32(hash % uint32(key.partitions)); want != key.Partition {
			return j.misplaced("key %.100q is in partition %d of %s, but the app sends the other side of the join or merge to partition %d%s",
				key.Bytes, key.Partition, key.topic, want, wellKnown.explaining(key.hashed, hash, key.Partition, key.partitions).hint())
		}
		return nil
	}
	if len(key.hashed) != len(key.Bytes) {
		hash = graph.Hash(key.Bytes)
	}
	if other, conflicts := j.shared.partitions().put(key.Bytes, hash, uint16(key.Partition)); conflicts {
		return j.inTwoPartitions(key, other)
	}
	return nil
}

func (j *judge) inTwoPartitions(key *placed, other uint16) error {
	return j.misplaced("key %.100q is in partition %d of %s, and has also come in partition %d", key.Bytes, key.Partition, key.topic, other)
}

// Form implements host.KeyCheck.
func (c *check) Form(topic string, key, canonical []byte) error {
	if !c.checksForms {
		return nil
	}
	if _, conflicts := c.shared.forms().put(canonical, graph.Hash(canonical), uint16(graph.Hash(key))); !conflicts {
		return nil
	}
	return fmt.Errorf("%s would take equal keys for different ones: key %.100q of %s has also come in another time zone, or with "+
		"another sign of zero. Give the keys one form with SelectKey or in the function that makes them: call UTC or In on a time, and add 0 to a "+
		"float. Stores that have rows in another form then need new names. To keep such keys apart, add %q to Config.AcceptChanges",
		c.group.Operator, key, topic, c.formsID())
}

func (j *judge) partitionsID() string { return j.group.Name + "@key-partitions" }
func (j *judge) formsID() string      { return j.group.Name + "@key-forms" }

// ErrMisplaced is in the error for a key that is not in the partition of its other records.
var ErrMisplaced = errors.New("would not get all records of a key")

// misplaced returns the error for a misplaced key. No worker of the instance commits after it.
func (j *judge) misplaced(format string, args ...any) error {
	err := fmt.Errorf("%s %w: %s. Call Repartition() on the streams that it reads from topics, and "+
		"ToStream().Repartition().ToTable() on such tables, with one KeySerde if theirs differ. They drop records without a key. "+
		"Stores behind those calls that have rows then need new names. If one is a processor's, it would start empty, so rebuild it with "+
		"weir streams reset instead. If a topic has gained partitions, see App.Resize. To go on with such keys, add %q to Config.AcceptChanges",
		j.group.Operator, ErrMisplaced, fmt.Sprintf(format, args...), j.partitionsID())
	j.shared.verdict.CompareAndSwap(nil, &err)
	return err
}
