package mongodb_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/schema/mongodb"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// table drives TableFromChanges, and keeps what it forwards.
type table[V any] struct {
	t      *testing.T
	driver *streamstest.Driver
	rows   map[int64]V
	err    error
}

func newTable[V any](t *testing.T, opts ...streams.Option) *table[V] {
	t.Helper()
	tb, b := &table[V]{t: t, rows: map[int64]V{}}, streams.NewBuilder()
	rows := streams.TableFromChanges(b, "in", mongodb.Key[int64](), mongodb.Serde[mongodb.Change[V]](), opts...)
	streams.MapNullable(rows.ToStream(), func(id int64, v V, ok bool) (V, bool) {
		if tb.rows[id] = v; !ok {
			delete(tb.rows, id)
		}
		return v, ok
	})
	tb.driver = drive(t, b, streamstest.OnError(func(e streams.ErrorEvent) streams.Decision {
		tb.err = e.Err
		return streams.Continue
	}))
	return tb
}

func drive(t *testing.T, b *streams.Builder, opts ...streamstest.Option) *streamstest.Driver {
	t.Helper()
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(topology, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

// pipe processes a record, and returns its error. An empty value is a tombstone.
func (tb *table[V]) pipe(key, value string, headers ...streams.Header) error {
	tb.t.Helper()
	m := streams.Message{Topic: "in", Key: []byte(key), Headers: headers}
	if tb.err = nil; value != "" {
		m.Value = []byte(value)
	}
	if err := tb.driver.PipeMessage(m); err != nil {
		tb.t.Fatal(err)
	}
	return tb.err
}

const token = `{"_id": {"_data": "82"}}`

func event(op, fields string) string {
	return fmt.Sprintf(`{"_id": {"_data": "82"}, "ns": {"db": "shop", "coll": "orders"}, %s "operationType": %q}`, fields, op)
}

func insert(document string) string { return event("insert", `"fullDocument": `+document+",") }

func update(description string) string {
	return event("update", `"updateDescription": {`+description+"},")
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want %q", err, want)
	}
}

// model makes random documents, and describes their differences as MongoDB does.
type model struct {
	*rand.Rand
	updated, paths     bson.D
	removed, truncated bson.A
}

func (m *model) value(depth int) any {
	switch kind := m.IntN(6); {
	case depth > 0 && kind < 2:
		return m.mutate(bson.D{}, depth)
	case depth > 0 && kind == 2:
		return m.mutate(bson.A{}, depth)
	}
	return []any{nil, m.Int32(), m.Int64(), "text", bson.NewDecimal128(0x3040<<48, m.Uint64()), bson.DateTime(m.Int32()), m.Float64()}[m.IntN(7)]
}

// mutate returns a changed copy of a value.
func (m *model) mutate(v any, depth int) any {
	changed := func(v any) any {
		if m.IntN(8) == 0 {
			return m.value(depth - 1)
		}
		return m.mutate(v, depth-1)
	}
	switch v := v.(type) {
	case bson.D:
		out := bson.D{}
		for _, e := range v {
			if m.IntN(8) > 0 {
				out = append(out, bson.E{Key: e.Key, Value: changed(e.Value)})
			}
		}
		for range m.IntN(5) {
			name := []string{"a", "b", "c", "d", "e", "f", "g", "h", "0", "1", "x.y", ""}[m.IntN(12)]
			if field(v, name) < 0 && field(out, name) < 0 {
				out = append(out, bson.E{Key: name, Value: m.value(depth - 1)})
			}
		}
		return out
	case bson.A:
		out := bson.A{}
		for _, e := range v[:len(v)-m.IntN(len(v)+1)/2] {
			out = append(out, changed(e))
		}
		for range m.IntN(3) {
			out = append(out, m.value(depth-1))
		}
		return out
	}
	return v
}

func field(d bson.D, name string) int {
	return slices.IndexFunc(d, func(e bson.E) bool { return e.Key == name })
}

// name returns a path as an event has it.
func (m *model) name(path bson.A) string {
	var names []string
	for _, name := range path {
		names = append(names, fmt.Sprint(name))
	}
	joined := strings.Join(names, ".")
	if slices.Contains(names, "x.y") {
		m.paths = append(m.paths, bson.E{Key: joined, Value: path})
	}
	return joined
}

func (m *model) diff(path bson.A, old, now any) {
	below := func(name any) bson.A { return append(slices.Clip(path), name) }
	oldDocument, _ := old.(bson.D)
	oldArray, _ := old.(bson.A)
	document, _ := now.(bson.D)
	array, _ := now.(bson.A)
	switch {
	case oldDocument != nil && document != nil && keepsOrder(oldDocument, document):
		for _, e := range oldDocument {
			if field(document, e.Key) < 0 {
				m.removed = append(m.removed, m.name(below(e.Key)))
			}
		}
		for _, e := range document {
			var before any = absent{}
			if i := field(oldDocument, e.Key); i >= 0 {
				before = oldDocument[i].Value
			}
			m.diff(below(e.Key), before, e.Value)
		}
	case oldArray != nil && array != nil:
		m.diffArrays(path, oldArray, array)
	case !reflect.DeepEqual(old, now):
		m.updated = append(m.updated, bson.E{Key: m.name(path), Value: now})
	}
}

type absent struct{}

// keepsOrder reports whether the old fields are in their old order, and before the new ones. Paths cannot describe other changes.
func keepsOrder(old, now bson.D) bool {
	return slices.IsSortedFunc(now, func(a, b bson.E) int { return cmp.Compare(uint(field(old, a.Key)), uint(field(old, b.Key))) })
}

func (m *model) diffArrays(path, old, now bson.A) {
	if len(now) < len(old) {
		m.truncated = append(m.truncated, bson.M{"field": m.name(path), "newSize": len(now)})
	}
	for i, v := range now {
		var before any = absent{}
		if i < len(old) {
			before = old[i]
		} else if v == nil && i < len(now)-1 {
			continue // padding
		}
		m.diff(append(slices.Clip(path), int32(i)), before, v)
	}
}

func TestUpdatesMatchTheModel(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Size(20, 500) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			tb, random := newTable[bson.D](t), rand.New(rand.NewPCG(uint64(seed), 0))
			var document any = bson.D{}
			wantError(t, tb.pipe(`{"_id": 1}`, insert("{}")), "")
			for range 50 {
				m, old := model{Rand: random, updated: bson.D{}}, document
				document = m.mutate(old, 4)
				m.diff(nil, old, document)
				record := marshal(t, bson.M{"_id": bson.M{"_data": "82"}, "operationType": "update", "updateDescription": bson.M{
					"updatedFields": m.updated, "removedFields": m.removed, "truncatedArrays": m.truncated, "disambiguatedPaths": m.paths,
				}})
				if err := tb.pipe(`{"_id": 1}`, string(record)); err != nil || !reflect.DeepEqual(tb.rows[1], document) {
					t.Fatalf("%v\nupdate %v\nof   %v\ngot  %v\nwant %v", err, record, old, tb.rows[1], document)
				}
			}
		})
	}
}

