package sink

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"go.mongodb.org/mongo-driver/v2/bson"
)

var businessKey = []string{
	ids + "PartialValueStrategy", "document.id.strategy.partial.value.projection.type=AllowList",
	"document.id.strategy.partial.value.projection.list=k,k.**",
}

func TestKeysKeepTheirOrder(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		d.open().write(record("a", `{n: 1}`), record(int64(7), `{n: 2}`), record("a", nil), record(`{w: 1}`, `{n: 3}`), record("a", `{n: 4}`),
			record(int32(7), nil), record("k\xff\x00", `{n: 5}`))
		d.expect(`{_id: "a", n: 4}`, `{_id: {w: 1}, n: 3}`, `{_id: BinData(0, "a/8A"), n: 5}`)
	}, ids+"FullKeyStrategy", deletes)
}

func TestTextIsNoOperator(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		k := d.open(ids+"ProvidedInKeyStrategy", deletes)
		k.write(record(`{_id: "a"}`, `{$set: {x: "$y"}, "a.b": 1, t: Timestamp(0, 0)}`), record(`{_id: "b"}`, `{t: Timestamp(0, 0)}`),
			record(`{_id: {$ne: null}}`, nil), record(`{_id: /.*/}`, nil))
		k.expectDead(map[int]string{0: "_id", 1: "_id", 2: "_id"},
			record(`{_id: {$ne: null}}`, `{x: 1}`), record(`{_id: /.*/}`, `{x: 1}`), record(`{_id: ["a"]}`, `{x: 1}`))
		d.open(models + "UpdateOneDefaultStrategy").write(values(`{_id: "b", "t.$[]": "$t", $inc: 1}`, `{_id: "c", "": 1}`, `{_id: "d"}`)...)
		d.expect(`{_id: "a", $set: {x: "$y"}, "a.b": 1, t: Timestamp(0, 0)}`, `{_id: "b", t: Timestamp(0, 0), "t.$[]": "$t", $inc: 1}`,
			`{_id: "c", "": 1}`, `{_id: "d"}`)

		d = use(t, d.server, businessKey...)
		d.open(models + "ReplaceOneBusinessKeyStrategy").write(values(`{k: "a"}`, `{k: /./}`, `{k: /./, n: 1}`)...)
		d.open(models+"DeleteOneBusinessKeyStrategy").expectDead(map[int]string{0: "operator", 2: "none of the fields"},
			values(`{k: {$ne: null}}`, `{k: /a/}`, `{other: 1}`)...)
		if all, patterns := d.count(`{}`), d.count(`{n: 1}`); all != 2 || patterns != 1 {
			t.Errorf("got %v", d.documents("t"))
		}
	})
}

func TestUpdates(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		records := values(`{_id: 1, a: 1}`, `{_id: 1, b: 2}`, `{_id: 2, "x.y": 3}`)
		records[1].Time = records[1].Time.Add(1e9)
		d.open().write(records...)
		d.expect(`{_id: 1, _insertedTS: {$date: 1000}, _modifiedTS: {$date: 2000}, a: 1, b: 2}`,
			`{_id: 2, _insertedTS: {$date: 1000}, "x.y": 3, _modifiedTS: {$date: 1000}}`)
	}, models+"UpdateOneTimestampsStrategy")
}

func TestRepeatedBatch(t *testing.T) {
	plain := []string{`{k: 1, at: {$date: 5}}`, `{k: 2, at: {$date: 5}}`, `{k: 1, at: {$date: 5}}`}
	for name, c := range map[string]struct {
		settings, records []string
		setup             string
		documents         int
	}{
		"object ids":   {nil, plain, "", 3},
		"uuids":        {[]string{ids + "UuidStrategy"}, plain, "", 3},
		"inserts":      {[]string{models + "InsertOneDefaultStrategy"}, append(plain[:3:3], `{k: 1, _id: 1}`), "", 4},
		"timestamps":   {append(businessKey[:3:3], models+"UpdateOneBusinessKeyTimestampStrategy"), plain, "", 2},
		"time series":  {[]string{"timeseries.timefield=at", "timeseries.metafield=k", "timeseries.granularity=hours"}, plain, "", 3},
		"capped":       {nil, plain, `{create: "t", capped: true, size: 100000}`, 3},
		"unique value": {nil, []string{`{_id: 1, u: 1}`, `{_id: 1, u: 2}`, `{_id: 2, u: 1}`}, uniqueIndex, 2},
		"later shape": {[]string{changeStream}, []string{
			update(`updatedFields: {n: 0}`), update(`updatedFields: {"a.b": 2, n: 1}`), update(`updatedFields: {a: 5}`),
		}, `{insert: "t", documents: [{_id: 1, a: {b: 1}}]}`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, d *database) {
				if c.setup != "" {
					d.run(c.setup)
				}
				d.open().write(values(c.records...)...)
				want := d.documents("t")
				d.rewind().write(values(c.records...)...)
				if got := d.documents("t"); !slices.Equal(got, want) || len(got) != c.documents {
					t.Errorf("got %v, then %v", want, got)
				}
			}, c.settings...)
		})
	}
}

const uniqueIndex = `{createIndexes: "t", indexes: [{name: "u", key: {u: 1}, unique: true, sparse: true}]}`

