package placement

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/streams/internal/graph"
)

// minEvidence is the number of keys from which a topic is taken to follow a partitioner that explains them all. Another partitioner
// would agree with it by a chance of at most 2^-32.
const minEvidence = 32

// sample describes the recent keys of a topic.
type sample struct {
	topic    string
	keys     int          // distinct ones
	possible partitioners // those that explain them all
}

// readRecent adds the recent keys of the group's topics to the table of the instance, unless another task has done that. topic is the
// one that the task is reading, which the group does not name if a pattern matches it.
func (c *check) readRecent(topic string) error {
	g := c.shared
	g.reading.Lock()
	defer g.reading.Unlock()
	if g.hasRead || c.o.Recent == nil {
		return g.verdict
	}
	var samples []sample
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(append([]string{topic}, c.group.Topics...)))) {
		keys, err := c.o.Recent(topic)
		if err != nil {
			return fmt.Errorf("read the recent keys of %s, to check that each is in one partition: %w", topic, err)
		}
		s, err := c.noteAll(topic, keys)
		if samples = append(samples, s); g.verdict == nil {
			g.verdict = err
		}
	}
	if g.hasRead = true; g.verdict == nil {
		g.verdict = c.compare(samples)
	}
	return g.verdict
}

func (c *check) noteAll(topic string, keys []Key) (sample, error) {
	s, distinct := sample{topic: topic, possible: wellKnown}, map[string]bool{}
	for _, key := range keys {
		hash := graph.Hash(key.Bytes)
		if err := c.note(topic, key, hash); err != nil {
			return s, err
		}
		s.possible, distinct[string(key.Bytes)] = s.possible.explaining(key.Bytes, hash, key.Partition, max(1, c.task.PartitionCount(topic))), true
	}
	s.keys = len(distinct)
	return s, nil
}

// compare returns an error if one topic follows a well-known partitioner, and another does not although it follows one too. That finds
// the fault in large topics, whose recent records have no key in common.
func (c *check) compare(samples []sample) error {
	for _, a := range samples {
		for _, b := range samples {
			if a.keys >= minEvidence && a.possible != 0 && b.possible != 0 && a.possible&b.possible == 0 {
				return c.misplaced("%s has the default partitioner of %s, and %s that of %s", a.topic, a.possible.name(), b.topic, b.possible.name())
			}
		}
	}
	return nil
}
