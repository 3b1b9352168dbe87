package avro

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro/avrodata"
	"github.com/weirstream/weir/schema/data"
)

const confluent = "io.confluent.connect.avro."

func of(k data.Kind) *data.Schema { return &data.Schema{Kind: k} }

func object(name string, fields ...*data.Schema) *data.Schema {
	s := &data.Schema{Kind: data.Object, Name: name}
	for i, f := range fields {
		s.Fields = append(s.Fields, data.Field{Name: fmt.Sprint("f", i), Schema: f})
	}
	return s
}

// everyType returns a value of each of Connect's types.
func everyType() []data.Value {
	named := func(k data.Kind, name string, params ...string) *data.Schema {
		s := &data.Schema{Kind: k, Name: name, Version: 1, Params: map[string]string{}}
		for i := 0; i < len(params); i += 2 {
			s.Params[params[i]] = params[i+1]
		}
		return s
	}
	mapOf := func(name string, key *data.Schema) *data.Schema {
		return &data.Schema{Kind: data.Map, Name: name, Key: key, Elem: of(data.Int64).OrNull()}
	}
	union := &data.Schema{Kind: data.Object, Name: confluent + "Union", Fields: []data.Field{
		{Name: "int", Schema: of(data.Int32).OrNull()}, {Name: "string", Schema: of(data.String).OrNull()},
	}}
	return []data.Value{
		{Schema: of(data.Int8), Data: int8(-8)},
		{Schema: of(data.Int16), Data: int16(300)},
		{Schema: of(data.Int32), Data: int32(1 << 30)},
		{Schema: of(data.Int64), Data: int64(-1 << 62)},
		{Schema: of(data.Float32), Data: float32(0.1)},
		{Schema: of(data.Float64), Data: 1.25e10},
		{Schema: of(data.Bool), Data: true},
		{Schema: of(data.String), Data: "é\n"},
		{Schema: of(data.Bytes), Data: []byte{0, 200}},
		{Schema: named(data.Bytes, "a.Fixed", "connect.fixed.size", "2"), Data: []byte{1, 2}},
		{Schema: named(data.Bytes, data.DecimalName, "scale", "2"), Data: data.NewDecimal(-12800, 2)},
		{Schema: named(data.Bytes, data.DecimalName, "scale", "2", "connect.decimal.precision", "10"), Data: data.NewDecimal(128, 2)},
		{Schema: named(data.Bytes, data.DecimalName, "scale", "70"), Data: data.NewDecimal(1, 70)},
		{Schema: named(data.Int32, data.DateName), Data: time.Date(1969, 1, 2, 0, 0, 0, 0, time.UTC)},
		{Schema: named(data.Int32, data.TimeName), Data: time.UnixMilli(3_600_001)},
		{Schema: named(data.Int64, data.TimestampName), Data: time.UnixMilli(1_700_000_000_123)},
		{Schema: named(data.Int64, "io.debezium.time.MicroTimestamp"), Data: int64(5)},
		{Schema: named(data.String, "io.debezium.data.Enum", "allowed", "a,b"), Data: "a"},
		{Schema: named(data.String, "", "avro.java.string", "String"), Data: "a"},
		{Schema: named(data.String, "a.E", confluent+"Enum", "a.E", confluent+"Enum.A", "A", confluent+"Enum.B", "B"), Data: "B"},
		{Schema: &data.Schema{Kind: data.List, Elem: of(data.Int16).OrNull()}, Data: []any{int16(1), int16(2)}},
		{Schema: mapOf("", of(data.String)), Data: map[string]any{"k": int64(1)}},
		{Schema: mapOf("", of(data.String).OrNull()), Data: map[string]any{"k": int64(1)}},
		{Schema: mapOf("", of(data.Int32)), Data: []data.Entry{{Key: int32(1), Value: int64(2)}}},
		{Schema: mapOf("a.Entries", of(data.Bool)), Data: []data.Entry{}},
		{Schema: object("a.b.Value", of(data.Int32), of(data.String).OrNull()), Data: data.Struct{int32(1), "s"}},
		{Schema: object("", object("", of(data.Bool)), object("Plain")), Data: data.Struct{data.Struct{true}, data.Struct{}}},
		{Schema: union, Data: data.Struct{nil, "s"}},
	}
}

