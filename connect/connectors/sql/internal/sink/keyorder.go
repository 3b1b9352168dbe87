package sink

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/notes"
	"github.com/weirstream/weir/connect/plugin"
)

// When the source widens a key column, the bytes of a row's key change, and its later records go to another partition. A sink that is
// behind can then read a row's newer record before an older one. So it remembers the keys that it has written since the change, and
// skips their older records. Where it cannot, the status says so.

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

	schema  *plugin.Schema  // the last one that had Types
	written map[string]bool // the keys that were written since the change; nil if they are not known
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

// follows reports whether the newest keys came after a record with other types. A source that has a backlog gives many records the
// same timestamp.
func (k *keyTypes) follows(types string, timestamp int64, partition int32) bool {
	if k.Types == "" || timestamp != k.Since {
		return k.Types != "" && timestamp < k.Since
	}
	isWider := printsAlike(types, k.Types) && types > k.Types
	return types == k.Former || partition != k.Partition && !isWider
}

// isSuperseded reports whether a newer record of the same row has been written.
func (s *sink) isSuperseded(ctx context.Context, name database.Table, from *plugin.Record) (bool, error) {
	if from.Key.Schema == nil || s.keys.mode != recordKey || s.mode == insert || s.history.store == nil || from.Origin.Replay {
		return false, nil
	}
	at := tableTopic{name, from.Origin.SourceTopic}
	k, err := s.loadKeyTypes(ctx, at)
	if err != nil {
		return false, err
	}
	if from.Key.Schema != k.schema {
		switch types, now := describeTypes(from.Key.Schema), from.Time.UnixMilli(); {
		case types == k.Types:
		case k.follows(types, now, from.Partition):
			return s.checkOlderKey(ctx, at, k, from)
		default:
			*k = keyTypes{Types: types, Former: k.Types, Since: now, Partition: from.Partition, Unordered: k.Unordered}
			if printsAlike(k.Types, k.Former) {
				k.written = map[string]bool{}
			}
			err = s.saveKeyTypes(ctx, at, k)
		}
		k.schema = from.Key.Schema
	}
	if k.written != nil {
		if k.written[fmt.Sprint(from.Key.Data)] = true; len(k.written) > maxWrittenKeys {
			k.written = nil
		}
	}
	return false, err
}

// checkOlderKey is isSuperseded for a record whose key has earlier types than one that was written.
func (s *sink) checkOlderKey(ctx context.Context, at tableTopic, k *keyTypes, from *plugin.Record) (bool, error) {
	if k.written != nil || k.Unordered || from.Partition == k.Partition { // within a partition, it is a redelivery
		return k.written[fmt.Sprint(from.Key.Data)], nil
	}
	k.Unordered = true
	return false, s.saveKeyTypes(ctx, at, k)
}

func (s *sink) loadKeyTypes(ctx context.Context, at tableTopic) (*keyTypes, error) {
	if k := s.keyTypes[at]; k != nil {
		return k, nil
	}
	k := &keyTypes{}
	stored, err := s.history.store.Get(ctx, at.stateKey(keyTypesKey))
	if err == nil && stored != "" {
		err = json.Unmarshal([]byte(stored), k)
	}
	if err != nil {
		return nil, err
	}
	if len(s.keyTypes) >= maxCached {
		clear(s.keyTypes)
	}
	s.keyTypes[at] = k
	s.noteKeyOrder(at, k)
	return k, nil
}

func (s *sink) saveKeyTypes(ctx context.Context, at tableTopic, k *keyTypes) error {
	s.noteKeyOrder(at, k)
	text, err := json.Marshal(k)
	if err == nil {
		err = s.history.store.Set(ctx, at.stateKey(keyTypesKey), string(text))
	}
	if err != nil {
		delete(s.keyTypes, at)
	}
	return err
}

func (s *sink) noteKeyOrder(at tableTopic, k *keyTypes) {
	text := ""
	if k.Unordered {
		text = fmt.Sprintf("table %s may have outdated rows, because the type of the key changed while the sink was behind on several "+
			"partitions; let it catch up, drop the table, and take a snapshot of the source table", at.table)
	}
	s.notes.Set(notes.Key{Table: at.table.String(), Kind: keyTypesKey + at.topic}, text)
}

// clearKeyOrder removes the note about a table that is created again.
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