func TestRejectedDocuments(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		d.run(`{create: "t", validator: {bad: {$exists: false}}}`)
		d.run(uniqueIndex)
		records := values(`{_id: 1, u: 1}`, `{_id: 2, u: 1}`, `{_id: 1, u: 2}`, `{_id: 3, bad: 1}`, `{_id`, `{_id: 4, u: 1}`,
			`{s: "`+strings.Repeat("x", 16<<20)+`"}`, strings.Repeat(`{a:`, 181)+`1`+strings.Repeat(`}`, 181))
		records = append(records, record(nil, []byte("text")), record("k", nil),
			record(nil, []byte{9, 0, 0, 0, byte(bson.TypeBoolean), 'b', 0, 2, 0}))
		d.open().expectDead(map[int]string{
			1: "duplicate key", 3: "validation", 4: "JSON", 6: "limit", 7: "deep", 8: "BSON", 9: "tombstone", 10: "rejected",
		}, records...)
		d.expect(`{_id: 1, u: 2}`, `{_id: 4, u: 1}`)
	})
}

// TestRepeatedName has a document that the server can store, but cannot put in a pipeline.
func TestRepeatedName(t *testing.T) {
	t.Parallel()
	twice, err := bson.Marshal(bson.D{{Key: "_id", Value: 1}, {Key: "$x", Value: 1}, {Key: "f", Value: 1}, {Key: "g", Value: 1}, {Key: "f", Value: 2}})
	must(t, err)
	use(t, replicaSet).open().expectDead(map[int]string{1: "already has a field"}, record(nil, `{_id: 1, f: 1}`), record(nil, twice))
}

func TestUnknownWriteError(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet)
	d.run(`{create: "t", timeseries: {timeField: "at"}}`)
	d.open().expectFailure("offset for t-0 past 0", values(`{_id: 1, at: {$date: 1}}`)...)
}

func TestRejectionsInALargeBatch(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		var records []*plugin.Record
		dead := map[int]string{}
		for i := range 300 {
			if records = append(records, values(fmt.Sprintf(`{_id: %d}`, i))...); i%100 == 99 {
				records[i], dead[i] = values(`{_id: 0, other: 1}`)[0], "duplicate key"
			}
		}
		if d.open().expectDead(dead, records...); d.count(`{}`) != 297 {
			t.Errorf("got %d documents", d.count(`{}`))
		}
	}, models+"InsertOneDefaultStrategy")
}

func TestLargestDocument(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		large := `{_id: 1, s: "` + strings.Repeat("x", 16<<20-22) + `"}`
		d.open().write(values(`{_id: 0}`, large, `{_id: 2}`)...)
		d.open(changeStream).expectDead(map[int]string{0: "limit"}, values(update(`updatedFields: {more: 1}`), update(`removedFields: ["s"]`))...)
		d.expect(`{_id: 0}`, `{_id: 1}`, `{_id: 2}`)
	})
}

func TestNamespaceFromAField(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		d.open().expectDead(map[int]string{2: "reserved", 3: "offsets", 4: "valid name", 5: "reserved", 6: "case"}, values(
			`{_id: 1, c: "u"}`, `{_id: 2}`, `{c: "system.views"}`, `{c: "weir_offsets"}`, `{c: "$cmd"}`, `{d: "admin"}`,
			`{d: "`+strings.ToUpper(d.Name())+`"}`, `{_id: 3, c: "u"}`)...)
		if d.expect(`{_id: 2}`); len(d.documents("u")) != 2 {
			t.Errorf("got %v", d.documents("u"))
		}
	}, "namespace.mapper="+classes+"namespace.mapping.FieldPathNamespaceMapper",
		"namespace.mapper.value.collection.field=c", "namespace.mapper.value.database.field=d")
}

func TestTimeSeries(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, "timeseries.timefield=at", "timeseries.expire.after.seconds=1700000000", "timeseries.timefield.auto.convert=true",
		"timeseries.timefield.auto.convert.date.format=yyyy-MM-dd'T'HH:mm:ss'Z'")
	k := d.open()
	k.expectDead(map[int]string{1: "at"}, values(`{at: "2021-07-12T12:20:35Z"}`, `{at: "never"}`, `{at: 1626092435000}`)...)
	if k.expectNote("is a time series"); d.count(`{at: ISODate("2021-07-12T12:20:35Z")}`) != 2 {
		t.Errorf("got %v", d.documents("t"))
	}
	d.run(`{drop: "t"}`)
	k.write(values(`{at: 1626092435000}`)...)
	if found, err := d.ListCollectionSpecifications(t.Context(), parse(t, `{name: "t", type: "timeseries"}`)); len(found) != 1 {
		t.Errorf("the dropped collection has not come back as a time series: %v", err)
	}
	d.expectCodes("no_transactions")
	d.open("timeseries.expire.after.seconds=5").write(values(`{at: 1626092435000}`)...)
	d.expectCodes("no_transactions", "time_series_differs")
	d.open("timeseries.timefield=other").expectFailure("not a time series", values(`{}`)...)
}

func TestValueThatAnIndexCannotTake(t *testing.T) {
	t.Parallel()
	const series = `timeseries: {timeField: "at"}`
	for _, c := range []struct{ create, index, value, code string }{
		{series, `{v: 1}`, `[1, 2]`, "5930501"},
		{series, `{v: "2dsphere"}`, `"unknown"`, "183934"},
		{"", `{v: 1, "a.$**": 1}`, `[1, 2]`, "7246301"},
	} {
		d := use(t, replicaSet, models+"InsertOneDefaultStrategy")
		d.run(`{create: "t", ` + c.create + `}`)
		d.run(`{createIndexes: "t", indexes: [{name: "i", key: ` + c.index + `}]}`)
		d.open().expectDead(map[int]string{0: c.code}, values(`{at: {$date: 1}, a: {b: 1}, v: `+c.value+`}`, `{at: {$date: 1}}`)...)
	}
}
