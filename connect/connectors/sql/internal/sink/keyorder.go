package sink

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/plugin"
)

// When the source widens a key column, the bytes of a row's key change, and its later records go to another partition. A sink that is
// behind can then read a row's newer record before an older one. So it remembers the keys that it has written since the change, and
// skips their older records. Where it cannot, it raises a condition. Records with an envelope do not need this; see order.go.

const (
	keyTypesKey    = "key types of " // followed by a table and a topic; the value is a [keyTypes] as JSON
	maxWrittenKeys = 100_000
)

// keyTypes describes the newest keys of a topic.
type keyTypes struct {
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

func describeTypes(s *plugin.Schema) string {
	text := s.Kind.String() + s.Params[plugin.ScaleParam]
	if s.Kind != plugin.Object {
		return text + s.Name
	}
	for _, f := range s.Fields {
		text += " " + f.Name + ":" + describeTypes(f.Schema)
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
func (k *keyTypes) follows(types string, r *plugin.Record) bool {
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
func (k *keyTypes) change(types string, r *plugin.Record) {
	*k = keyTypes{
		Types: types, Former: k.Types, Since: r.Time.UnixMilli(), Partition: r.Partition, Unordered: k.Unordered, first: map[int32]int64{},
	}
	if printsAlike(k.Types, k.Former) {
		k.written, k.planned = map[string]newerRow{}, map[string]newerRow{}
	}
}

// add remembers a record that has the newest types.
func (k *keyTypes) add(r *plugin.Record) {
	k.schema = r.Key.Schema
	if _, seen := k.first[r.Partition]; !seen {
		k.first[r.Partition] = r.Offset
	}
}

// isSuperseded reports whether a newer record of the same row has come from another partition.
func (s *sink) isSuperseded(ctx context.Context, name database.Table, from *plugin.Record, r *record) (bool, error) {
	if from.Key.Schema == nil || s.keys.mode != recordKey || s.mode == insert || s.history.store == nil || from.Origin.Replay {
		return false, nil
	}
	at := tableTopic{name, from.Origin.SourceTopic}
	k, err := s.loadKeyTypes(ctx, at)
	if err != nil {
		return false, err
	}
	if from.Key.Schema != k.schema {
		switch types := describeTypes(from.Key.Schema); {
		case types == k.Types:
		case k.follows(types, from):
			return s.checkOlderKey(ctx, at, k, from, types)
		default:
			k.change(types, from)
			err = s.saveKeyTypes(ctx, at, k)
		}
	}
	if k.add(from); k.planned != nil {
		k.planned[keyText(from.Key.Data)] = newerRow{from.Partition, s.hasPlaceholder(r)}
	}
	return false, err
}

func (s *sink) hasPlaceholder(r *record) bool {
	for i, data := range r.values {
		if data != nil && s.placeholder.Matches(r.schemas[i], data) {
			return true
		}
	}
	return false
}

// checkOlderKey is isSuperseded for a record whose key has earlier types than one that was seen.
func (s *sink) checkOlderKey(ctx context.Context, at tableTopic, k *keyTypes, from *plugin.Record, types string) (bool, error) {
	key := keyText(from.Key.Data)
	newer, superseded := k.planned[key]
	if !superseded {
		newer, superseded = k.written[key]
	}
	superseded = superseded && newer.partition != from.Partition
	unknown := (k.written == nil || types != k.Former) && from.Partition != k.Partition // within a partition, it is a redelivery
	if k.Unordered || !unknown && (!superseded || !newer.partial) {
		return superseded, nil
	}
	k.Unordered = true
	return superseded, s.saveKeyTypes(ctx, at, k)
}

// endKeys ends an attempt to write a batch. Its keys count only if it was committed.
func (s *sink) endKeys(committed bool) {
	for _, k := range s.keyTypes {
		if committed {
			maps.Copy(k.written, k.planned)
		}
		if clear(k.planned); len(k.written) > maxWrittenKeys {
			k.written, k.planned = nil, nil
		}
	}
}

func (s *sink) loadKeyTypes(ctx context.Context, at tableTopic) (*keyTypes, error) {
	if k := s.keyTypes[at]; k != nil {
		return k, nil
	}
	k := &keyTypes{first: map[int32]int64{}}
	if err := s.loadState(ctx, at.stateKey(keyTypesKey), k); err != nil {
		return nil, err
	}
	if len(s.keyTypes) >= maxCached {
		clear(s.keyTypes)
	}
	s.keyTypes[at] = k
	s.reportKeyOrder(at, k)
	return k, nil
}

func (s *sink) saveKeyTypes(ctx context.Context, at tableTopic, k *keyTypes) error {
	s.reportKeyOrder(at, k)
	err := s.saveState(ctx, at.stateKey(keyTypesKey), k)
	if err != nil {
		delete(s.keyTypes, at)
	}
	return err
}

func (s *sink) reportKeyOrder(at tableTopic, k *keyTypes) {
	if k.Unordered {
		s.raise(codes.RowsOutOfOrder, at.table, "", "may have outdated rows, because the type of the key changed while the sink was behind on "+
			"several partitions")
	}
}

// clearKeyOrder forgets that a table may have outdated rows, once it has none.
func (s *sink) clearKeyOrder(ctx context.Context, name database.Table) error {
	for at, k := range s.keyTypes {
		if at.table == name && k.Unordered {
			k.Unordered = false
			if err := s.saveKeyTypes(ctx, at, k); err != nil {
				return err
			}
		}
	}
	return nil
}
