package source

import (
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// state is the decoded form of an offset. Its partition and its fields _id and copy are those of MongoDB's connector.
type state struct {
	position token
	// The times of the last event, which may precede the snapshot, and of the last snapshot read.
	// A server that lacks them is not the one that the records came from.
	lastEvent, lastRead clusterTime
	// Another server can have equal times. It does not have the same UUID for the last event's collection, nor an oplog entry of the same
	// time and millisecond as the snapshot's first. Either may be unknown.
	lastCollection string
	firstRead      oplogEntry
	copied         *progress // nil unless a snapshot is unfinished
	origin
	gaps
}

// progress is how far a snapshot has come. It copies namespaces in the order of their names, and documents in that of their ids.
type progress struct {
	namespace string         // those before it are complete
	lastID    bsoncore.Value // in namespace; its Type is 0 before the first
	// filled has the hashes of the namespaces that had documents when the snapshot began. The others are not copied and keep all
	// their events, as an outbox needs. A collision only makes the snapshot copy one more.
	filled []string
}

// filledField has [progress.filled]. It may be long, and does not change.
const filledField = "copy_collections"

func hashOf(namespace string) string {
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(namespace))), 36)
}

func (p *progress) includes(namespace string) bool {
	_, found := slices.BinarySearch(p.filled, hashOf(namespace))
	return found
}

func (s *state) offset() map[string]any {
	offset := map[string]any{"_id": s.position.json()}
	for name, t := range map[string]clusterTime{"last_event": s.lastEvent, "last_read": s.lastRead, "first_read": s.firstRead.time} {
		if t != 0 {
			offset[name] = t.format()
		}
	}
	if s.lastCollection != "" {
		offset["last_collection"] = s.lastCollection
	}
	if s.firstRead.time != 0 {
		offset["first_read_ms"] = s.firstRead.millis
	}
	if p := s.copied; p != nil {
		offset["copy"], offset["copy_namespace"] = "true", p.namespace
		offset[filledField] = strings.Join(p.filled, " ")
		if p.lastID.Type != 0 {
			offset["copy_last_id"] = base64.StdEncoding.EncodeToString(bsoncore.NewDocumentBuilder().AppendValue("_id", p.lastID).Build())
		}
	}
	if s.startup != "" {
		offset["startup"], offset["selection"] = s.startup, s.selection
	}
	if s.unsent {
		offset["unsent"] = "true"
	}
	s.store(offset)
	return offset
}

// parseOffset decodes an offset. It returns nil if there is none, or if it is from the middle of a copy by MongoDB's connector,
// which cannot be continued.
func parseOffset(offset map[string]any) (s *state, err error) {
	text := func(name string) string { value, _ := offset[name].(string); return value }
	if offset == nil || offset["copy"] != nil && offset["copy_namespace"] == nil {
		return nil, nil
	}
	s = &state{origin: origin{text("startup"), text("selection"), text("unsent") != ""}, gaps: parseGaps(offset)}
	if s.position, err = parseToken(text("_id")); err != nil {
		return nil, fmt.Errorf("_id must be a string: %w", err)
	}
	for name, t := range map[string]*clusterTime{"last_event": &s.lastEvent, "last_read": &s.lastRead, "first_read": &s.firstRead.time} {
		var seconds, counter uint32
		if _, err := fmt.Sscanf(text(name), "%d:%d", &seconds, &counter); err != nil && offset[name] != nil {
			return nil, fmt.Errorf("%s must be a cluster time, such as \"1900000000:1\"", name)
		}
		*t = clusterTime(seconds)<<32 | clusterTime(counter)
	}
	s.lastCollection, s.firstRead.millis = text("last_collection"), debezium.DecodeInt(offset["first_read_ms"])
	if s.position.isEvent() {
		s.noteEvent(s.position)
	}
	if offset["copy"] != nil {
		s.copied = &progress{namespace: text("copy_namespace"), filled: strings.Fields(text(filledField))}
	}
	if id := text("copy_last_id"); id != "" && s.copied != nil {
		document, _ := base64.StdEncoding.DecodeString(id)
		if s.copied.lastID = bsonjson.Field(document, "_id"); s.copied.lastID.Type == 0 {
			return nil, errors.New("copy_last_id must be a BSON document with an _id, in base64")
		}
	}
	return s, nil
}

func (s *state) noteEvent(t token) { s.lastEvent, s.lastCollection = t.time(), t.collection() }

// largeFields are the fields of an offset that grow with the number of collections.
type largeFields [3]debezium.LargeField

func newLargeFields() *largeFields {
	return &largeFields{{Name: filledField}, {Name: sentField}, {Name: pendingField}}
}

// readOffset returns the stored offset of a partition, with its large fields.
func readOffset(t plugin.Task, name string) map[string]any {
	partition := map[string]any{"ns": name}
	offset := maps.Clone(t.Position(partition))
	for _, f := range newLargeFields() {
		if text, found := f.Offset(t, partition)[f.Name]; found {
			offset[f.Name] = text
		}
	}
	return offset
}

// scopePosition records the partition that has the offset of the scope. The default name of that partition contains the hosts, and
// without this record, a connector would skip changes after a host is added to connection.uri.
func (s *settings) scopePosition() plugin.Position {
	return plugin.Position{Partition: map[string]any{"scope": s.scope()}, Offset: map[string]any{"ns": s.partitionName()}}
}

// lastScopePosition records the scope of the latest task. No database has the name in its partition.
func (s *settings) lastScopePosition() plugin.Position {
	return plugin.Position{Partition: map[string]any{"scope": "/"}, Offset: map[string]any{"last": s.scope()}}
}

// loadState returns the stored state of the scope, or nil.
func (s *settings) loadState(t plugin.Task) (latest *state, err error) {
	names := []string{s.partitionName()}
	if before, _ := t.Position(s.scopePosition().Partition)["ns"].(string); strings.HasPrefix(before, "mongodb") && !s.Has("offset.partition.name") {
		names = append(names, before)
	}
	for _, name := range names {
		offset := readOffset(t, name)
		found, err := parseOffset(offset)
		if found != nil && found.copied != nil && offset[filledField] == nil {
			err = errors.New("it is from a snapshot, but lacks " + filledField)
		}
		if err != nil {
			return nil, fmt.Errorf("the stored offset: %w; alter or reset the connector's offsets", err)
		}
		if found != nil && (latest == nil || found.isAfter(latest)) {
			latest = found
		}
	}
	return latest, nil
}

// hasCopied reports whether a snapshot is past its first chunk, or there is none.
func (s *state) hasCopied() bool { return s.copied == nil || s.copied.namespace != "" }

func (s *state) isAfter(o *state) bool {
	return s.position.after(o.position) || s.position == o.position && o.copied != nil
}

// checkOffset rejects an offset that a task cannot resume from.
func checkOffset(_ plugin.Config, p plugin.Position) error {
	if _, ok := p.Partition["scope"].(string); ok && len(p.Partition) == 1 || debezium.IsLargeField(p.Partition) {
		return nil
	}
	if _, ok := p.Partition["ns"].(string); !ok || len(p.Partition) != 1 {
		return errors.New(`the source partition of this connector must be like {"ns":"mongodb://HOSTS/DATABASE.COLLECTION"}`)
	}
	_, err := parseOffset(p.Offset)
	return err
}
