// Package marktopic has the records in which sources say what their topics hold: the marks of a table that was sent again, for sinks and
// queries, and the origin of each topic, for repairs. See docs/internals/file-formats.md.
package marktopic

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/schema/data"
)

// Topic is compacted, and has one partition. All workers of a Kafka cluster share it, since a sink may run on others than its source.
const Topic = "_weir-marks"

const version = 1

// Mark says that each row of a table has a record in a range of a topic. A sink that has passed End in every partition deletes that
// table's rows, within Scope, whose keys have no record from Start on. Records after End count too, so doing it late or twice is safe.
//
// A mark is written twice: without End before the first row is sent, and with End after the last one is committed. A source that
// restarts in between replaces the open mark by a later one. A finished mark replaces an earlier one of the same table and scope.
type Mark struct {
	Topic     string `json:"topic"`
	Log       string `json:"log"` // the kafka.LogID of Topic; the offsets mean nothing in another log
	Connector string `json:"connector"`
	Table     string `json:"table"` // as in the source, such as public.orders
	// Shared says that other tables or writers are known to use the topic. Their rows must stay.
	Shared bool `json:"shared,omitempty"`
	// Start and End have an offset for each partition; one that was added later starts at 0. Both are end offsets: that of the next
	// record. The offset before one usually belongs to a transaction marker.
	Start []int64 `json:"start"`
	End   []int64 `json:"end,omitempty"`
	// Scope is nil for the whole table. Its fields are those of the records' rows.
	Scope *Scope `json:"-"`
}

// Scope selects the rows in which some fields have one of some values.
type Scope struct {
	Fields []data.Field
	Values []data.Struct // each has a value for each field, which may be nil
}

// Open reports whether rows are still being sent, or were when the source stopped.
func (m *Mark) Open() bool { return m.End == nil }

// Origin records who has first written to a topic.
type Origin struct {
	Topic     string `json:"topic"`
	Log       string `json:"log"` // the kafka.LogID of Topic
	Connector string `json:"connector"`
	From      string `json:"from"` // the topic before the transforms, which stands for the table
	// First says that this log was empty when the table first sent a record, and gets all of its rows. As long as nothing is removed
	// from its start, it has the last record of every key that a copy can have.
	First bool `json:"first,omitempty"`
	// Shared says that another table or connector has written to it since.
	Shared bool `json:"shared,omitempty"`
	// Compacted says that the worker, and not the user, has chosen to compact it.
	Compacted bool `json:"compacted,omitempty"`
	// Partitions is the number with which the worker has compacted it, or 0 once it has more and keeps its tombstones.
	Partitions int `json:"partitions,omitempty"`
	// Resends says that the source sends the table's rows again after a migration, so a sink may discard values that it cannot convert.
	// It follows the source's settings, and changes before the first record to which the change applies.
	Resends bool `json:"resends,omitempty"`
	// ColumnTypes has PostgreSQL's name for the type of each field before the transforms, such as bpchar, int4[] or enum. A field of a shared
	// topic has all that it has had, joined by [Or]. It changes like Resends. It is not in the records, since a parameter would add a
	// version to their subjects, and the older ones would lack it.
	ColumnTypes map[string]string `json:"types,omitzero"`
}

// Or separates the types of one field in [Origin.ColumnTypes].
const Or = "|"

// SetColumnTypes notes the types of one of the topic's tables, unless they are nil. It changes no map, since copies of an origin share theirs.
func (o *Origin) SetColumnTypes(types map[string]string) {
	const maxFields = 2000 // more than a table can have; the origin of any number of tables must fit a record
	if types == nil {
		return
	}
	if !o.Shared {
		o.ColumnTypes = types
		return
	}
	all := map[string]string{}
	maps.Copy(all, o.ColumnTypes)
	for field, name := range types {
		switch known, found := all[field]; {
		case !found && len(all) < maxFields:
			all[field] = name
		case found && !strings.Contains(Or+known+Or, Or+name+Or):
			all[field] = known + Or + name
		}
	}
	o.ColumnTypes = all
}

// key is the key of a record.
type key struct {
	Kind      string `json:"kind"`
	Topic     string `json:"topic"`
	Connector string `json:"connector,omitempty"`
	Table     string `json:"table,omitempty"`
	Scope     string `json:"scope,omitempty"` // a hash
}