// uses returns a value in each of the places and with each of the attributes that change its Avro schema.
func uses(v data.Value) []data.Value {
	s, x := v.Schema, v.Data
	documented, withDefault := *s, *s
	documented.Doc, documented.Version = "doc", 3
	if s.Name != confluent+"Union" { // Java takes the first field for the default, even if it is not set
		withDefault.Default = x
	}
	return []data.Value{
		v,
		{Schema: s.OrNull(), Data: x},
		{Schema: object("a.R", s, s), Data: data.Struct{x, x}},
		{Schema: object("a.R", s.OrNull(), s.OrNull()), Data: data.Struct{nil, x}},
		{Schema: object("R", &documented), Data: data.Struct{x}},
		{Schema: object("a.R", &withDefault), Data: data.Struct{x}},
		{Schema: object("a.R", withDefault.OrNull()), Data: data.Struct{nil}},
		{Schema: &data.Schema{Kind: data.List, Elem: s}, Data: []any{x}},
		{Schema: &data.Schema{Kind: data.Map, Key: of(data.String), Elem: s.OrNull()}, Data: map[string]any{"k": x}},
	}
}

func describe(s *data.Schema) map[string]any {
	if s == nil {
		return nil
	}
	d := map[string]any{
		"Type": s.Kind.String(), "Optional": s.Optional, "Name": s.Name, "Doc": s.Doc, "Version": s.Version,
		"Default": plain(s.Default), "Key": describe(s.Key), "Elem": describe(s.Elem),
	}
	var params, fields [][2]any
	if scale, ok := s.Params["scale"]; ok { // Decimal.builder adds it first
		params = append(params, [2]any{"scale", scale})
	}
	for _, key := range slices.Sorted(maps.Keys(s.Params)) {
		params = append(params, [2]any{key, s.Params[key]})
	}
	for _, f := range s.Fields {
		fields = append(fields, [2]any{f.Name, describe(f.Schema)})
	}
	if d["Params"] = params; s.Kind == data.Object {
		d["Fields"] = fields
	}
	return d
}

func plain(v any) any {
	list := []any{}
	switch v := v.(type) {
	case time.Time:
		return v.UnixMilli()
	case data.Decimal:
		return v.String()
	case data.Struct:
		return plain([]any(v))
	case []any:
		for _, e := range v {
			list = append(list, plain(e))
		}
	case map[string]any:
		for key, e := range v {
			list = append(list, []any{key, plain(e)})
		}
	case []data.Entry:
		for _, e := range v {
			list = append(list, []any{plain(e.Key), plain(e.Value)})
		}
	default:
		return v
	}
	return list
}

func TestConnectSchemasAndPayloadsAreApicurios(t *testing.T) {
	t.Parallel()
	type question struct {
		avrodata.Options
		Schema map[string]any
		Value  any
		value  data.Value
	}
	questions := []question{{value: data.Value{Data: "text"}}}
	for _, o := range []avrodata.Options{{}, {Enhanced: true}, {NoMetadata: true}} {
		for _, typ := range everyType() {
			for _, v := range uses(typ) {
				questions = append(questions, question{o, describe(v.Schema), plain(v.Data), v})
			}
		}
	}
	type answer struct {
		Text    string
		Payload []byte
	}
	for i, want := range ask[answer](t, "connect", questions) {
		q := questions[i]
		w, err := avrodata.NewWriter(q.value.Schema, q.Options)
		if err != nil {
			t.Errorf("%s: %v", want.Text, err)
			continue
		}
		payload, err := w.Append(nil, q.value.Data)
		if w.Schema().Root().Kind == avro.Bytes {
			payload = avro.AppendBytes(nil, payload) // it is the serializer that leaves the length out
		}
		if err != nil || w.Schema().Text() != want.Text || !bytes.Equal(payload, want.Payload) {
			t.Errorf("case %d: %v\nWeir: %s %x\nJava: %s %x", i, err, w.Schema().Text(), payload, want.Text, want.Payload)
		}
	}
	t.Logf("%d schemas", len(questions))
}