func marshal(t testing.TB, document any) bson.Raw {
	t.Helper()
	b, err := bson.Marshal(document)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestEventsOfATable(t *testing.T) {
	t.Parallel()
	type row struct {
		N    int32
		Tags []string `bson:",omitempty"`
	}
	const one, first = `{"_id": 1}`, "map[1:{1 []}]"
	lookedUp := func(description string) string {
		return event("update", `"fullDocument": null, "updateDescription": {`+description+"},")
	}
	withDocument := func(document string) string {
		return event("update", `"fullDocument": `+document+`, "updateDescription": {"updatedFields": {"n": 2}},`)
	}
	for name, c := range map[string]struct{ key, value, rows, err string }{
		"an empty array":            {one, update(`"updatedFields": {"tags.1": "b"}`), "map[1:{1 [ b]}]", ""},
		"fields that the row lacks": {one, update(`"updatedFields": {"other.list.0": 2, "n": 2}`), "map[1:{2 []}]", ""},
		"an int64 and a shard key":  {`{"region": "eu", "_id": {"$numberLong": "1"}}`, update(`"removedFields": ["n", "none"]`), "map[1:{0 []}]", ""},
		"a full document":           {one, withDocument(`{"_id": 1, "n": 3}`), "map[1:{3 []}]", ""},
		"one without its id":        {one, withDocument(`{"n": 3, "tags": [], "other": {"list": []}}`), "map[1:{3 []}]", ""},
		"one of an unknown row":     {`{"_id": 2}`, withDocument(`{"n": 3}`), "map[1:{1 []} 2:{3 []}]", ""},
		"a pipeline's field":        {one, withDocument(`{"tag": 1}`), "map[1:{2 []}]", ""},
		"a pipeline's inner field":  {one, withDocument(`{"other": {"tag": 1}}`), "map[1:{2 []}]", ""},
		"one with fewer fields":     {one, withDocument(`{"n": 3}`), "map[1:{3 []}]", ""},
		"a field that is projected": {`{"_id": 2}`, event("update", `"fullDocument": {"n": 3}, "updateDescription": {"updatedFields": {"x": 2}},`), "map[1:{1 []} 2:{3 []}]", ""},
		"a field of an unknown row": {`{"_id": 2}`, withDocument(`{"tag": 1}`), first, "copy_existing"},
		"an id of another width":    {one, insert(`{"_id": {"$numberLong": "1"}, "n": 2}`), "map[1:{2 []}]", ""},
		"an id of another type":     {`{"_id": "1"}`, insert(`{"_id": "1", "n": 2}`), first, `the documents with the _id 1 and "1" have the same key`},
		"a plain document":          {one, `{"_id": 1, "n": 2, "operationType": "delete", "ns": 1}`, "map[1:{2 []}]", ""},
		"a delete":                  {one, event("delete", ""), "map[]", ""},
		"a tombstone":               {one, "", "map[]", ""},
		"a null payload":            {one, `{"schema": null, "payload": null}`, "map[]", ""},
		"no post-image":             {one, lookedUp(`"updatedFields": {"n": 2}`), "map[1:{2 []}]", ""},
		"deleted, and newer":        {one, lookedUp(`"updatedFields": {"n": 2, "gone.a": 2}`), first, ""},
		"deleted, and unknown":      {`{"_id": 2}`, lookedUp(`"updatedFields": {"n": 2}`), first, ""},
		"deleted, and no fields":    {one, event("update", `"fullDocument": null,`), first, ""},
		"an index":                  {token, event("createIndexes", ""), first, ""},
		"an index with a key":       {one, event("createIndexes", ""), first, ""},
		"a drop":                    {token, event("drop", ""), first, `the drop event of "shop.orders" does not name`},
		"a drop with a key":         {one, event("drop", ""), first, "deleteMany"},
		"a rename":                  {token, event("rename", ""), first, "the rename event"},
		"a dropped database":        {token, `{"operationType": "dropDatabase", "ns": {"db": "shop"}}`, first, `event of "shop" does`},
		"a drop as a tombstone":     {token, "", first, "such as a drop"},
		"tokens as keys":            {token, insert("{}"), first, "change.stream.document.key.as.key=true"},
		"an unknown document":       {`{"_id": 2}`, update(`"updatedFields": {"n": 2}`), first, "copy_existing"},
		"a value that is too large": {one, lookedUp(`"updatedFields": {"n": 3000000000}`), first, "key n: 3000000000 overflows int32"},
		"a missing parent":          {one, update(`"updatedFields": {"a.b.c": 2}`), first, `changes "a.b.c"`},
		"a name in an array":        {one, update(`"updatedFields": {"tags.x": 2}`), first, `changes "tags.x"`},
		"a huge index":              {one, update(`"updatedFields": {"tags.2000000000": 2}`), first, "does not have that path"},
		"a removed element":         {one, update(`"removedFields": ["tags.0"]`), first, "does not have that path"},
		"an array that is shorter":  {one, update(`"truncatedArrays": [{"field": "tags", "newSize": 1}]`), first, "does not have that path"},
		"invalid fields":            {one, update(`"updatedFields": 1`), first, "updatedFields is not a valid"},
		"no description":            {one, event("update", ""), first, "neither updateDescription nor"},
		"no document":               {one, event("insert", ""), first, "has no fullDocument"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, opts := range [][]streams.Option{nil, {streams.Store("rows"), streams.NoCache()}} {
				tb := newTable[row](t, opts...)
				wantError(t, tb.pipe(one, insert(`{"_id": 1, "n": 1, "tags": [], "other": {"list": [1]}}`)), "")
				if wantError(t, tb.pipe(c.key, c.value), c.err); fmt.Sprint(tb.rows) != c.rows {
					t.Errorf("rows %v, want %s", tb.rows, c.rows)
				}
			}
		})
	}
}

