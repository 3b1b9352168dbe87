package readable

import (
	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// Object has the members of a JSON object, for a caller that needs few of them. One pass checks the syntax and finds them all, and only those
// that are asked for are converted.
type Object struct {
	members []member
	schema  *data.Schema // of an envelope, or nil
}

type member struct{ name, value []byte }

// Scan fills o, and reports whether it then has the members of what [Reader.Read] returns for data without a schema id. It may return
// false for any object, such as the first with its envelope.
func (r *Reader) Scan(o *Object, text []byte) bool {
	o.schema = nil
	if e, payload := r.envelopes.findPrefix(text); e != nil {
		o.schema, text = e.schema, payload
		if o.schema != nil && (o.schema.Kind != data.Object || retype.IsDecimal(o.schema)) {
			return false
		}
	}
	return o.scan(text)
}

func (o *Object) scan(text []byte) bool {
	clear(o.members)
	o.members = o.members[:0]
	s := jsontext.Scanner{In: text}
	if len(text) == 0 || text[0] != '{' || !s.Open('{') {
		return false
	}
	for more := true; more; more = s.Token(',') {
		s.Peek()
		start := s.Pos
		name, ok := s.Text()
		if !ok || len(name) != s.Pos-start-2 || !s.Token(':') || len(o.members) == 0 && isEnvelopePart(name) {
			return false
		}
		s.Peek()
		if start = s.Pos; !s.Skip() {
			return false
		}
		o.members = append(o.members, member{name, text[start:s.Pos]})
	}
	return s.Close('}') && s.Pos == len(text)
}

// Member returns the value of a member of the object that was scanned, or nil.
func (o *Object) Member(name string) []byte {
	for _, m := range o.members {
		if string(m.name) != name {
			continue
		}
		if o.schema != nil {
			if i := o.schema.Index(name); i >= 0 {
				return appendJSON(make([]byte, 0, 2*len(m.value)), o.schema.Fields[i].Schema, m.value)
			}
		}
		return m.value
	}
	return nil
}

// Members calls visit for the members of the object that was scanned, unless it came with a schema. It reports whether it did.
func (o *Object) Members(visit func(name, value []byte)) bool {
	if o.schema != nil {
		return false
	}
	for _, m := range o.members {
		visit(m.name, m.value)
	}
	return true
}
