// Package placement stops an application whose equal keys do not meet.
//
// A join or an aggregation is right only if all records of a key reach one task. The producers of a topic decide that, and any
// partitioner will do as long as it is the only one. So a [Checker] never stops for a partitioner as such, but only for one of these:
//
//   - The application has partitioned one side of a join, and a key of the other side is not where that side has it.
//   - A key has been in two partitions.
//   - Two topics that are joined each follow a well-known partitioner, and not the same one.
//
// A task sees the first by itself. For the second, the tasks of an instance share a table of recent keys. That lacks the keys of other
// instances and of earlier runs. But where two partitioners meet, a task soon has keys that no single well-known one explains, and the
// instance then reads the recent keys of all partitions, once. Those also show the third.
package placement

import (
	"fmt"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
)

// Options configures a [Checker].
type Options struct {
	Accept []string // the IDs of the errors that the user has accepted
	// Recent returns the keys of the last records of each partition. It may be nil if this instance has seen all records.
	Recent     func(topic string) ([]Key, error)
	KeepsForms bool // see [host.Keys]
}

// Key is an encoded key in a partition.
type Key struct {
	Bytes     []byte
	Partition int32
}

// Checker implements [host.Keys] for the tasks of one instance. It is safe for concurrent use.
type Checker struct {
	o Options

	mu     sync.Mutex
	groups map[string]*group // by name
}

// New returns a checker that has seen no keys.
func New(o Options) *Checker { return &Checker{o: o, groups: map[string]*group{}} }

// KeepsForms implements host.Keys.
func (k *Checker) KeepsForms() bool { return k.o.KeepsForms }

// Open implements host.Keys.
func (k *Checker) Open(g *graph.KeyGroup, t host.KeyTask) host.KeyCheck {
	c := &check{o: &k.o, group: g, shared: k.group(g.Name), task: t, mark: fmt.Sprintf("k:%08x", crc32.ChecksumIEEE([]byte(g.Name)))}
	excluded, _ := t.Remembered(c.mark) // a set that only grows, because marks are merged by their maximum
	c.possible, c.checksForms = wellKnown&^partitioners(excluded), !slices.Contains(k.o.Accept, c.formsID())
	return c
}

// check implements [host.KeyCheck].
type check struct {
	o      *Options
	group  *graph.KeyGroup
	shared *group
	task   host.KeyTask

	mark        string
	possible    partitioners // those that explain all keys that the task has ever had
	hasRead     bool         // the recent keys of all partitions are in the table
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
	key, n, hash := Key{encoded, partition}, c.partitions, graph.Hash(hashed)
	if len(c.group.Hashed) > 0 {
		if want := int32(hash % uint32(n)); want != key.Partition {
			return c.misplaced("key %.100q is in partition %d of %s, but the app sends the other side of the join to partition %d%s",
				key.Bytes, key.Partition, topic, want, wellKnown.explaining(hashed, hash, key.Partition, n).hint())
		}
		return nil
	}
	if possible := c.possible.explaining(hashed, hash, key.Partition, n); possible != c.possible {
		c.possible = possible
		c.task.Remember(c.mark, int64(wellKnown&^possible))
	}
	if c.possible == 0 && !c.hasRead {
		if err := c.readRecent(topic); err != nil {
			return err
		}
		c.hasRead = true
	}
	if len(hashed) != len(key.Bytes) {
		hash = graph.Hash(key.Bytes)
	}
	return c.note(topic, key, hash)
}

// note adds a key to the table of the instance.
func (c *check) note(topic string, key Key, hash uint32) error {
	if other, conflicts := c.shared.partitions().put(key.Bytes, hash, uint16(key.Partition)); conflicts {
		return c.misplaced("key %.100q is in partition %d of %s, and has also come in partition %d", key.Bytes, key.Partition, topic, other)
	}
	return nil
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

func (c *check) partitionsID() string { return c.group.Name + "@key-partitions" }
func (c *check) formsID() string      { return c.group.Name + "@key-forms" }

func (c *check) misplaced(format string, args ...any) error {
	return fmt.Errorf("%s would not get all records of a key: %s. Call Repartition() on the streams that it reads from topics, and "+
		"ToStream().Repartition().ToTable() on such tables, with one KeySerde if theirs differ. Stores behind those calls that have rows "+
		"then need new names. If a topic has gained partitions, see App.Resize. To go on with such keys, add %q to Config.AcceptChanges",
		c.group.Operator, fmt.Sprintf(format, args...), c.partitionsID())
}