func TestDropIsSkippedOnlyIfItsDeletesFollow(t *testing.T) {
	t.Parallel()
	const key = `{"_id": {"_data": "82"}}`
	table := newTable[bson.M](t)
	wantError(t, table.pipe(key, event("drop", ""), streams.Header{Key: "weir.mongodb.repair", Value: []byte("true")}), "")
	wantError(t, table.pipe(`{"_id": {"_id": null, "copyingData": true}}`,
		`{"_id": {"_id": null, "copyingData": true}, "operationType": "invalidate", "ns": {"db": "shop", "coll": "orders"}}`), "documents that are gone")
}

// Only an update whose document was deleted may be skipped, or count as no row in a global table.
func TestNullDocumentOfAnUnknownRow(t *testing.T) {
	t.Parallel()
	const plain, defaultSchema = `{"_id": 1}`, `"{\"_id\": 1}"`
	for _, c := range []struct{ documentKey, lookup, err string }{
		{plain, "", ""}, {plain, "none", "copy_existing"}, {defaultSchema, "", "copy_existing"}, {defaultSchema, "failed", ""},
	} {
		var headers []streams.Header
		if c.lookup != "" {
			headers = []streams.Header{{Key: "weir.mongodb.lookup", Value: []byte(c.lookup)}}
		}
		record := event("update", `"documentKey": `+c.documentKey+`, "fullDocument": null, "updateDescription": {"updatedFields": {"n": 2}},`)
		wantError(t, newTable[bson.M](t).pipe(plain, record, headers...), c.err)
		if err := joinGlobally(t, plain, record, headers); (err == nil) != (c.err == "") {
			t.Errorf("%+v: the global table gave %v", c, err)
		}
	}
}

