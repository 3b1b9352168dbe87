package sinkstate

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Start is what a sink has found in a target when it began to write a topic there.
type Start string

// The values are stored.
const (
	Empty    Start = "empty"    // then, or at a later start of a task
	HadRows  Start = "had rows" // or it could not be asked
	Upgraded Start = "upgraded" // it had rows, and an earlier release had read the topic without recording this
)

// Provenance has the recorded facts about where the rows of a target come from. They decide what a sweep or a migration may discard.
type Provenance struct {
	Start  Start
	Others []string // the other topics that any connector of the workers has written there
	Forced bool     // the user has said that all rows are the table's
}

// IsCopy reports whether all rows of the target count as those of the topic.
func (p *Provenance) IsCopy() bool { return p.Forced || p.Start == Empty && len(p.Others) == 0 }

// RecordStart stores the [Start] of a target. It must be called before a task writes a topic there.
func RecordStart(ctx context.Context, s Store, target, topic string, mayHaveRows func() bool) error {
	key := WritesKey(target) + topic
	if stored, err := s.Get(ctx, key); Start(stored) == Empty || err != nil {
		return err
	}
	if !mayHaveRows() {
		return s.Set(ctx, key, string(Empty))
	}
	if stored, err := s.Get(ctx, key); stored != "" || err != nil { // the rows may be those of another task
		return err
	}
	switch read, err := s.GroupTopics(ctx); {
	case err != nil:
		return err
	case slices.Contains(read, topic):
		if byUser, err := s.Get(ctx, UserOffsets); err != nil {
			return err
		} else if byUser == "" {
			return s.Set(ctx, key, string(Upgraded))
		}
	}
	return s.Set(ctx, key, string(HadRows))
}

// Load reads the facts about a topic's target, which is "" if it depends on the record.
func (p *Provenance) Load(ctx context.Context, s Store, target, topic string) error {
	stored, err := s.Get(ctx, WritesKey(target)+topic)
	var keys []string
	if neighbors, ok := s.(Neighbors); ok && err == nil && target != "" {
		keys, err = neighbors.Keys(ctx, WritesKey(target))
	}
	if err != nil {
		return fmt.Errorf("read the sink's state: %w", err)
	}
	p.Start, p.Others = Start(stored), nil
	for _, key := range keys {
		if other := strings.TrimPrefix(key, WritesKey(target)); other != topic {
			p.AddOther(other)
		}
	}
	return nil
}

// AddOther adds a topic to Others.
func (p *Provenance) AddOther(topic string) {
	if i, found := slices.BinarySearch(p.Others, topic); !found {
		p.Others = slices.Insert(p.Others, i, topic)
	}
}
