package oracle

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// content has the documents of several collections.
type content map[identity]bson.Raw

func (c content) read(ctx context.Context, collection *mongo.Collection, topic string, stages bson.A) error {
	cursor, err := collection.Aggregate(ctx, stages)
	if err != nil {
		return err
	}
	defer cursor.Close(ctx)
	for cursor.Next(ctx) {
		document := slices.Clone(cursor.Current)
		c[identify(topic, document.Lookup("_id"))] = document
	}
	return cursor.Err()
}

// readSource returns the documents that the copy should have.
func (w *workload) readSource(ctx context.Context) (content, error) {
	c := content{}
	for _, n := range w.captured() {
		if err := c.read(ctx, w.collection(n), n.topic(), w.copied()); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// readCopy returns the documents of all collections that the sink has created for topics.
func (r route) readCopy(ctx context.Context, target *mongo.Client) (content, error) {
	c, database := content{}, target.Database(r.database("copy"))
	names, err := database.ListCollectionNames(ctx, doc("name", bson.Regex{Pattern: "^seed"}))
	for _, name := range names {
		if err := c.read(ctx, database.Collection(name), name, bson.A{}); err != nil {
			return nil, err
		}
	}
	return c, err
}

// compare describes each document in which a copy differs from its source, and counts those that differ only in an order of fields
// that the route cannot carry.
func (ref *reference) compare(copied, source content) (problems []string, reordered int) {
	for id, got := range copied {
		if source[id] == nil {
			problems = append(problems, fmt.Sprintf("%v is only in the copy: %v", id, got))
		}
	}
	for id, want := range source {
		switch got := copied[id]; {
		case got == nil:
			problems = append(problems, fmt.Sprintf("%v is missing in the copy: %v", id, want))
		case bytes.Equal(got, want):
		case ref.mayReorder(id) && bytes.Equal(sorted(got), sorted(want)):
			reordered++
		default:
			problems = append(problems, fmt.Sprintf("%v differs\n  copy: %v\nsource: %v%s", id, got, want, ref.lastUpdates(id)))
		}
	}
	slices.SortFunc(problems, func(a, b string) int { return len(a) - len(b) })
	return problems, reordered
}

func (ref *reference) mayReorder(id identity) bool {
	history := ref.histories[id]
	return ref.updates == deltas && len(history) > 0 && history[len(history)-1].operation == "update"
}

// lastUpdates lists the updates since a document was last written as a whole.
func (ref *reference) lastUpdates(id identity) (text string) {
	for _, c := range ref.histories[id] {
		if c.operation != "update" {
			text = ""
		} else if ref.updates == deltas {
			text += fmt.Sprintf("\nupdate: %v", c.event.Lookup("updateDescription"))
		}
	}
	return text
}

// sorted returns a document with the fields in the order of their names, at all depths.
func sorted(document bson.Raw) bson.Raw {
	return rearrange(document, func(d bson.D) bson.D {
		slices.SortStableFunc(d, func(a, b bson.E) int { return strings.Compare(a.Key, b.Key) })
		return d
	})
}

// deduplicated returns a document with only the last field of each name, at all depths.
func deduplicated(document bson.Raw) bson.Raw {
	return rearrange(document, func(d bson.D) bson.D {
		kept := bson.D{}
		for _, e := range d {
			kept = append(slices.DeleteFunc(kept, func(earlier bson.E) bool { return earlier.Key == e.Key }), e)
		}
		return kept
	})
}

// rearrange applies a function to a document and to all that it contains.
func rearrange(document bson.Raw, arrange func(bson.D) bson.D) bson.Raw {
	var visit func(v bson.RawValue) any
	visit = func(v bson.RawValue) any {
		switch v.Type {
		case bson.TypeEmbeddedDocument:
			d := bson.D{}
			for _, e := range must(v.Document().Elements()) {
				d = append(d, bson.E{Key: e.Key(), Value: visit(e.Value())})
			}
			return arrange(d)
		case bson.TypeArray:
			list := bson.A{}
			for _, element := range must(v.Array().Values()) {
				list = append(list, visit(element))
			}
			return list
		default:
			return v
		}
	}
	return must(bson.Marshal(visit(bson.RawValue{Type: bson.TypeEmbeddedDocument, Value: document})))
}

// summary returns the number of problems and the first ones.
func summary(problems []string) string {
	return fmt.Sprintf("%d problems, such as:\n%.12000s", len(problems), strings.Join(problems[:min(3, len(problems))], "\n\n"))
}