// joinGlobally puts a record into a global table, and returns the error of a join with its key.
func joinGlobally(t *testing.T, key, value string, headers []streams.Header) error {
	t.Helper()
	b, id := streams.NewBuilder(), mongodb.Key[int64]()
	streams.JoinGlobal(streams.From(b, "in", id, serde.String()), streams.GlobalTableFromChanges(b, "global", id, mongodb.Serde[mongodb.Change[bson.M]]()),
		func(id int64, _ string) (int64, bool) { return id, true }, func(_ int64, v string, _ bson.M) string { return v }).To("out", id, serde.String())
	d := drive(t, b)
	if err := d.PipeMessage(streams.Message{Topic: "global", Key: []byte(key), Value: []byte(value), Headers: headers}); err != nil {
		t.Fatal(err)
	}
	return d.PipeMessage(streams.Message{Topic: "in", Key: []byte(key), Value: []byte("x")})
}

// MongoDB tells ids apart that one Go value would stand for. The table must have a row for each document, or fail.
func TestDifferentIDsNeverShareARow(t *testing.T) {
	t.Parallel()
	type inner struct{ X, Y int }
	type plain struct {
		A int
		B inner
	}
	type optional struct {
		A *int   `bson:",omitempty"`
		B *inner `bson:",omitempty"`
	}
	type omitted struct {
		A int `bson:",omitempty"`
		B *inner
	}
	compound := []string{`{}`, `{"a": 0}`, `{"a": null}`, `{"a": "0"}`}
	for _, b := range []string{`{"x": 0, "y": 0}`, `{"y": 0, "x": 0}`, `{"x": 0}`, `{"x": 0, "y": null}`, `{"x": 0, "y": 0, "z": 0}`, `null`} {
		compound = append(compound, `{"a": 0, "b": `+b+`}`, `{"b": `+b+`, "a": 0}`, `{"b": `+b+`}`, `{"a": "0", "b": `+b+`}`)
	}
	for name, accepted := range map[string]int{
		"plain": acceptedIDs[plain](t, compound), "optional": acceptedIDs[optional](t, compound), "omitted": acceptedIDs[omitted](t, compound),
		"map":      acceptedIDs[map[string]any](t, compound),
		"integer":  acceptedIDs[int64](t, []string{`12`, `"12"`}),
		"ObjectId": acceptedIDs[bson.ObjectID](t, []string{`"010200000000000000000003"`, `{"$oid": "010200000000000000000003"}`}),
		"time":     acceptedIDs[time.Time](t, []string{`{"$date": 5}`, `5`}),
	} {
		if accepted == 0 {
			t.Errorf("%s: all ids were refused", name)
		}
	}
	if accepted := acceptedIDs[bson.D](t, compound); accepted != len(compound) {
		t.Errorf("bson.D holds %d of %d ids", accepted, len(compound))
	}
}

