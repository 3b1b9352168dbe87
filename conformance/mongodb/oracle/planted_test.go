package oracle

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.mongodb.org/mongo-driver/v2/bson"
)

// TestChecksCatchPlantedFaults tests the oracle itself, without connectors. It derives right records and a right copy from a workload,
// and then damages them.
func TestChecksCatchPlantedFaults(t *testing.T) {
	r := route{scope: deployment, format: extendedJSON, partitions: 1}
	w := newWorkload(t, r, source.Use(t).Client, &counts{cases: map[string]int{}}, 200)
	created := w.now()
	for range 200 {
		w.step()
	}
	ref := w.readReference(w.mark())
	ref.streaming = created
	for _, ref.updates = range []string{deltas, lookup, postImages, documents} {
		t.Run(ref.updates, func(t *testing.T) {
			plantInRecords(t, ref)
			plantInCopy(t, ref, must(w.readSource(t.Context())))
		})
	}
}

// idealRecords returns the records of a source whose snapshot is at the time ref.streaming.
func idealRecords(ref *reference) (records []*kgo.Record) {
	encode := func(v any) []byte { return must(bson.MarshalExtJSON(v, true, false)) }
	for id, history := range ref.histories {
		for _, c := range history {
			r := &kgo.Record{Topic: id.topic, Key: encode(doc("_id", id.value()))}
			switch event := fields(c.event); {
			case ref.updates == documents && c.state == nil:
			case ref.updates == documents:
				r.Value = encode(c.state)
			case !c.time.After(ref.streaming): // the workload has only inserted until then
				r.Value = encode(withField(event, "_id", doc("_id", id.value(), "copyingData", true)))
			case ref.updates == deltas && c.operation == "update":
				r.Value = encode(slices.DeleteFunc(event, func(e bson.E) bool { return e.Key == "fullDocument" }))
			case c.operation == "update":
				r.Value = encode(withField(event, "fullDocument", c.state))
			default:
				r.Value = encode(event)
			}
			records = append(records, r)
		}
	}
	return records
}

func fields(document bson.Raw) (d bson.D) {
	for _, e := range must(document.Elements()) {
		d = append(d, bson.E{Key: e.Key(), Value: e.Value()})
	}
	return d
}

func plantInRecords(t *testing.T, ref *reference) {
	t.Helper()
	right := must(ref.byDocument(idealRecords(ref)))
	if problems := ref.checkRecords(right); problems != nil {
		t.Fatal("the right records are refused: ", summary(problems))
	}
	altered := func(r record) record {
		return record{r.Record, must(bson.Marshal(withField(fields(r.value), "planted", true)))}
	}
	faults := map[string]func([]record) []record{
		"no records":        func([]record) []record { return nil },
		"first one lost":    func(list []record) []record { return list[1:] },
		"last one lost":     func(list []record) []record { return list[:len(list)-1] },
		"first one twice":   func(list []record) []record { return slices.Insert(list, 0, list[0]) },
		"last one twice":    func(list []record) []record { return append(list, list[len(list)-1]) },
		"all twice":         func(list []record) []record { return append(list, list...) },
		"first two swapped": func(list []record) []record { return append([]record{list[1], list[0]}, list[2:]...) },
		"last one altered":  func(list []record) []record { return append(list[:len(list)-1], altered(list[len(list)-1])) },
	}
	planted := 0
	for id, history := range ref.histories {
		// Among plain documents, a lost record can look like a lookup after a delete, or like a later snapshot.
		deleted := slices.ContainsFunc(ref.slots[id.slot()], func(c change) bool { return c.state == nil })
		if len(history) < 2 || history[len(history)-1].state == nil || deleted && ref.updates == documents {
			continue
		}
		for name, plant := range faults {
			if planted++; ref.checkDocument(id, plant(slices.Clone(right[id]))) == "" {
				t.Errorf("%s: not noticed in %s", name, ref.describe(id, right[id], len(right[id])))
			}
		}
	}
	if planted < 10*len(faults) {
		t.Errorf("only %d faults were planted", planted)
	}
	for id, list := range right {
		right[identity{"other", id.id}] = list
		break
	}
	if len(ref.checkRecords(right)) != 1 {
		t.Error("records outside the scope are not noticed")
	}
}

func plantInCopy(t *testing.T, ref *reference, original content) {
	t.Helper()
	var id identity // of a document that was not updated
	for candidate, document := range original {
		if history := ref.histories[candidate]; !bytes.Equal(history[len(history)-1].state, document) {
			t.Fatalf("the reference ends with another state of %v", candidate)
		} else if len(history) == 1 {
			id = candidate
		}
	}
	if problems, _ := ref.compare(original, original); problems != nil {
		t.Fatal("the right copy is refused: ", summary(problems))
	}
	with := func(value any) content {
		c := maps.Clone(original)
		c[id] = must(bson.Marshal(doc("_id", id.value(), "v", value)))
		return c
	}
	without := maps.Clone(original)
	delete(without, id)
	for name, pair := range map[string][2]content{
		"a lost document":     {without, original},
		"a lost delete":       {original, without},
		"int32 for int64":     {with(int32(1)), with(int64(1))},
		"zero without a sign": {with(0.0), with(math.Copysign(0, -1))},
		"a shorter decimal":   {with(decimal("1")), with(decimal("1.00"))},
		"null for undefined":  {with(nil), with(bson.Undefined{})},
		"a document for list": {with(doc("0", 1)), with(bson.A{1})},
		"another order":       {with(doc("a", 1, "b", 2)), with(doc("b", 2, "a", 1))},
	} {
		if problems, _ := ref.compare(pair[0], pair[1]); len(problems) != 1 {
			t.Errorf("%s gives %d problems, want 1", name, len(problems))
		}
	}
}

func TestDecodeReadsDefaultJSON(t *testing.T) {
	got, err := route{format: defaultJSON}.decode([]byte(`{"a": NaN, "b": [-Infinity, "NaN \" NaN"], "c": {"$regex": "^\"$1", "$options": "i"},
		"d": {"$date": -1}, "e": {"$binary": "AQ==", "$type": "80"}, "f": 1.0E7, "g": 1}`))
	want := bson.Raw(must(bson.Marshal(doc("a", nan, "b", bson.A{math.Inf(-1), `NaN " NaN`}, "c", bson.Regex{Pattern: `^"$1`, Options: "i"},
		"d", bson.DateTime(-1), "e", bson.Binary{Subtype: 0x80, Data: []byte{1}}, "f", 1e7, "g", int32(1)))))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}
