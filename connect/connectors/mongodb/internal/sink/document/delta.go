package document

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// maxIndex is above the length of any array that fits in a document. It keeps a short record from expanding without limit.
const maxIndex = 2_000_000

// Delta is the updateDescription of a change event.
//
// The sink applies it to the stored document itself. MongoDB's update operators cannot name a field that has a dot or a dollar sign,
// cannot shorten an array and set its items in one update, and fail as a whole if one path does not fit.
type Delta []step

type step struct {
	path  []string
	value Value // the zero Value removes the field
	size  int   // the new length of an array, or -1
}

// Part returns a part of a change event, which the connector's default schema sends as JSON text.
func Part(v Value) (Value, error) {
	if v.Type != bsoncore.TypeString {
		return v, nil
	}
	parsed, err := bsonjson.ParseValue(bsonjson.Text(v.Value))
	if err == nil && parsed.Type == bsoncore.TypeEmbeddedDocument {
		err = Validate(parsed.Data)
	}
	return Value{Value: parsed}, err
}

// ParseDelta reads an updateDescription. The result refers to its bytes.
func ParseDelta(description Value) (Delta, error) {
	parts, err := deltaParts(description)
	if err != nil {
		return nil, err
	}
	var d Delta
	exact := parts["disambiguatedPaths"]
	for _, item := range bsonjson.Elements(parts["truncatedArrays"].Data) {
		truncation, _ := Part(Value{Value: item}) // an invalid one lacks the fields
		name := truncation.Get("field")
		size, ok := truncation.Get("newSize").AsInt64OK()
		if !ok || size < 0 || name.Type != bsoncore.TypeString {
			return nil, errors.New("an item of truncatedArrays lacks field or newSize")
		}
		d = append(d, step{path: splitPath(name.StringValue(), exact), size: int(min(size, maxIndex))})
	}
	for _, name := range bsonjson.Elements(parts["removedFields"].Data) {
		if name.Type != bsoncore.TypeString {
			return nil, errors.New("an item of removedFields is not a string")
		}
		d = append(d, step{path: splitPath(name.StringValue(), exact), size: -1})
	}
	for name, value := range bsonjson.Elements(parts["updatedFields"].Data) {
		d = append(d, step{path: splitPath(string(name), exact), value: Value{Value: value}, size: -1})
	}
	for _, s := range d {
		if len(s.path) > maxDepth || strings.Contains(strings.Join(s.path, ""), "\x00") {
			return nil, errors.New("a path is too long, or has a null character")
		}
	}
	return d, nil
}

func deltaParts(description Value) (map[string]Value, error) {
	if !description.IsDocument() {
		return nil, errors.New("it is missing, and so is fullDocument")
	}
	parts := map[string]Value{}
	for name, raw := range bsonjson.Elements(description.Data) {
		want := bsoncore.TypeArray
		switch string(name) {
		case "updatedFields", "disambiguatedPaths":
			want = bsoncore.TypeEmbeddedDocument
		case "removedFields", "truncatedArrays":
		default:
			return nil, fmt.Errorf("the field %.60q is unknown, and may describe a change; set change.stream.full.document in the source", name)
		}
		part, err := Part(Value{Value: raw})
		if err != nil || !part.IsNull() && part.Type != want {
			return nil, fmt.Errorf("%s is not a valid %s", name, want)
		}
		parts[string(name)] = part
	}
	return parts, nil
}

// splitPath returns the names in a path. Whether a number is a name or an index follows from the document.
func splitPath(path string, disambiguated Value) (names []string) {
	if exact := disambiguated.Get(path); exact.Type == bsoncore.TypeArray {
		for _, name := range bsonjson.Elements(exact.Data) {
			if n, ok := name.AsInt64OK(); ok {
				names = append(names, strconv.FormatInt(n, 10))
			} else {
				names = append(names, string(bsonjson.Text(name)))
			}
		}
	}
	if names == nil {
		return strings.Split(path, ".")
	}
	return names
}

// Apply returns the changed document, and reports whether all paths fit it. It skips the others. If the document is from a later
// time, a later event has replaced those parts, so that repeating all events gives the same document.
func (d Delta) Apply(raw []byte) (changed []byte, fits bool) {
	root, fits := Of(raw), true
	for _, s := range d {
		fits = s.apply(&root, s.path) && fits
	}
	return root.Append(make([]byte, 0, len(raw)+64)), fits
}

func (s *step) apply(v *Value, path []string) bool {
	fields := v.Open()
	if fields == nil {
		return false
	}
	if len(path) == 0 {
		if v.IsDocument() {
			return false
		}
		fields.List = fields.List[:min(s.size, len(fields.List))]
		return true
	}
	i, ok := s.find(v, path)
	switch {
	case !ok || i < 0:
		return ok
	case len(path) > 1 || s.size >= 0:
		return s.apply(&fields.List[i].Value, path[1:])
	case s.value.Type != 0:
		fields.List[i].Value = s.value
	case v.IsDocument():
		fields.Remove(path[0])
	default:
		fields.List[i].Value = New(bsoncore.TypeNull, nil)
	}
	return true
}

// find returns the index of the first name of a path. If it is missing, a step that sets a value adds it, and others get -1.
func (s *step) find(v *Value, path []string) (i int, ok bool) {
	fields := v.Open()
	if v.IsDocument() {
		if i = fields.Index(path[0]); i < 0 {
			i = len(fields.List)
		}
	} else if n, err := strconv.Atoi(path[0]); err == nil && n >= 0 && n <= maxIndex {
		i = n
	} else {
		return 0, false
	}
	switch {
	case i < len(fields.List):
		return i, true
	case s.value.Type == 0:
		return -1, true
	}
	for len(fields.List) < i {
		fields.List = append(fields.List, Field{Value: New(bsoncore.TypeNull, nil)})
	}
	fields.List = append(fields.List, Field{[]byte(path[0]), Of([]byte{5, 0, 0, 0, 0})})
	return i, true
}

// Complete returns a document in which each unchanged field has its value from the stored document, which may be nil. It leaves out
// the fields that the stored document lacks, and names one of them.
func Complete(raw, stored []byte) (completed []byte, missing string) {
	start, dst := bsoncore.ReserveLength(make([]byte, 0, len(raw)+len(stored)))
	for name, v := range bsonjson.Elements(raw) {
		if IsUnchanged(v) {
			if v = bsonjson.Field(stored, string(name)); v.Type == 0 {
				missing = string(name)
				continue
			}
		}
		dst = bsoncore.AppendValueElement(dst, string(name), v)
	}
	return End(dst, start), missing
}