// acceptedIDs inserts a document for each id, checks that the table has a row for each that did not fail, and returns their number.
func acceptedIDs[K any](t *testing.T, ids []string) (accepted int) {
	t.Helper()
	type row struct{ N int }
	b, rows := streams.NewBuilder(), map[string]bool{}
	streams.TableFromChanges(b, "in", mongodb.Key[K](), mongodb.Serde[mongodb.Change[row]]()).ToStream().To("out", mongodb.Key[K](), mongodb.Serde[row]())
	d := drive(t, b, streamstest.OnError(func(streams.ErrorEvent) streams.Decision {
		accepted--
		return streams.Continue
	}))
	for i, id := range ids {
		accepted++
		document := fmt.Sprintf(`{"_id": %s, "n": %d}`, id, i)
		if err := d.PipeMessage(streams.Message{Topic: "in", Key: []byte(`{"_id": ` + id + `}`), Value: []byte(insert(document))}); err != nil {
			t.Fatal(err)
		}
		for _, m := range d.Drain() {
			rows[string(m.Key)] = true
		}
	}
	if len(rows) != accepted {
		t.Errorf("%v: %d documents have %d rows", reflect.TypeFor[K](), accepted, len(rows))
	}
	return accepted
}

// The store has the fields that the row's type lacks, so a later version of the application can read them.
func TestStoreHoldsWholeDocuments(t *testing.T) {
	t.Parallel()
	tb := newTable[struct{ N int }](t, streams.Store("rows"))
	wantError(t, tb.pipe(`{"_id": 1}`, insert(`{"n": 1, "tags": ["a"]}`)), "")
	wantError(t, tb.pipe(`{"_id": 1}`, update(`"updatedFields": {"tags.1": "b"}`)), "")
	store, err := streamstest.KeyValue(tb.driver, "rows", mongodb.Key[int64](), mongodb.Serde[struct{ Tags []string }]())
	if err != nil {
		t.Fatal(err)
	}
	if row, _, err := store.Get(1); err != nil || !slices.Equal(row.Tags, []string{"a", "b"}) {
		t.Error(row, err)
	}
}

func TestStoredDocumentThatNoLongerFits(t *testing.T) {
	t.Parallel()
	tb := newTable[struct{ N int }](t, streams.Store("rows"))
	store, err := streamstest.KeyValue(tb.driver, "rows", mongodb.Key[int64](), mongodb.Serde[bson.M]())
	if err != nil {
		t.Fatal(err)
	}
	wantError(t, store.Put(1, bson.M{"n": "one"}), "")
	wantError(t, tb.pipe(`{"_id": 2}`, insert(`{"n": 2}`)), `cannot decode the string "one" into int`)
}

