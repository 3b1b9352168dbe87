package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstream/weir/internal/kafka/condition"
)

// Each condition is a record of its own in the status topic, so tasks on different workers cannot overwrite each other's.

func (s *Statuses) applyCondition(name string, id condition.ID, value []byte) error {
	if value == nil {
		if delete(s.conditions[name], id); len(s.conditions[name]) == 0 {
			delete(s.conditions, name)
		}
		return nil
	}
	var c condition.Condition
	if err := json.Unmarshal(value, &c); err != nil {
		return fmt.Errorf("condition %s of %s: %w", id.Code, name, err)
	}
	if s.conditions[name] == nil {
		s.conditions[name] = map[condition.ID]condition.Condition{}
	}
	s.conditions[name][id] = c
	return nil
}

// Condition returns one condition of a connector, and how many it has.
func (s *Statuses) Condition(name string, id condition.ID) (c condition.Condition, ok bool, count int) {
	c, ok = s.conditions[name][id]
	return c, ok, len(s.conditions[name])
}

// Conditions returns the conditions of a connector, in no order.
func (s *Statuses) Conditions(name string) []condition.Condition {
	return slices.Collect(maps.Values(s.conditions[name]))
}

// SetCondition returns the record that stores a condition.
func SetCondition(name string, c condition.Condition) Record {
	return record(condition.Key(name, c.ID), c)
}

// ClearCondition returns the tombstone of a condition.
func ClearCondition(name string, id condition.ID) Record { return Record{Key: condition.Key(name, id)} }
