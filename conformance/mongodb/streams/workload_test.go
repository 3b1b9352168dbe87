package streams

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// row has a part of the fields of [documentShape]. Its types cannot show whether a field is missing, null or empty.
type row struct {
	ID      int64 `bson:"_id"`
	Ref     bson.ObjectID
	Count   int64 `bson:"count,omitempty"`
	Ratio   *float64
	Price   bson.Decimal128
	At      time.Time `bson:"placedAt"`
	Blob    []byte
	Tags    []string `bson:",omitempty"`
	Grid    [][]int32
	Items   []item
	Address *struct{ City, Zip string }
	Stock   map[string][]int64 `bson:",omitempty"`
	Extra   struct {
		Rest map[string]string `bson:",inline"`
	}
	Audit *audit `bson:",inline"`
}

type item struct {
	Name  *string
	Price bson.Decimal128
	Since time.Time
}

type audit struct{ Author, Reason string }

// shape says which values a field may have.
type shape struct {
	scalar  func(*rand.Rand) any
	fields  map[string]*shape
	element *shape
}

func documentShape() *shape {
	scalar := func(f func(*rand.Rand) any) *shape { return &shape{scalar: f} }
	array := func(element *shape) *shape { return &shape{element: element} }
	object := func(fields map[string]*shape) *shape { return &shape{fields: fields} }
	entries := func(s *shape) *shape { return object(map[string]*shape{"a": s, "b": s, "0": s, "7": s, "x.y": s}) }
	text := scalar(func(r *rand.Rand) any { return pick(r, "", "tea", "12", "é\"\n😀", strings.Repeat("long ", 20)) })
	integer := scalar(func(r *rand.Rand) any { return pick[any](r, r.Int32(), r.Int64(), -r.Int64(), int64(1)) })
	date := scalar(func(r *rand.Rand) any { return bson.DateTime(r.Int64N(1<<pick(r, 8, 42, 50)) - 100) })
	decimal := scalar(func(r *rand.Rand) any {
		d, _ := bson.ParseDecimal128(fmt.Sprintf("%d%de%d", r.IntN(2000)-1000, r.Int64()>>r.IntN(64), r.IntN(12)-10))
		return d
	})
	return object(map[string]*shape{
		"ref": scalar(func(r *rand.Rand) any { return bson.ObjectID{0: byte(r.Int()), 11: byte(r.Int())} }), "count": integer,
		"ratio": scalar(func(r *rand.Rand) any { return pick[any](r, r.NormFloat64(), 1e300, 2.0, r.Int32()) }), "price": decimal, "placedAt": date,
		"blob": scalar(func(r *rand.Rand) any { return []byte{byte(r.Int()), 0, 255} }), "tags": array(text),
		"grid":    array(array(scalar(func(r *rand.Rand) any { return r.Int32() }))),
		"items":   array(object(map[string]*shape{"name": text, "price": decimal, "since": date, "unread": array(text)})),
		"address": object(map[string]*shape{"city": text, "zip": text, "unread": entries(integer)}),
		"stock":   entries(array(integer)), "extra": entries(text), "author": text, "reason": text, "unread": entries(entries(array(date))),
	})
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func (s *shape) value(r *rand.Rand) any {
	switch {
	case r.IntN(12) == 0:
		return nil
	case s.scalar != nil:
		return s.scalar(r)
	case s.element != nil:
		array := bson.A{}
		for range r.IntN(5) {
			array = append(array, s.element.value(r))
		}
		return array
	}
	return s.document(r)
}

func (s *shape) document(r *rand.Rand) bson.D {
	document := bson.D{}
	for _, name := range slices.Sorted(maps.Keys(s.fields)) {
		if r.IntN(3) > 0 {
			document = append(document, bson.E{Key: name, Value: s.fields[name].value(r)})
		}
	}
	return document
}

// workload changes a collection, and keeps the states of each document. A nil state is a deleted document.
type workload struct {
	*rand.Rand
	t          *testing.T
	collection *mongo.Collection
	shape      *shape
	history    map[int64][]*row
}

// write makes one random change to a document.
func (w *workload) write(id int64) {
	ctx, filter := w.t.Context(), bson.M{"_id": id}
	// MongoDB sends the whole document if that is shorter than the changes.
	fresh := append(w.shape.document(w.Rand), bson.E{Key: "padding", Value: strings.Repeat("x", 600)})
	old, err := w.collection.FindOne(ctx, filter).Raw()
	switch choice := w.IntN(20); {
	case errors.Is(err, mongo.ErrNoDocuments):
		_, err = w.collection.InsertOne(ctx, append(fresh, bson.E{Key: "_id", Value: pick[any](w.Rand, id, int32(id))}))
	case choice < 2:
		_, err = w.collection.DeleteOne(ctx, filter)
	case choice == 2:
		_, err = w.collection.ReplaceOne(ctx, filter, fresh)
	case choice < 9:
		_, err = w.collection.UpdateOne(ctx, filter, w.pipeline(old))
	default:
		_, err = w.collection.UpdateOne(ctx, filter, w.operators(old))
	}
	const conflictingPaths = 40
	if failed, ok := errors.AsType[mongo.ServerError](err); err != nil && (!ok || !failed.HasErrorCode(conflictingPaths)) {
		w.t.Fatal(err)
	}
	var now *row
	if err := w.collection.FindOne(ctx, filter).Decode(&now); err != nil && !errors.Is(err, mongo.ErrNoDocuments) {
		w.t.Fatal(err)
	}
	w.history[id] = append(w.history[id], now)
}

// path returns a random path whose parent exists, with its shape and its value.
func (w *workload) path(document bson.Raw) (path []string, s *shape, v bson.RawValue) {
	for s = w.shape; ; document = v.Value {
		var name string
		if s.element != nil {
			name, s = strconv.Itoa(w.IntN(6)), s.element // it may be beyond the end
		} else {
			name = pick(w.Rand, slices.DeleteFunc(slices.Sorted(maps.Keys(s.fields)), func(n string) bool { return n == "x.y" })...)
			s = s.fields[name]
		}
		path, v = append(path, name), document.Lookup(name)
		if v.Type != bson.TypeArray && v.Type != bson.TypeEmbeddedDocument || w.IntN(3) == 0 {
			return path, s, v
		}
	}
}

func (w *workload) operators(old bson.Raw) map[string]bson.M {
	update := map[string]bson.M{}
	for range 1 + w.IntN(4) {
		path, s, v := w.path(old)
		operator, operand := "$set", s.value(w.Rand)
		switch choice := w.IntN(5); {
		case choice == 0:
			operator = "$unset"
		case choice == 1 && v.Type == bson.TypeArray:
			operator, operand = "$pop", pick(w.Rand, 1, -1)
		case choice < 4 && v.Type == bson.TypeArray:
			operator, operand = "$push", bson.M{"$each": bson.A{s.element.value(w.Rand), s.element.value(w.Rand)}}
		}
		if update[operator] == nil {
			update[operator] = bson.M{}
		}
		update[operator][strings.Join(path, ".")] = operand
	}
	return update
}

// pipeline returns an update that sets a changed copy of the document. The server finds the differences, and only such an update
// truncates arrays and reaches fields with dots in their names.
func (w *workload) pipeline(old bson.Raw) bson.A {
	var document bson.D
	if err := bson.Unmarshal(old, &document); err != nil {
		w.t.Fatal(err)
	}
	return bson.A{bson.M{"$replaceWith": bson.M{"$literal": w.changed(w.shape, document)}}}
}

func (w *workload) changed(s *shape, v any) any {
	switch v := v.(type) {
	case bson.D:
		v = slices.DeleteFunc(v, func(e bson.E) bool { return s.fields[e.Key] != nil && w.IntN(15) == 0 })
		for i, e := range v {
			if s.fields[e.Key] != nil && w.IntN(2) == 0 {
				v[i].Value = w.changed(s.fields[e.Key], e.Value)
			}
		}
		for _, e := range s.document(w.Rand) {
			if w.IntN(4) == 0 && !slices.ContainsFunc(v, func(old bson.E) bool { return old.Key == e.Key }) {
				v = append(v, e)
			}
		}
		return v
	case bson.A:
		v = v[:max(0, len(v)-w.IntN(2))]
		if len(v) > 0 && w.IntN(2) == 0 {
			v[0] = w.changed(s.element, v[0])
		}
		return v
	}
	return s.value(w.Rand)
}
