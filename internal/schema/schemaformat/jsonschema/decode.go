package jsonschema

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

func decodeSchemaless(payload []byte) (data.Value, error) {
	v, err := DecodePayload(payload)
	if err != nil {
		return data.Value{}, err
	}
	v, err = connectjson.Schemaless(v)
	return data.Value{Data: v}, err
}

// Marshal is json.Marshal without the escapes for HTML.
func Marshal(dst []byte, v any) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), err
}

// value converts decoded JSON to Connect data.
func (sh *shape) value(v any, o ConnectOptions) (any, error) {
	s := &sh.schema
	switch {
	case v == nil && s.Default != nil && (!s.Optional || !o.KeepNulls):
		return s.Default, nil
	case v == nil && !s.Optional:
		return nil, errors.New("the value is null or missing, which its schema does not allow")
	case v == nil:
		return nil, nil
	case sh.text:
		text, err := Marshal(nil, v)
		return string(text), err
	case sh.selectors != nil:
		return sh.unionValue(v, o)
	}
	return sh.typedValue(v, o)
}

func (sh *shape) typedValue(v any, o ConnectOptions) (any, error) {
	s := &sh.schema
	switch v := v.(type) {
	case json.Number:
		return sh.numberValue(v)
	case string:
		if s.Kind == data.Bytes && !sh.exact {
			return bytesValue(s, v)
		}
	case []any:
		if s.Kind == data.List {
			return sh.listValue(v, o)
		} else if s.Kind == data.Map && sh.elem == nil {
			return sh.entriesValue(v, o)
		}
	case map[string]any:
		if s.Kind == data.Object {
			return sh.structValue(v, o)
		} else if s.Kind == data.Map && sh.elem != nil {
			return sh.mapValue(v, o)
		}
	}
	if s.Kind == data.Map || s.Kind != kindOf(v) {
		return nil, mismatch(s, v)
	}
	return v, nil
}

func mismatch(s *data.Schema, v any) error {
	return fmt.Errorf("the record has a JSON %s where its schema has the type %s", typeOf(v), s.Kind)
}

func (sh *shape) unionValue(v any, o ConnectOptions) (_ any, err error) {
	fields := make(data.Struct, len(sh.fields))
	for i, selector := range sh.selectors {
		if o.validator.validate(selector, v) == nil {
			fields[i], err = sh.fields[i].value(v, o)
			return fields, err
		}
	}
	return nil, fmt.Errorf("the JSON %s matches no branch of its union", typeOf(v))
}

func (sh *shape) listValue(list []any, o ConnectOptions) (_ any, err error) {
	out := make([]any, len(list))
	for i, item := range list {
		if out[i], err = sh.elem.value(item, o); err != nil {
			return nil, fmt.Errorf("item %d: %w", i, err)
		}
	}
	return out, nil
}

func (sh *shape) entriesValue(list []any, o ConnectOptions) (_ any, err error) {
	entries, byName := make([]data.Entry, len(list)), map[string]any{}
	for i, item := range list {
		entry, _ := item.(map[string]any)
		if entries[i].Key, err = sh.fields[0].value(entry["key"], o); err == nil {
			entries[i].Value, err = sh.fields[1].value(entry["value"], o)
		}
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", i, err)
		}
		if key, ok := entries[i].Key.(string); ok {
			byName[key] = entries[i].Value
		}
	}
	if sh.schema.Key.Kind == data.String && len(byName) == len(entries) {
		return byName, nil
	}
	return entries, nil
}

func (sh *shape) mapValue(members map[string]any, o ConnectOptions) (_ any, err error) {
	out := make(map[string]any, len(members))
	for key, member := range members {
		if out[key], err = sh.elem.value(member, o); err != nil {
			return nil, inField(key, err)
		}
	}
	return out, nil
}

func (sh *shape) structValue(members map[string]any, o ConnectOptions) (_ any, err error) {
	out := make(data.Struct, len(sh.fields))
	for i, f := range sh.schema.Fields {
		member, present := members[f.Name]
		if !present && f.Schema.Default != nil {
			out[i] = f.Schema.Default
		} else if out[i], err = sh.fields[i].value(member, o); err != nil {
			return nil, inField(f.Name, err)
		}
	}
	return out, nil
}

func bytesValue(s *data.Schema, text string) (any, error) {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("the bytes are not in base64: %w", err)
	}
	if s.Name != data.DecimalName {
		return b, nil
	}
	if len(b) == 0 {
		return nil, errors.New("the decimal has no digits")
	}
	scale, err := scaleOf(s)
	return retype.DecimalOf(b, scale), err
}

func (sh *shape) numberValue(n json.Number) (any, error) {
	s := &sh.schema
	switch {
	case sh.exact:
		return data.ParseDecimal(string(n))
	case s.Kind == data.Bytes && s.Name == data.DecimalName:
		d, _ := data.ParseDecimal(string(n)) // DecodePayload has checked the number
		return withScale(s, d)
	case s.Kind == data.Float32:
		f, err := strconv.ParseFloat(string(n), 32)
		return float32(f), err
	case s.Kind == data.Float64:
		return n.Float64()
	case s.Kind < data.Int8 || s.Kind > data.Int64:
		return nil, mismatch(s, n)
	}
	text := string(n)
	if strings.ContainsAny(text, ".eE") { // 1.0 is an integer
		text = valueKey(n)
	}
	i, err := strconv.ParseInt(text, 10, 8<<(s.Kind-data.Int8))
	if err != nil {
		return nil, fmt.Errorf("the number is not an integer in the range of %s", s.Kind)
	}
	return integerValue(s, i), nil
}

func integerValue(s *data.Schema, i int64) any {
	switch {
	case s.Name == data.DateName && i >= math.MinInt32 && i <= math.MaxInt32:
		return time.Unix(i*secondsPerDay, 0).UTC()
	case s.Name == data.TimeName || s.Name == data.TimestampName:
		return time.UnixMilli(i).UTC()
	case s.Kind == data.Int8:
		return int8(i)
	case s.Kind == data.Int16:
		return int16(i)
	case s.Kind == data.Int32:
		return int32(i)
	}
	return i
}