// The kinds of records.
const (
	kindOrigin = "origin"
	kindOpen   = "open"
	kindMark   = "mark"
)

// value is the value of a record. It has a mark or an origin.
type value struct {
	Version int          `json:"version"`
	Mark    *Mark        `json:"mark,omitempty"`
	Scope   *storedScope `json:"scope,omitempty"`
	Origin  *Origin      `json:"origin,omitempty"`
}

// storedScope is a list of structs, as JsonConverter writes it.
type storedScope struct {
	Schema  json.RawMessage `json:"schema"`
	Payload json.RawMessage `json:"payload"`
}

func storeScope(s *Scope) (*storedScope, error) {
	schema := &data.Schema{Kind: data.List, Elem: &data.Schema{Kind: data.Object}}
	for _, f := range s.Fields {
		schema.Elem.Fields = append(schema.Elem.Fields, data.Field{Name: f.Name, Schema: f.Schema.OrNull()})
	}
	values := make([]any, len(s.Values))
	for i, v := range s.Values {
		values[i] = v
	}
	schemaText, schemaErr := connectjson.Codec{}.AppendSchema(nil, schema)
	payload, err := connectjson.Codec{}.Append(nil, schema, values)
	return &storedScope{Schema: schemaText, Payload: payload}, errors.Join(schemaErr, err)
}

func (s *storedScope) load() (*Scope, error) {
	schema, err := connectjson.Codec{}.ReadSchema(s.Schema)
	if err != nil {
		return nil, err
	}
	if schema == nil || schema.Kind != data.List || schema.Elem.Kind != data.Object {
		return nil, errors.New("its scope is not a list of structs")
	}
	list, err := connectjson.Codec{}.Read(schema, s.Payload)
	values, _ := list.([]any)
	scope := &Scope{Fields: schema.Elem.Fields}
	for _, v := range values {
		fields, _ := v.(data.Struct)
		scope.Values = append(scope.Values, fields)
	}
	return scope, err
}

// record returns the record of a key. A nil v deletes it.
func record(k key, v *value) (r *kgo.Record, err error) {
	r = &kgo.Record{Topic: Topic}
	if r.Key, err = json.Marshal(k); err == nil && v != nil {
		v.Version = version
		r.Value, err = json.Marshal(v)
	}
	return r, err
}

// Records returns the records that store a mark. Those of a finished mark also remove the open one.
func (m *Mark) Records() ([]*kgo.Record, error) {
	v := &value{Mark: m}
	k := key{Kind: kindMark, Topic: m.Topic, Connector: m.Connector, Table: m.Table}
	if m.Scope != nil {
		var err error
		if v.Scope, err = storeScope(m.Scope); err != nil {
			return nil, fmt.Errorf("the scope of the repair of %s: %w", m.Table, err)
		}
		sum := fnv.New64a()
		_, _ = sum.Write(slices.Concat(v.Scope.Schema, v.Scope.Payload)) // a hash takes all
		k.Scope = strconv.FormatUint(sum.Sum64(), 16)
	}
	if m.Open() {
		r, err := record(m.openKey(), v)
		return []*kgo.Record{r}, err
	}
	r, err := record(k, v)
	return []*kgo.Record{r, m.Withdrawal()}, err
}

// openKey has no scope, since a connector has one repair at a time.
func (m *Mark) openKey() key {
	return key{Kind: kindOpen, Topic: m.Topic, Connector: m.Connector, Table: m.Table}
}

// Withdrawal returns the record that removes an open mark.
func (m *Mark) Withdrawal() *kgo.Record {
	r, _ := record(m.openKey(), nil) // a struct of strings can be encoded
	return r
}

// Record returns the record that stores an origin.
func (o *Origin) Record() *kgo.Record {
	r, _ := record(key{Kind: kindOrigin, Topic: o.Topic}, &value{Origin: o}) // a struct of strings and flags can be encoded
	return r
}

// parse reads the value of a record.
func parse(text []byte) (v value, err error) {
	if err := json.Unmarshal(text, &v); err != nil {
		return v, err
	}
	switch {
	case v.Version != version:
		return v, fmt.Errorf("it has version %d; upgrade this program", v.Version)
	case v.Mark != nil && v.Scope != nil:
		v.Mark.Scope, err = v.Scope.load()
	}
	return v, err
}
