package change

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// Heartbeat returns a heartbeat record.
func (m *Maker) Heartbeat(topic string, now time.Time) *plugin.Record {
	key, value := named(plugin.Object, "io.debezium.connector.common.ServerNameKey"), named(plugin.Object, "io.debezium.connector.common.Heartbeat")
	key.Fields, value.Fields = []plugin.Field{{Name: "serverName", Schema: text(false)}}, []plugin.Field{{Name: "ts_ms", Schema: long(false)}}
	return &plugin.Record{
		Topic: topic, Key: plugin.Value{Schema: &key, Data: plugin.Struct{m.Server}}, Value: plugin.Value{Schema: &value, Data: plugin.Struct{now.UnixMilli()}},
	}
}

// Transaction counts the changes in a database transaction. The zero value means no transaction.
type Transaction struct {
	ID     string
	Tables map[string]int64
}

// total returns the number of changes so far.
func (t *Transaction) total() (n int64) {
	for _, count := range t.Tables {
		n += count
	}
	return n
}

// Count counts a change and returns the transaction metadata for its record.
func (t *Transaction) Count(table string, at uint64) any {
	if t.Tables == nil {
		t.Tables = map[string]int64{}
	}
	t.Tables[table]++
	return plugin.Struct{fmt.Sprintf("%s:%d", t.ID, at), t.total(), t.Tables[table]}
}

// Boundary returns the BEGIN or END event of a transaction. now is the commit time, and at is the LSN.
func (m *Maker) Boundary(topic string, t *Transaction, end bool, at uint64, now time.Time) *plugin.Record {
	count := named(plugin.Object, "event.collection")
	count.Optional, count.Fields = true, []plugin.Field{{Name: "data_collection", Schema: text(false)}, {Name: "event_count", Schema: long(false)}}
	key, value := named(plugin.Object, "io.debezium.connector.common.TransactionMetadataKey"), named(plugin.Object, "io.debezium.connector.common.TransactionMetadataValue")
	key.Fields = []plugin.Field{{Name: "id", Schema: text(false)}}
	value.Fields = []plugin.Field{
		{Name: "status", Schema: text(false)},
		{Name: "id", Schema: text(false)},
		{Name: "event_count", Schema: long(true)},
		{Name: "data_collections", Schema: &plugin.Schema{Kind: plugin.List, Optional: true, Elem: &count}},
		{Name: "ts_ms", Schema: long(false)},
	}
	id := fmt.Sprintf("%s:%d", t.ID, at)
	data := plugin.Struct{"BEGIN", id, nil, nil, now.UnixMilli()}
	if end {
		tables := []any{}
		for _, name := range slices.Sorted(maps.Keys(t.Tables)) {
			tables = append(tables, plugin.Struct{name, t.Tables[name]})
		}
		data = plugin.Struct{"END", id, t.total(), tables, now.UnixMilli()}
	}
	return &plugin.Record{
		Topic: topic, Partition: plugin.AnyPartition, Key: plugin.Value{Schema: &key, Data: plugin.Struct{id}}, Value: plugin.Value{Schema: &value, Data: data},
	}
}

// Message returns the record for a logical decoding message, which pg_logical_emit_message writes.
func (m *Maker) Message(topic string, at *Moment, prefix, content string) (*plugin.Record, error) {
	body := m.encoded(func(text string) ([]byte, error) { return []byte(text), nil })
	body.schema.Optional = true
	data, err := body.read(content)
	if err != nil {
		return nil, err
	}
	key, block, value := named(plugin.Object, "io.debezium.connector.postgresql.MessageKey"), named(plugin.Object, "io.debezium.connector.postgresql.Message"), named(plugin.Object, "io.debezium.connector.postgresql.MessageValue")
	key.Fields = []plugin.Field{{Name: "prefix", Schema: text(true)}}
	block.Fields = []plugin.Field{{Name: "prefix", Schema: text(true)}, {Name: "content", Schema: &body.schema}}
	value.Fields = []plugin.Field{
		{Name: "op", Schema: text(false)},
		{Name: "ts_ms", Schema: long(true)},
		{Name: "source", Schema: m.source},
		{Name: "transaction", Schema: m.transaction},
		{Name: "message", Schema: &block},
	}
	var transaction any
	if at.Count != nil {
		transaction = at.Count()
	}
	return &plugin.Record{
		Topic: topic, Partition: plugin.AnyPartition, Key: plugin.Value{Schema: &key, Data: plugin.Struct{prefix}},
		Value: plugin.Value{Schema: &value, Data: plugin.Struct{"m", at.Now.UnixMilli(), m.sourceOf("", "", at), transaction, plugin.Struct{prefix, data}}},
	}, nil
}
