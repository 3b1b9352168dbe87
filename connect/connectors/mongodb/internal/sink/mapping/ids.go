package mapping

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/plugin"
)

// The id strategies.
const (
	objectID        = "BsonOidStrategy"
	uuidID          = "UuidStrategy"
	positionID      = "KafkaMetaDataStrategy"
	fullKey         = "FullKeyStrategy"
	partialKey      = "PartialKeyStrategy"
	partialValue    = "PartialValueStrategy"
	providedInKey   = "ProvidedInKeyStrategy"
	providedInValue = "ProvidedInValueStrategy"
)

type idStrategy struct {
	class      string
	overwrites bool
	binaryUUID bool
	project    projection // nil unless it is partial
}

func (s *idStrategy) read(c plugin.Config) error {
	s.class = cmp.Or(className(c.String(idKey), "processor.id.strategy."), objectID)
	s.overwrites, s.binaryUUID = c.Flag(idKey+".overwrite.existing"), text(c, idKey+".uuid.format") == "binary"
	part := map[string]string{partialKey: "key", partialValue: "value"}[s.class]
	if part == "" {
		return nil
	}
	own := idKey + ".partial." + part + ".projection."
	paths := c.List(own + "list")
	if len(paths) == 0 {
		paths = c.List(part + ".projection.list")
	}
	switch cmp.Or(text(c, own+"type"), text(c, part+".projection.type")) {
	case "allowlist", "whitelist":
		s.project = allowList(paths)
	case "blocklist", "blacklist":
		s.project = blockList(paths)
	default:
		return keyError(own+"type", s.class+" needs AllowList or BlockList")
	}
	return nil
}

// addID is the post processor DocumentIdAdder.
func (m *Mapper) addID() error {
	if m.value.Type == 0 || !m.rules.id.overwrites && m.value.Get(idName).Type != 0 {
		return nil
	}
	id, err := m.newID()
	m.value.Open().Set(m.idName, id)
	return err
}

func (m *Mapper) newID() (document.Value, error) {
	switch s := &m.rules.id; s.class {
	case objectID:
		return m.objectID(), nil
	case uuidID:
		return m.uuid(), nil
	case positionID:
		return document.String(fmt.Sprintf("%s#%d#%d", m.record.Topic, m.record.Partition, m.record.Offset)), nil
	case providedInValue:
		return providedID(m.value, "value")
	case partialValue:
		return m.partialID(m.value, "value")
	}
	key := m.key()
	switch class := m.rules.id.class; {
	case m.keyErr != nil:
		return key, m.keyErr
	case key.Type == 0:
		return key, errors.New("the record has no key, which " + class + " needs")
	case class == partialKey:
		return m.partialID(key, "key")
	case class == providedInKey && key.IsDocument():
		return providedID(key, "key")
	}
	return key, nil
}

// providedID shares the fields of the _id with its origin, so that later processors edit the _id of a value and of a tombstone alike.
func providedID(from document.Value, part string) (document.Value, error) {
	i := from.Open().Index(idName)
	if i < 0 {
		return document.Value{}, fmt.Errorf("the %s has no _id; choose another %s", part, idKey)
	}
	id := &from.Open().List[i].Value
	id.Open()
	return *id, nil
}

func (m *Mapper) partialID(from document.Value, part string) (document.Value, error) {
	if from.IsDocument() {
		id := document.Of(m.store(from).Data)
		if m.rules.id.project(id.Open()); len(id.Open().List) > 0 {
			return id, nil
		}
	}
	return document.Value{}, fmt.Errorf("the %s has none of the fields that %s takes", part, m.rules.id.class)
}

// objectID returns an id that is the same whenever the record is read. Like any ObjectId it begins with a time, and it ascends
// within a partition, which keeps the index compact. The rest is the offset plus a hash of the partition.
func (m *Mapper) objectID() document.Value {
	from := len(m.buffer)
	m.buffer = binary.BigEndian.AppendUint32(m.buffer, uint32(min(max(m.record.Time.Unix(), 0), math.MaxUint32)))
	m.buffer = binary.BigEndian.AppendUint64(m.buffer, binary.BigEndian.Uint64(m.partitionHash())+uint64(m.record.Origin.Offset))
	return document.New(bsoncore.TypeObjectID, m.buffer[from:])
}

func (m *Mapper) uuid() document.Value {
	var input [sha256.Size + 8]byte
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(append(input[:0], m.partitionHash()...), uint64(m.record.Origin.Offset)))
	sum[6], sum[8] = sum[6]&0x0f|0x40, sum[8]&0x3f|0x80 // version 4
	if m.rules.id.binaryUUID {
		return document.New(bsoncore.TypeBinary, bsoncore.AppendBinary(nil, bson.TypeBinaryUUID, sum[:16]))
	}
	return document.String(fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16]))
}

// partitionHash includes the connector, so that two of them do not overwrite each other's documents.
func (m *Mapper) partitionHash() []byte {
	if o := &m.record.Origin; o.Place != m.hashed.Place || o.Log != m.hashed.Log || m.hash == nil {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d", m.connector, o.Log, o.Topic, o.Partition))
		m.hashed, m.hash = *o, sum[:]
	}
	return m.hash
}
