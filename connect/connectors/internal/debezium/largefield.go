package debezium

import (
	"hash/crc32"
	"maps"

	"github.com/weirstream/weir/connect/plugin"
)

const (
	// maxInline is the length up to which a [LargeField] stays in its offset.
	maxInline = 4 << 10
	// partField is in the source partition of a [LargeField], and has the field's name. Users save and set it with the other offsets.
	partField = "part"
)

// LargeField is a text in an offset that grows with the number of tables, and seldom changes. An offset is written with each batch, so
// a long text gets a source partition of its own, which is written only when it changes. The offset then has its checksum.
type LargeField struct {
	Name string

	stored   string
	checksum int64
}

func (f *LargeField) partition(main map[string]any) map[string]any {
	p := maps.Clone(main)
	p[partField] = f.Name
	return p
}

// Offset returns a task's stored offset with the field, or nil. It lacks the field if a user has set the offset of another time.
func (f *LargeField) Offset(t plugin.Task, partition map[string]any) map[string]any {
	offset := t.Position(partition)
	want, separate := offset[f.Name+"_checksum"]
	if !separate {
		return offset
	}
	if text, _ := t.Position(f.partition(partition))[f.Name].(string); DecodeInt(want) == checksum(text) {
		offset = maps.Clone(offset)
		offset[f.Name], f.stored, f.checksum = text, text, checksum(text)
	}
	return offset
}

// Split moves a long text out of the positions of a batch. The batch must reach the worker.
func (f *LargeField) Split(positions []plugin.Position) []plugin.Position {
	var changed []plugin.Position
	for _, p := range positions {
		text, _ := p.Offset[f.Name].(string)
		if len(text) <= maxInline {
			continue
		}
		if text != f.stored {
			f.stored, f.checksum = text, checksum(text)
			changed = []plugin.Position{{Partition: f.partition(p.Partition), Offset: map[string]any{f.Name: text}}}
		}
		delete(p.Offset, f.Name)
		p.Offset[f.Name+"_checksum"] = f.checksum
	}
	if changed == nil {
		return positions
	}
	return append(changed, positions...)
}

// IsLargeField reports whether a source partition is that of a [LargeField].
func IsLargeField(partition map[string]any) bool { return partition[partField] != nil }

func checksum(text string) int64 { return int64(crc32.ChecksumIEEE([]byte(text))) }
