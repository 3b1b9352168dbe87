package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"

	"github.com/weirstream/weir/connect/plugin"
)

// Offsets is the view of the source offsets topic. The zero value is empty.
type Offsets struct {
	connectors map[string]map[string]offsetEntry
}

// offsetEntry is the offset of one source partition. It keeps the record key exactly as it was written, because Java
// workers may order its JSON fields differently, and compaction and partitioning depend on the bytes.
type offsetEntry struct {
	key      []byte
	position plugin.Position
}

// Apply applies a record.
func (o *Offsets) Apply(key, value []byte) error {
	name, partition, err := readOffsetKey(key)
	if err != nil {
		return err
	}
	id := canonical(partition)
	if value == nil || bytes.Equal(value, []byte("null")) {
		delete(o.connectors[name], id)
		return nil
	}
	offset, err := parseObject(value)
	if err != nil {
		return fmt.Errorf("offset of %s: %w", name, err)
	}
	if o.connectors == nil {
		o.connectors = map[string]map[string]offsetEntry{}
	}
	if o.connectors[name] == nil {
		o.connectors[name] = map[string]offsetEntry{}
	}
	o.connectors[name][id] = offsetEntry{key: bytes.Clone(key), position: plugin.Position{Partition: partition, Offset: offset}} // key is part of a whole fetch response
	return nil
}

func readOffsetKey(key []byte) (name string, partition map[string]any, err error) {
	var parts []json.RawMessage
	if err := json.Unmarshal(key, &parts); err != nil || len(parts) != 2 {
		return "", nil, fmt.Errorf("%.80q is not a valid offset key", key)
	}
	if err := json.Unmarshal(parts[0], &name); err != nil {
		return "", nil, fmt.Errorf("%.80q is not a valid offset key", key)
	}
	partition, err = parseObject(parts[1])
	return name, partition, err
}

// parseObject parses a JSON object. Integers become int64.
func parseObject(text []byte) (map[string]any, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var m map[string]any
	if err := d.Decode(&m); err != nil {
		return nil, err
	}
	if m == nil {
		return nil, errors.New("want an object")
	}
	return ConvertNumbers(m).(map[string]any), nil //nolint:errcheck,forcetypeassert // Numbers returns the map that it was given
}

// ConvertNumbers converts each json.Number in data to int64 or float64, the types that positions use. It modifies data in place.
func ConvertNumbers(data any) any {
	switch x := data.(type) {
	case json.Number:
		if n, err := strconv.ParseInt(string(x), 10, 64); err == nil {
			return n
		}
		f, _ := x.Float64()
		return f
	case map[string]any:
		for name := range x {
			x[name] = ConvertNumbers(x[name])
		}
	case []any:
		for i := range x {
			x[i] = ConvertNumbers(x[i])
		}
	}
	return data
}

// canonical returns a string that is equal for equal source partitions.
func canonical(partition map[string]any) string {
	text, err := json.Marshal(partition) // sorts the keys
	if err != nil {
		return fmt.Sprint(partition)
	}
	return string(text)
}

// Positions returns the offsets of a connector, sorted by partition.
func (o *Offsets) Positions(name string) []plugin.Position {
	entries := o.connectors[name]
	all := make([]plugin.Position, 0, len(entries))
	for _, id := range slices.Sorted(maps.Keys(entries)) {
		all = append(all, entries[id].position)
	}
	return all
}

// All returns the offsets of all connectors, in any order.
func (o *Offsets) All() iter.Seq[plugin.Position] {
	return func(yield func(plugin.Position) bool) {
		for _, entries := range o.connectors {
			for _, e := range entries {
				if !yield(e.position) {
					return
				}
			}
		}
	}
}

// At returns the offset in one partition, nil for none.
func (o *Offsets) At(name string, partition map[string]any) map[string]any {
	return o.connectors[name][canonical(partition)].position.Offset
}

// Set returns the record that stores a connector's position. A nil offset yields a tombstone for its partition.
func (o *Offsets) Set(name string, p plugin.Position) (key, value []byte, err error) {
	if known, ok := o.connectors[name][canonical(p.Partition)]; ok {
		key = known.key
	} else if key, err = json.Marshal([]any{name, p.Partition}); err != nil {
		return nil, nil, fmt.Errorf("encode source partition: %w", err)
	}
	if p.Offset == nil {
		return key, nil, nil
	}
	if value, err = json.Marshal(p.Offset); err != nil {
		return nil, nil, fmt.Errorf("encode source offset: %w", err)
	}
	return key, value, nil
}
