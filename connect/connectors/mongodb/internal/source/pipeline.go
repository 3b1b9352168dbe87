package source

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/event"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// pipeline is a user's aggregation stages, each a bson.Raw.
type pipeline []any

func parsePipeline(text string) (stages pipeline, err error) {
	errShape := errors.New(`want an array of stages, such as [{"$match": {"operationType": "insert"}}]`)
	list, err := event.ParseSetting(text)
	if err != nil || list.Type != bsoncore.TypeArray {
		return nil, cmp.Or(err, errShape)
	}
	for _, stage := range bsonjson.Elements(list.Data) {
		if stage.Type != bsoncore.TypeEmbeddedDocument {
			return nil, errShape
		}
		if bsonjson.Field(stage.Data, splitStage).Type == 0 { // the connector adds it by itself
			stages = append(stages, bson.Raw(stage.Data))
		}
	}
	return stages, nil
}

// all reports whether a condition holds for each stage, in order.
func (p pipeline) all(holds func(name string, argument bsoncore.Value) bool) bool {
	for _, stage := range p {
		raw, _ := stage.(bson.Raw)
		for name, argument := range bsonjson.Elements(raw) {
			if !holds(string(name), argument) {
				return false
			}
		}
	}
	return true
}

func reshapes(stage string) bool {
	return slices.Contains([]string{"$project", "$addFields", "$set", "$unset", "$replaceRoot", "$replaceWith"}, stage)
}

// isPerDocument reports whether the stages treat each document by itself. Others, such as $sort and $group, need them all.
func (p pipeline) isPerDocument() bool {
	return p.all(func(name string, _ bsoncore.Value) bool {
		return reshapes(name) || slices.Contains([]string{"$match", "$redact", "$unwind", "$lookup", "$graphLookup"}, name)
	})
}

// keepsDocumentKey reports whether no stage may set the field documentKey, which users do to choose their records' keys.
func (p pipeline) keepsDocumentKey() bool {
	return p.all(func(name string, argument bsoncore.Value) bool {
		return !reshapes(name) || !bytes.Contains(argument.Data, []byte("documentKey"))
	})
}

// keepsIdentity reports whether the stages leave the fields ns and documentKey as they are.
func (p pipeline) keepsIdentity() bool {
	return p.all(func(name string, argument bsoncore.Value) bool {
		if name == "$unset" {
			return !bytes.Contains(argument.Data, []byte("documentKey"))
		}
		if !reshapes(name) || strings.HasPrefix(name, "$replace") {
			return !reshapes(name)
		}
		for path, v := range bsonjson.Elements(argument.Data) {
			root, _, _ := strings.Cut(string(path), ".")
			n, _ := v.AsInt64OK()
			flag, _ := v.BooleanOK()
			if (root == "ns" || root == "documentKey") && (name != "$project" || n == 0 && !flag) {
				return false
			}
		}
		return true
	})
}

// setsDocumentField reports whether a stage adds a field to fullDocument, which creates that in an event without one.
func (p pipeline) setsDocumentField() bool {
	return !p.all(func(name string, argument bsoncore.Value) bool {
		if name != "$addFields" && name != "$set" {
			return true
		}
		for path, v := range bsonjson.Elements(argument.Data) {
			nested := string(path) == "fullDocument" && v.Type == bsoncore.TypeEmbeddedDocument && !bytes.HasPrefix(v.Data[5:], []byte("$")) // not an expression
			if nested || bytes.HasPrefix(path, []byte("fullDocument.")) {
				return false
			}
		}
		return true
	})
}

// rejects reports whether a filter seems to leave out all events of an operation.
func (p pipeline) rejects(operation string) bool {
	return !p.all(func(name string, argument bsoncore.Value) bool {
		if name != "$match" {
			return true
		}
		condition := bsonjson.Field(argument.Data, "operationType")
		return condition.Type == 0 || matchesOperation(condition, operation)
	})
}

// keeps reports whether a document's events of an operation are certain to pass if any of its events does.
func (p pipeline) keeps(operation string) bool {
	reshaped := false
	return p.all(func(name string, argument bsoncore.Value) bool {
		reshaped = reshaped || reshapes(name)
		return reshapes(name) || name == "$match" && !reshaped && filterKeeps(argument, operation)
	})
}

// filterKeeps reports whether a filter tests only which document has changed, and for operations that include the given one.
func filterKeeps(filter bsoncore.Value, operation string) bool {
	for name, condition := range bsonjson.Elements(filter.Data) {
		switch field := string(name); {
		case strings.HasPrefix(field+".", "ns.") || strings.HasPrefix(field+".", "documentKey._id."): // a snapshot has no shard key
		case field == "operationType":
			if !matchesOperation(condition, operation) {
				return false
			}
		case field == "$and" || field == "$or":
			for _, part := range bsonjson.Elements(condition.Data) {
				if !filterKeeps(part, operation) {
					return false
				}
			}
		default:
			return false
		}
	}
	return true
}

func matchesOperation(condition bsoncore.Value, operation string) bool {
	isWanted := func(v bsoncore.Value) bool { return string(bsonjson.Text(v)) == operation }
	if condition.Type != bsoncore.TypeEmbeddedDocument {
		return isWanted(condition)
	}
	for operator, operand := range bsonjson.Elements(condition.Data) {
		found := isWanted(operand)
		if operand.Type == bsoncore.TypeArray {
			for _, item := range bsonjson.Elements(operand.Data) {
				found = found || isWanted(item)
			}
		}
		if op := string(operator); found && op != "$eq" && op != "$in" || !found && op != "$ne" {
			return false
		}
	}
	return true
}
