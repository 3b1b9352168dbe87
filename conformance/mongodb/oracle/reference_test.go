package oracle

import (
	"context"
	"fmt"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/conformance/rig"
)

// identity names a document. Ids that are equal in MongoDB but differ in their bytes have different identities.
type identity struct{ topic, id string }

func identify(topic string, id bson.RawValue) identity {
	return identity{topic, string(append([]byte{byte(id.Type)}, id.Value...))}
}

func (i identity) value() bson.RawValue {
	return bson.RawValue{Type: bson.Type(i.id[0]), Value: []byte(i.id[1:])}
}

func (i identity) String() string { return i.topic + " " + i.value().String() }

// slot returns an identity that all forms of an id share. A lookup finds any of them.
func (i identity) slot() identity {
	switch id := i.value(); id.Type {
	case bson.TypeString:
		return identity{i.topic, strings.ToLower(id.StringValue())}
	case bson.TypeInt32, bson.TypeInt64, bson.TypeDouble:
		return identity{i.topic, fmt.Sprint(id.AsFloat64())}
	default:
		return i
	}
}

// change is an event of the reference stream.
type change struct {
	position  int // in the stream
	operation string
	time      bson.Timestamp
	event     bson.Raw
	state     bson.Raw // the document afterwards; nil if it is deleted
}

// reference is all that has happened to the captured documents, from before their first insert.
type reference struct {
	route
	histories map[identity][]change
	slots     map[identity][]change
	// streaming is a time at which the snapshot was over. No later change may be left out.
	streaming bson.Timestamp
}

// readReference reads the changes up to a marker from a change stream. The writes must be paused.
func (w *workload) readReference(marker string) *reference {
	w.t.Helper()
	ref := &reference{route: w.route}
	settings := options.ChangeStream().SetStartAtOperationTime(&w.began).SetShowExpandedEvents(true).SetFullDocument(options.Required)
	if w.preImages {
		settings.SetFullDocumentBeforeChange(options.Required)
	}
	stages := append(bson.A{doc("$match", doc(
		"operationType", doc("$in", bson.A{"insert", "update", "replace", "delete"}), "ns.db", bson.Regex{Pattern: "^" + w.database("[abc]")},
	))}, w.pipeline()...)
	rig.Eventually(w.t, "read the reference stream", func(ctx context.Context) error {
		ref.histories, ref.slots = map[identity][]change{}, map[identity][]change{}
		stream, err := w.client.Watch(ctx, stages, settings)
		if err != nil {
			return err
		}
		defer stream.Close(ctx)
		for position, markers := 0, len(w.captured()); markers > 0 && stream.Next(ctx); position++ {
			event := append(bson.Raw(nil), stream.Current...)
			if id, _ := event.Lookup("documentKey", "_id").StringValueOK(); id == marker {
				markers--
			}
			ref.add(position, event)
		}
		return stream.Err()
	})
	return ref
}

func (ref *reference) add(position int, event bson.Raw) {
	n := namespace{event.Lookup("ns", "db").StringValue(), event.Lookup("ns", "coll").StringValue()}
	if !ref.captures(n) {
		return
	}
	c := change{position: position, operation: event.Lookup("operationType").StringValue(), event: event}
	c.time.T, c.time.I = event.Lookup("clusterTime").Timestamp()
	c.state, _ = event.Lookup("fullDocument").DocumentOK()
	if c.operation == "update" {
		// If an update moves a field, the post-image of MongoDB 8.0 has it twice, first with its old value.
		c.state = deduplicated(c.state)
	}
	id := identify(n.topic(), event.Lookup("documentKey", "_id"))
	ref.histories[id], ref.slots[id.slot()] = append(ref.histories[id], c), append(ref.slots[id.slot()], c)
}

// count counts the kinds of events.
func (ref *reference) count(c *counts) {
	for id, history := range ref.histories {
		if len(history) < len(ref.slots[id.slot()]) {
			c.add("document: id in several forms")
		}
		for i, change := range history {
			c.add("event: " + change.operation)
			if change.operation == "insert" && i > 0 {
				c.add("event: insert after a delete")
			}
			if list, _ := change.event.Lookup("updateDescription", "truncatedArrays").ArrayOK(); len(list) > emptyLength {
				c.add("event: truncated array")
			}
			if len(change.event.Lookup("fullDocument").Value) > len(change.state) {
				c.add("event: post-image with a field twice")
			}
			if hasDottedName(change.event) {
				c.add("event: update of a name with a dot")
			}
		}
	}
}

// emptyLength is the length of an empty document or array.
const emptyLength = 5

// hasDottedName reports whether an update cannot be understood without its disambiguatedPaths.
func hasDottedName(event bson.Raw) bool {
	paths, ok := event.Lookup("updateDescription", "disambiguatedPaths").DocumentOK()
	if !ok {
		return false
	}
	for _, path := range must(paths.Values()) {
		for _, part := range must(path.Array().Values()) {
			if name, _ := part.StringValueOK(); strings.Contains(name, ".") {
				return true
			}
		}
	}
	return false
}
