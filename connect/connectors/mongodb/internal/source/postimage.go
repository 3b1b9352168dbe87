package source

import (
	"bytes"
	"slices"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// postImageRepair works around a fault of MongoDB 8.0. If an update with a pipeline moves a field, the post-image has it twice:
// with the old value in the old place, and with the new value in the new. Queries on a copy would see the old value.
type postImageRepair struct{ names [][]byte }

// apply returns an update with only the last of each repeated field in its fullDocument. It returns other events as they are.
func (r *postImageRepair) apply(event []byte) []byte {
	image := bsonjson.Field(event, "fullDocument")
	if string(bsonjson.Text(bsonjson.Field(event, "operationType"))) != "update" || !r.hasRepeats(image) {
		return event
	}
	return withFullDocument(event, withoutRepeats(image))
}

func hasElements(v bsoncore.Value) bool {
	return v.Type == bsoncore.TypeEmbeddedDocument || v.Type == bsoncore.TypeArray
}

func (r *postImageRepair) hasRepeats(v bsoncore.Value) bool {
	if !hasElements(v) {
		return false
	}
	for _, inner := range bsonjson.Elements(v.Data) {
		if r.hasRepeats(inner) {
			return true
		}
	}
	if v.Type == bsoncore.TypeArray {
		return false
	}
	r.names = r.names[:0]
	for name := range bsonjson.Elements(v.Data) {
		r.names = append(r.names, name)
	}
	defer clear(r.names)
	slices.SortFunc(r.names, bytes.Compare)
	return len(slices.CompactFunc(r.names, bytes.Equal)) < len(r.names)
}

func withoutRepeats(v bsoncore.Value) bsoncore.Value {
	if !hasElements(v) {
		return v
	}
	remaining := map[string]int{}
	for name := range bsonjson.Elements(v.Data) {
		remaining[string(name)]++
	}
	kept := make([]byte, 4)
	for name, inner := range bsonjson.Elements(v.Data) {
		if remaining[string(name)]--; remaining[string(name)] == 0 {
			kept = appendElement(kept, name, withoutRepeats(inner))
		}
	}
	return bsoncore.Value{Type: v.Type, Data: bsonjson.EndDocument(kept, 0)}
}