func TestOptionsThatWouldLoseFields(t *testing.T) {
	t.Parallel()
	type row struct{ N int }
	for _, o := range []streams.Option{
		streams.ValueSerde(serde.JSON[row]()),
		streams.Migrate(1, serde.JSON[row](), func(_ int64, r row) (row, bool) { return r, true }),
	} {
		b := streams.NewBuilder()
		streams.TableFromChanges(b, "in", mongodb.Key[int64](), mongodb.Serde[mongodb.Change[row]](), streams.Store("rows"), o)
		if _, err := b.Build(); !errors.Is(err, streams.ErrOption) || !strings.Contains(err.Error(), "whole documents") {
			t.Error(err)
		}
	}
}

func TestJoinsAndAggregations(t *testing.T) {
	t.Parallel()
	type row struct {
		Name string
		Ref  int64
	}
	b, id, changes := streams.NewBuilder(), mongodb.Key[int64](), mongodb.Serde[mongodb.Change[row]]()
	joined := streams.JoinForeign(streams.TableFromChanges(b, "orders", id, changes), streams.TableFromChanges(b, "customers", id, changes),
		func(_ int64, o row) (int64, bool) { return o.Ref, true }, func(_ int64, _, c row) row { return c })
	counts := streams.GroupTableBy(joined, func(_ int64, c row) (string, row) { return c.Name, c }, serde.String(), mongodb.Serde[row]()).Count()
	streams.MapValues(counts.ToStream(), func(_ string, n int64) string { return fmt.Sprint(n) }).To("out", serde.String(), serde.String())
	streams.JoinGlobal(streams.From(b, "visits", id, changes), streams.GlobalTableFromChanges(b, "names", id, changes),
		func(id int64, _ mongodb.Change[row]) (int64, bool) { return id, true },
		func(_ int64, c mongodb.Change[row], r row) string { return string(c.Op) + " " + r.Name }).To("out", id, serde.String())
	d := drive(t, b)
	var got []string
	for _, m := range [][2]string{
		{"customers", insert(`{"name": "a"}`)},
		{"orders", insert(`{"ref": 1}`)},
		{"customers", update(`"updatedFields": {"name": "b"}`)},
		{"orders", event("delete", "")},
		{"names", insert(`{"name": "c"}`)},
		{"visits", event("delete", "")},
	} {
		if err := d.PipeMessage(streams.Message{Topic: m[0], Key: []byte(`{"_id": 1}`), Value: []byte(m[1])}); err != nil {
			t.Fatal(err)
		}
		for _, m := range d.Drain() {
			got = append(got, fmt.Sprintf("%s=%s", m.Key, m.Value))
		}
	}
	if want := []string{"a=1", "a=0", "b=1", "b=0", `{"_id": {"$numberLong": "1"}}=delete c`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	old := &struct{ N int }{1}
	for record, want := range map[string]string{
		event("create", ""): "", event("update", `"fullDocument": null,`): "", update(`"updatedFields": {"n": 2}`): "use streams.TableFromChanges",
		event("update", `"fullDocument": {"tag": 1}, "updateDescription": {"updatedFields": {"n": 2}},`): "use streams.TableFromChanges",
	} {
		c, err := mongodb.Serde[mongodb.Change[struct{ N int }]]().Decode("", []byte(record))
		wantError(t, err, "")
		got, err := c.Apply(old)
		if wantError(t, err, want); err == nil && got != old || !c.NeedsOld() {
			t.Errorf("%s: %v", record, got)
		}
	}
	_, err := mongodb.Change[bson.M]{Op: mongodb.Insert}.ApplyEncoded(nil)
	wantError(t, err, "not decoded by")
}

func TestBadPreImageDoesNotFailTheDelete(t *testing.T) {
	t.Parallel()
	tb, deletion := newTable[struct{ N int }](t), event("delete", `"fullDocumentBeforeChange": {"n": "bad"},`)
	wantError(t, tb.pipe(`{"_id": 1}`, insert(`{"n": 1}`)), "")
	if wantError(t, tb.pipe(`{"_id": 1}`, deletion), ""); len(tb.rows) > 0 {
		t.Errorf("rows %v, want none", tb.rows)
	}
	_, err := mongodb.Serde[mongodb.Change[struct{ N int }]]().Decode("", []byte(deletion))
	wantError(t, err, "fullDocumentBeforeChange")
}
