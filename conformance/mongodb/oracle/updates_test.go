package oracle

import (
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// fixedFields is the number of fields at the start of a document that no update touches: the id, the secret and the padding.
const fixedFields = 3

// update returns an update of a stored document, with operators or as a pipeline.
func (g generator) update(stored bson.D) any {
	fields := stored[min(fixedFields, len(stored)):]
	switch g.rand.IntN(10) {
	case 0, 1, 2:
		changed := fields
		for range 1 + g.rand.IntN(3) {
			changed = g.changeFields(changed)
		}
		return bson.A{doc("$replaceWith", doc("$literal", slices.Concat(stored[:len(stored)-len(fields)], changed)))}
	case 3, 4:
		return g.stages()
	}
	update := bson.D{}
	var used []string // the server refuses two operators on one path
	for range 1 + g.rand.IntN(3) {
		path, value := g.path(fields)
		if slices.Contains(used, path[0]) {
			continue
		}
		used = append(used, path[0])
		operator, argument := g.operator(strings.Join(path, "."), value)
		if i := slices.IndexFunc(update, func(e bson.E) bool { return e.Key == operator }); i >= 0 {
			others, _ := update[i].Value.(bson.D)
			argument = append(others, argument...)
		}
		update = withField(update, operator, argument)
	}
	return update
}

// path returns a path that operators can name, and its value. The value is nil if the path is new.
func (g generator) path(fields bson.D) (path []string, value any) {
	for value = fields; len(path) == 0 || g.rand.IntN(3) > 0; {
		switch v := value.(type) {
		case bson.D:
			e := bson.E{Key: pick(g.rand, "a", "b", "n", "list", "0", "1")}
			if len(v) > 0 && g.rand.IntN(4) > 0 {
				e = pick(g.rand, v...)
			}
			if e.Key == "" || strings.ContainsAny(e.Key, ".$") {
				e = bson.E{Key: "g"}
			}
			path, value = append(path, e.Key), e.Value
		case bson.A:
			i := g.rand.IntN(len(v) + 2) // beyond the end, the server adds nulls
			if path, value = append(path, fmt.Sprint(i)), nil; i < len(v) {
				value = v[i]
			}
		default:
			return path, value
		}
	}
	return path, value
}

// operator returns an operator that suits the value at a path, and its argument.
func (g generator) operator(path string, value any) (string, bson.D) {
	if g.rand.IntN(4) > 0 {
		switch v := value.(type) {
		case bson.A:
			return g.arrayOperator(path, v)
		case int32, int64, float64, bson.Decimal128:
			return "$inc", doc(path, pick[any](g.rand, int32(1), int64(-1), 0.5))
		}
	}
	switch g.rand.IntN(8) {
	case 0, 1:
		return "$unset", doc(path, "")
	case 2:
		return "$rename", doc(path, pick(g.rand, "a", "b", "renamed", "moved.here"))
	case 3:
		return "$set", doc(path+"."+pick(g.rand, "a.b", "0", "0.c"), g.value(2))
	default:
		return "$set", doc(path, g.value(1))
	}
}

func (g generator) arrayOperator(path string, list bson.A) (string, bson.D) {
	switch n := g.rand.IntN(7); {
	case n == 0 && len(list) > 0:
		return "$pull", doc(path, doc("$eq", pick(g.rand, list...)))
	case n == 1:
		return "$pop", doc(path, pick(g.rand, 1, -1))
	case n == 2:
		return "$push", doc(path, doc("$each", bson.A{g.value(3), g.value(3)}, "$position", 0, "$slice", 5))
	case n == 3:
		return "$set", doc(path+".$[]", g.value(3))
	case n == 4:
		return "$addToSet", doc(path, g.number())
	default:
		return "$push", doc(path, doc("$each", bson.A{g.value(3)}))
	}
}

// stages returns a pipeline of the kind that applications write.
func (g generator) stages() bson.A {
	name, field := doc("$literal", g.name()), pick(g.rand, plainNames...)
	shortened := doc("$cond", bson.A{doc("$isArray", "$"+field), doc("$slice", bson.A{"$" + field, 1 + g.rand.IntN(3)}), bson.A{1, 2, 3, 4, 5}})
	return bson.A{pick(g.rand,
		doc("$replaceWith", doc("$setField", doc("field", name, "input", "$$ROOT", "value", doc("$literal", g.value(1))))),
		doc("$replaceWith", doc("$unsetField", doc("field", name, "input", "$$ROOT"))),
		doc("$set", doc(field, shortened)),
	)}
}

// changeFields returns a document with one change at any depth and under any name. The server derives the event from the difference.
func (g generator) changeFields(d bson.D) bson.D {
	if len(d) == 0 || g.rand.IntN(6) == 0 {
		return withField(d, g.name(), g.value(2))
	}
	i := g.rand.IntN(len(d))
	switch e := d[i]; g.rand.IntN(10) {
	case 0:
		return slices.Delete(slices.Clone(d), i, i+1)
	case 1:
		return append(slices.Delete(slices.Clone(d), i, i+1), e)
	default:
		return withField(d, e.Key, g.change(e.Value))
	}
}

func (g generator) change(value any) any {
	if g.rand.IntN(6) == 0 {
		return g.value(1)
	}
	switch v := value.(type) {
	case bson.D:
		if len(v) > 0 && slices.Contains([]string{"$ref", "$regex"}, v[0].Key) {
			break // the server checks the form of a reference
		}
		return g.changeFields(v)
	case bson.A:
		list := slices.Clone(v[:len(v)-g.rand.IntN(min(len(v), 2)+1)])
		if len(list) > 0 && g.rand.IntN(2) == 0 {
			i := g.rand.IntN(len(list))
			list[i] = g.change(list[i])
		}
		if len(list) == len(v) && g.rand.IntN(2) == 0 {
			list = append(list, g.value(3))
		}
		return list
	}
	return g.value(1)
}
