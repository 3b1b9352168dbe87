// Package bsondelta applies the updateDescription of a MongoDB change event to a document, for the sink and for the tables of streams.
package bsondelta

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// maxDepth is the number of levels that MongoDB accepts.
const maxDepth = 200

// Delta is an updateDescription.
type Delta []step

type step struct {
	path  []string
	value bsoncore.Value // its Type is 0 for a removal and a truncation
	size  int64          // the new length of an array, or -1
}

// Paths returns the dotted paths of the fields that a delta sets or removes, and of the arrays that it shortens.
func (d Delta) Paths() (set, shortened []string) {
	for _, s := range d {
		if path := strings.Join(s.path, "."); s.size < 0 {
			set = append(set, path)
		} else {
			shortened = append(shortened, path)
		}
	}
	return set, shortened
}

// Part returns a part of a change event, which the connector's default schema sends as JSON text.
func Part(v bsoncore.Value) (bsoncore.Value, error) {
	if v.Type != bsoncore.TypeString {
		return v, nil
	}
	return bsonjson.ParseValue(bsonjson.Text(v))
}

// Parse reads an updateDescription. The result refers to its bytes.
func Parse(description []byte) (d Delta, err error) {
	parts, err := partsOf(description)
	if err != nil {
		return nil, err
	}
	exact := &node{value: parts["disambiguatedPaths"]}
	for _, item := range bsonjson.Elements(parts["truncatedArrays"].Data) { // an array is truncated before its elements are set
		truncation, _ := Part(item) // an invalid one lacks the fields
		name := bsonjson.Text(bsonjson.Field(truncation.Data, "field"))
		size, ok := bsonjson.Field(truncation.Data, "newSize").AsInt64OK()
		if !ok || size < 0 || name == nil {
			return nil, errors.New("an item of truncatedArrays lacks field or newSize")
		}
		d = append(d, step{path: splitPath(string(name), exact), size: size})
	}
	for _, name := range bsonjson.Elements(parts["removedFields"].Data) {
		if name.Type != bsoncore.TypeString {
			return nil, errors.New("an item of removedFields is not a string")
		}
		d = append(d, step{path: splitPath(name.StringValue(), exact), size: -1})
	}
	for name, value := range bsonjson.Elements(parts["updatedFields"].Data) {
		d = append(d, step{path: splitPath(string(name), exact), value: value, size: -1})
	}
	return d, d.check()
}

func (d Delta) check() error {
	var dotted []string
	for _, s := range d {
		names := strings.Join(s.path, "")
		if len(s.path) > maxDepth || strings.Contains(names, "\x00") {
			return errors.New("a path is too long, or has a null character")
		}
		if strings.Contains(names, ".") {
			dotted = append(dotted, strings.Join(s.path, "."))
		}
	}
	// An update of both the field "a.b" and of b in a has that path twice, and does not tell which is which.
	if slices.Sort(dotted); len(slices.Compact(dotted)) < len(dotted) {
		return errors.New("a path stands for two fields, of which one has a dot in its name; set change.stream.full.document in the source")
	}
	return nil
}

func partsOf(description []byte) (map[string]bsoncore.Value, error) {
	parts := map[string]bsoncore.Value{}
	for name, raw := range bsonjson.Elements(description) {
		want := bsoncore.TypeArray
		switch string(name) {
		case "updatedFields", "disambiguatedPaths":
			want = bsoncore.TypeEmbeddedDocument
		case "removedFields", "truncatedArrays":
		default:
			return nil, fmt.Errorf("the field %.60q is unknown, and may describe a change; set change.stream.full.document in the source", name)
		}
		part, err := Part(raw)
		if err != nil || part.Type != bsoncore.TypeNull && part.Type != want {
			return nil, fmt.Errorf("%s is not a valid %s", name, want)
		}
		parts[string(name)] = part
	}
	return parts, nil
}

// splitPath returns the names in a path. Whether a number is a name or an index follows from the document.
func splitPath(path string, disambiguated *node) (names []string) {
	if exact := disambiguated.child(path); exact != nil && exact.value.Type == bsoncore.TypeArray {
		for _, name := range bsonjson.Elements(exact.value.Data) {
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

// Misfit is a path of a delta that the document does not have. The source's document had it, so the two differ.
type Misfit struct {
	Path string
	// Skipped means that the change was not made. Otherwise the missing parents were created, as $set would.
	Skipped bool
}

// Apply returns the changed document, and one of its misfits, if possible a skipped one. If the document is from a later time, a later
// event has replaced the skipped parts, so that repeating all events gives the same document.
func (d Delta) Apply(document []byte) (changed []byte, misfit *Misfit) {
	root := &node{value: bsoncore.Value{Type: bsoncore.TypeEmbeddedDocument, Data: document}}
	for _, s := range d {
		if made, created := s.apply(root); (!made || created) && (misfit == nil || !misfit.Skipped) {
			misfit = &Misfit{Path: strings.Join(s.path, "."), Skipped: !made}
		}
	}
	return root.appendData(make([]byte, 0, len(document)+64)), misfit
}

func (s *step) apply(parent *node) (made, created bool) {
	last := len(s.path) - 1
	for _, name := range s.path[:last] {
		if s.value.Type != 0 && parent.child(name) == nil && parent.open() {
			created = parent.set(name, bsoncore.Value{Type: bsoncore.TypeEmbeddedDocument, Data: []byte{5, 0, 0, 0, 0}})
		}
		parent = parent.child(name)
	}
	switch {
	case !parent.open():
		return false, created
	case s.size >= 0:
		return parent.child(s.path[last]).truncate(s.size), created
	case s.value.Type == 0:
		return parent.remove(s.path[last]), created
	}
	return parent.set(s.path[last], s.value), created
}
