package roworder

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

const maxWrittenKeys = 100_000

// KeyTypes describes the newest keys of a topic.
type KeyTypes struct {
	Types     string `json:"types"`
	Former    string `json:"former,omitempty"`
	Since     int64  `json:"since"` // the timestamp and the partition of the first record that was seen with them
	Partition int32  `json:"partition"`
	Unordered bool   `json:"unordered,omitempty"` // an older record may have replaced a newer one

	schema *plugin.Schema  // the last one that had Types
	first  map[int32]int64 // by partition, the offset of the first record that this task has seen with them
	// The keys that were written since the change, and those of the current batch. They are nil if they are not known.
	written, planned map[string]newerRow
}

// newerRow is the latest record of a row since the change.
type newerRow struct {
	partition int32
	partial   bool // it lacks a long value that an older record may have
}

// keyText returns the same text for a row's key whatever the widths of its integers.
func keyText(data any) string {
	fields, isStruct := data.(plugin.Struct)
	if !isStruct {
		return fmt.Sprint(data)
	}
	var text []byte
	for _, field := range fields {
		text = strconv.AppendQuote(text, fmt.Sprint(field))
	}
	return string(text)
}

// DescribeTypes returns a text that differs for keys whose bytes do.
func DescribeTypes(s *plugin.Schema) string {
	text := s.Kind.String() + s.Params[plugin.ScaleParam]
	if s.Kind != plugin.Object {
		return text + s.Name
	}
	for _, f := range s.Fields {
		text += " " + f.Name + ":" + DescribeTypes(f.Schema)
	}
	return text
}

// printsAlike reports whether a row's key has the same text under two descriptions.
func printsAlike(a, b string) bool {
	integers := strings.NewReplacer("int8", "int64", "int16", "int64", "int32", "int64")
	return integers.Replace(a) == integers.Replace(b)
}

// follows reports whether the newest keys came after a record with other types. Offsets decide where they can, since a source that has
// a backlog gives many records the same timestamp.
func (k *KeyTypes) follows(types string, r *plugin.Record) bool {
	if first, seen := k.first[r.Partition]; seen {
		return r.Offset < first
	}
	if timestamp := r.Time.UnixMilli(); k.Types == "" || timestamp != k.Since {
		return k.Types != "" && timestamp < k.Since
	}
	sortable := strings.NewReplacer("int8", "int08")
	isWider := printsAlike(types, k.Types) && sortable.Replace(types) > sortable.Replace(k.Types)
	return r.Partition != k.Partition && (types == k.Former || !isWider)
}

// change makes the types of a record the newest.
func (k *KeyTypes) change(types string, r *plugin.Record) {
	*k = KeyTypes{
		Types: types, Former: k.Types, Since: r.Time.UnixMilli(), Partition: r.Partition, Unordered: k.Unordered,
	}
	if printsAlike(k.Types, k.Former) {
		k.written, k.planned = map[string]newerRow{}, map[string]newerRow{}
	}
}

// Compare reports whether the key of a record has earlier types than one that was seen. If it has later ones, they become the newest.
func (k *KeyTypes) Compare(r *plugin.Record) (older, changed bool) {
	if r.Key.Schema == k.schema {
		return false, false
	}
	types := DescribeTypes(r.Key.Schema)
	if types == k.Types || k.follows(types, r) {
		return types != k.Types, false
	}
	k.change(types, r)
	return false, true
}

// Add remembers a record that has the newest types. isPartial is called only if its key is remembered.
func (k *KeyTypes) Add(r *plugin.Record, isPartial func() bool) {
	if k.schema = r.Key.Schema; k.first == nil {
		k.first = map[int32]int64{}
	}
	if _, seen := k.first[r.Partition]; !seen {
		k.first[r.Partition] = r.Offset
	}
	if k.planned != nil {
		k.planned[keyText(r.Key.Data)] = newerRow{r.Partition, isPartial()}
	}
}

// Supersedes reports whether a newer record has replaced one with earlier types, and whether the row is right if it is skipped accordingly.
func (k *KeyTypes) Supersedes(r *plugin.Record) (superseded, certain bool) {
	key := keyText(r.Key.Data)
	newer, superseded := k.planned[key]
	if !superseded {
		newer, superseded = k.written[key]
	}
	superseded = superseded && newer.partition != r.Partition
	// Within a partition, it is a redelivery.
	unknown := (k.written == nil || DescribeTypes(r.Key.Schema) != k.Former) && r.Partition != k.Partition
	return superseded, !unknown && (!superseded || !newer.partial)
}

// EndBatch ends an attempt to write a batch. Its keys count only if it was committed.
func (k *KeyTypes) EndBatch(committed bool) {
	if committed {
		maps.Copy(k.written, k.planned)
	}
	if clear(k.planned); len(k.written) > maxWrittenKeys {
		k.written, k.planned = nil, nil
	}
}
