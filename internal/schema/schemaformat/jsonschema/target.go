package jsonschema

import (
	"slices"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

// numberParam marks a decimal that the target has as a JSON number.
const numberParam = "weir.json.number"

// Encoder returns a function that appends Connect data as a payload of this schema, with its units and scales. The
// function returns an error if the payload does not match the schema. from may be nil.
func (s *Schema) Encoder(from *data.Schema, o ConnectOptions) (func(dst []byte, v any) ([]byte, error), error) {
	root, err := s.shape(ConnectOptions{})
	if err != nil {
		return nil, err
	}
	from, convert, err := o.adapt(from, root)
	if err != nil {
		return nil, err
	}
	return func(dst []byte, v any) ([]byte, error) {
		v, err := apply(convert, v)
		if err != nil {
			return nil, err
		}
		out, err := o.Append(dst, from, v)
		if err == nil {
			err = s.Validate(out[len(dst):])
		}
		return out, err
	}, nil
}

func apply(convert retype.Func, v any) (any, error) {
	if convert == nil || v == nil {
		return v, nil
	}
	return convert(v)
}

// adapt is retype.Plan for a value with all its parts.
func (o ConnectOptions) adapt(from *data.Schema, to *shape) (*data.Schema, retype.Func, error) {
	if from == nil || to == nil || to.text {
		return from, nil, nil
	}
	if to.selectors != nil && from.Name != unionName {
		return o.adapt(from, to.branchFor(from))
	}
	result, convert, err := to.plan(from)
	if err == nil && convert == nil {
		result, convert, err = o.adaptParts(from, to)
	}
	if err != nil || convert == nil {
		return from, nil, err
	}
	adapted := *result
	adapted.Optional, adapted.Default = from.Optional, nil
	if !from.Optional || !o.KeepNulls { // otherwise the default is never written
		adapted.Default, err = apply(convert, from.Default)
	}
	return &adapted, convert, err
}

func (sh *shape) plan(from *data.Schema) (*data.Schema, retype.Func, error) {
	to := &sh.schema
	if sh.number && retype.IsDecimal(from) && !retype.IsDecimal(to) {
		to = &data.Schema{Kind: data.Bytes, Name: data.DecimalName}
	}
	result, convert, err := retype.Plan(from, to)
	if sh.number && convert != nil {
		result = &data.Schema{Kind: data.Bytes, Name: data.DecimalName, Params: map[string]string{numberParam: "true"}}
	}
	return result, convert, err
}

// branchFor returns the branch of a union that is most like a schema, or nil.
func (sh *shape) branchFor(from *data.Schema) *shape {
	for _, fits := range []func(*shape) bool{
		func(b *shape) bool { return b.schema.Kind == from.Kind && b.schema.Name == from.Name },
		func(b *shape) bool { return b.schema.Kind == from.Kind },
		func(b *shape) bool {
			_, convert, err := b.plan(from)
			return convert != nil || err != nil
		},
	} {
		if i := slices.IndexFunc(sh.fields, fits); i >= 0 {
			return sh.fields[i]
		}
	}
	return nil
}

func (o ConnectOptions) adaptParts(from *data.Schema, to *shape) (_ *data.Schema, _ retype.Func, err error) {
	if from.Kind == data.Object {
		return o.adaptFields(from, to)
	}
	keyShape, elemShape := (*shape)(nil), to.elem
	if to.schema.Kind == data.Map && to.elem == nil {
		keyShape, elemShape = to.fields[0], to.fields[1]
	}
	adapted := *from
	var key, elem retype.Func
	if adapted.Key, key, err = o.adapt(from.Key, keyShape); err == nil {
		adapted.Elem, elem, err = o.adapt(from.Elem, elemShape)
	}
	if err != nil || key == nil && elem == nil {
		return from, nil, err
	}
	check := toast.ListCheck(elem != nil)
	return &adapted, func(v any) (any, error) {
		if err := check(v); err != nil {
			return nil, err
		}
		return convertItems(v, key, elem)
	}, nil
}

func convertItems(v any, key, elem retype.Func) (_ any, err error) {
	switch v := v.(type) {
	case []any:
		items := make([]any, len(v))
		for i := 0; i < len(v) && err == nil; i++ {
			items[i], err = apply(elem, v[i])
		}
		return items, err
	case []data.Entry:
		entries := make([]data.Entry, len(v))
		for i := 0; i < len(v) && err == nil; i++ {
			if entries[i].Key, err = apply(key, v[i].Key); err == nil {
				entries[i].Value, err = apply(elem, v[i].Value)
			}
		}
		return entries, err
	case map[string]any:
		members := make(map[string]any, len(v))
		for name, member := range v {
			if members[name], err = apply(elem, member); err != nil {
				return nil, inField(name, err)
			}
		}
		return members, nil
	}
	return v, nil // Append reports it
}

func (o ConnectOptions) adaptFields(from *data.Schema, to *shape) (_ *data.Schema, _ retype.Func, err error) {
	adapted, converts := *from, make([]retype.Func, len(from.Fields))
	adapted.Fields = slices.Clone(from.Fields)
	for i, f := range from.Fields {
		target := to.elem // of an object that is a map
		if from.Name == unionName {
			target = to
		} else if j := to.schema.Index(f.Name); j >= 0 {
			target = to.fields[j]
		}
		if adapted.Fields[i].Schema, converts[i], err = o.adapt(f.Schema, target); err != nil {
			return nil, nil, inField(f.Name, err)
		}
	}
	if !slices.ContainsFunc(converts, func(f retype.Func) bool { return f != nil }) {
		return from, nil, nil
	}
	return &adapted, func(v any) (_ any, err error) {
		values, ok := v.(data.Struct)
		if !ok || len(values) != len(converts) {
			return v, nil // Append reports it
		}
		values = slices.Clone(values)
		for i, convert := range converts {
			if values[i], err = apply(convert, values[i]); err != nil {
				return nil, inField(from.Fields[i].Name, err)
			}
		}
		return values, nil
	}, nil
}
