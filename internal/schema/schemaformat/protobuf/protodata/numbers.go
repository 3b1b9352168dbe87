package protodata

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// history holds the registered versions of a message, the newest first.
type history []protoreflect.MessageDescriptor

// numbers returns the number that each field has had last, unless a later field took it, and the highest number that
// was ever used or reserved.
func (h history) numbers() (byName map[string]int, highest int) {
	byName = map[string]int{}
	taken := map[protoreflect.FieldNumber]bool{}
	for _, m := range h {
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if name := string(f.Name()); byName[name] == 0 && !taken[f.Number()] && !h[0].ReservedRanges().Has(f.Number()) {
				byName[name] = int(f.Number())
			}
			taken[f.Number()], highest = true, max(highest, int(f.Number()))
		}
		for i := range m.ReservedRanges().Len() {
			if end := m.ReservedRanges().Get(i)[1]; end < 1<<29 { // no number follows a range that ends with max
				highest = max(highest, int(end)-1)
			}
		}
	}
	return byName, highest
}

// of returns the versions of the message that a field holds.
func (h history) of(field string) (inner history) {
	for _, m := range h {
		if f := m.Fields().ByName(protoreflect.Name(field)); f != nil && f.Message() != nil {
			inner = append(inner, f.Message())
		}
	}
	return inner
}

// needsNewNumber reports whether a field that the latest version lacks had another type before, or a float has become a double. With
// its old number, a reader would take the values in old records for the new type.
func (h history) needsNewNumber(field, kind string, repeated bool) bool {
	for i, m := range h {
		switch f := m.Fields().ByName(protoreflect.Name(field)); {
		case f == nil:
		case repeated != (f.Cardinality() == protoreflect.Repeated):
			return i > 0
		case f.Message() != nil:
			return i > 0 && kind != "."+string(f.Message().FullName())
		case f.Enum() != nil:
			return i > 0 && kind != "."+string(f.Enum().FullName())
		case f.Kind() == protoreflect.FloatKind && kind == "double":
			return true
		default:
			return i > 0 && kind != f.Kind().String()
		}
	}
	return false
}

// nested returns the versions of the messages that were declared in this one, by name.
func (h history) nested() map[string]history {
	byName := map[string]history{}
	for _, m := range h {
		for i := range m.Messages().Len() {
			if inner := m.Messages().Get(i); !inner.IsMapEntry() {
				byName[string(inner.Name())] = append(byName[string(inner.Name())], inner)
			}
		}
	}
	return byName
}

// retired declares the nested messages whose names are not taken, without fields. A registry refuses to lose a message.
func (h history) retired(taken map[string]bool) (text string) {
	nested := h.nested()
	for _, name := range slices.Sorted(maps.Keys(nested)) {
		if !taken[name] {
			text += "message " + name + " {\n" + nested[name].retired(nil) + "}\n"
		}
	}
	return text
}
