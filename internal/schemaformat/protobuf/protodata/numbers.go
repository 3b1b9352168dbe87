package protodata

import "google.golang.org/protobuf/reflect/protoreflect"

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
