package sinkorder

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
)

// Expect states that a target has a topic of which the task may have no partition yet. If it is to read alone, records wait for that.
func (m *Merger) Expect(topic, target string) {
	for _, g := range m.groups {
		if g.target == target && m.topics[topic] == nil {
			m.topics[topic] = g
			m.grow(topic, 1)
			g.relist()
		}
	}
}

// MergedTopics returns the topics that share their target with another. It takes the targets by topic.
func MergedTopics(targets map[string]string) []string {
	counts := map[string]int{}
	for _, target := range targets {
		counts[target]++
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(targets)), func(topic string) bool { return counts[targets[topic]] == 1 })
}

// KeyType describes what, apart from its values, decides the bytes of a key.
func KeyType(key plugin.Value) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(appendKeyType(nil, key.Schema, key.Data)))
}

func appendKeyType(text []byte, s *plugin.Schema, data any) []byte {
	if s != nil {
		text = fmt.Append(text, s.Kind, " ", s.Name, " ", s.Version, " ", s.Optional, " ", s.Default, " ", s.Params)
		for _, f := range s.Fields {
			text = append(appendKeyType(append(text, "("+f.Name+" "...), f.Schema, nil), ')')
		}
		return text
	}
	switch x := data.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(x)) {
			text = append(appendKeyType(append(text, "("+name+" "...), nil, x[name]), ')')
		}
	case string:
		text = append(text, '"')
	}
	return text
}
