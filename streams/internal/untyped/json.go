package untyped

import "github.com/weirstream/weir/streams/internal/fastjson"

// plannedJSON is the JSON serde for a type with a fast path. It works on the variables themselves, where an adapter would copy each value
// in and out of the serde.
type plannedJSON struct {
	plan  *fastjson.Plan
	typ   *Type
	serde Coder // for what the fast path gives up on
}

// usePlan replaces the adapter of a JSON serde.
func (s *Serde) usePlan() {
	json, ok := s.Typed.(interface{ Plan() *fastjson.Plan })
	if !ok || json.Plan() == nil {
		return
	}
	c := &plannedJSON{json.Plan(), s.Type, s.Coder}
	if s.Coder = c; s.Copier != nil {
		s.Copier = c
	}
}

// withFallback makes a new JSON serde use c for the values that have no fast path.
func (s *Serde) withFallback(c Coder) *Serde {
	if planned, ok := s.Coder.(*plannedJSON); ok {
		planned.serde = c
	} else {
		s.Coder = c
	}
	return s
}

// Append implements Coder.
func (c *plannedJSON) Append(dst []byte, topic string, v Value) ([]byte, error) {
	if v.v != nil {
		if out, ok := c.plan.Append(dst, v.v.pointer); ok {
			return out, nil
		}
	}
	return c.serde.Append(dst, topic, v)
}

// Decode implements Coder.
func (c *plannedJSON) Decode(a *Arena, topic string, b []byte, header func(string) []byte) (Value, error) {
	if v := c.copy(a, Value{}); c.plan.Decode(b, v.v.pointer) {
		return v, nil
	}
	return c.serde.Decode(a, topic, b, header)
}

// Normalize implements Copier.
func (c *plannedJSON) Normalize(a *Arena, v Value) (_ Value, size int, ok bool) {
	own := c.copy(a, v)
	size, ok = c.plan.Normalize(own.v.pointer)
	return own, size, ok
}

// Clone implements Copier.
func (c *plannedJSON) Clone(a *Arena, v Value) Value {
	own := c.copy(a, v)
	c.plan.Clone(own.v.pointer)
	return own
}

func (c *plannedJSON) copy(a *Arena, v Value) Value {
	own := a.New(c.typ)
	c.typ.assign(own, v)
	return own
}
