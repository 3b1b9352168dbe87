package schema_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
)

const (
	created = `{'type':'record','name':'Created','fields':[{'name':'id','type':'long'}]}`
	deleted = `{'type':'record','name':'Deleted','fields':[{'name':'id','type':'long'}]}`
	dotted  = `{'type':'record','name':'v2.Created','fields':[{'name':'id','type':'long'}]}`
	pay     = `{'type':'enum','name':'Pay','symbols':['X']}`
	ship    = `{'type':'enum','name':'Ship','symbols':['X']}`
	ping    = `{'type':'record','name':'Ping','fields':[{'name':'at','type':'long'}]}`
)

func eventField(branches string) string { return `{'name':'e','type':['null',` + branches + `]}` }

func TestAvroUnionIsReadInTheShapeOfTheLocalSchema(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	const (
		both    = created + "," + deleted
		second  = `{'type':'record','name':'Created','namespace':'v2','fields':[{'name':'id','type':'long'},{'name':'sum','type':'long'}]}`
		grown   = `{'type':'record','name':'Created','fields':[{'name':'id','type':'long'},{'name':'n','type':'long','default':0}]}`
		renamed = `{'type':'record','name':'Gone','aliases':['Deleted'],'fields':[{'name':'id','type':'long'}]}`
	)
	id := object{"id": 1}
	for _, c := range []struct {
		name, written, local string
		value                object
		want, wantErr        string
	}{
		{"the writer adds a type", both, eventField(created), object{"shop.Created": id}, "map[e:map[id:1]]", ""},
		{"and uses it", both, eventField(created), object{"shop.Deleted": id}, "<nil>", "has the type shop.Deleted, which the local schema lacks"},
		{"the reader adds a type", created, eventField(both), id, "map[e:map[shop.Created:map[id:1]]]", ""},
		{"an unrelated type", both + "," + ping, eventField(both), object{"shop.Deleted": id}, "map[e:map[shop.Deleted:map[id:1]]]", ""},
		{"a dotted name", both, eventField(dotted), object{"shop.Deleted": id}, "<nil>", "has the type shop.Deleted"},
		{"another record", deleted, eventField(created + ",'string'"), id, "<nil>", "has the type shop.Deleted"},
		{"another enum", pay + "," + ship, eventField(pay + ",'string'"), object{"shop.Ship": "X"}, "<nil>", "has the type shop.Ship"},
		{"only other records", deleted + "," + ping, eventField(created), object{"shop.Deleted": id}, "<nil>", "has the type shop.Deleted"},
		{"the first record", "'string'," + created, eventField("'string'"), object{"string": "x"}, "map[e:x]", ""},
		{"a name and an alias", deleted, eventField(renamed + "," + deleted), id, "map[e:map[shop.Deleted:map[id:1]]]", ""},
		{
			"an unknown enum and a default", pay + "," + ship + `,{'type':'array','items':['null','Pay']}`,
			eventField(ship) + `,{'name':'n','type':'long','default':0}`,
			object{"shop.Ship": "X"},
			"map[e:X n:0]", "",
		},
		{"neither type", ping, eventField(both), object{"at": 1}, "<nil>", "has the type shop.Ping"},
		{"an alias of a record", both, eventField(created + "," + renamed), object{"shop.Deleted": id}, "map[e:map[shop.Gone:map[id:1]]]", ""},
		{
			"an alias of a field", both + "," + ping, `{'name':'f','aliases':['e'],'type':['null',` + both + `]}`,
			object{"shop.Deleted": id},
			"map[f:map[shop.Deleted:map[id:1]]]", "",
		},
		{
			"namespaces", created + "," + second, eventField(grown + "," + second),
			object{"v2.Created": object{"id": 1, "sum": 5}},
			"map[e:map[v2.Created:map[id:1 sum:5]]]", "",
		},
	} {
		client, record := foreign(t, eventField(c.written), object{"e": c.value})
		got, err := avro.SerdeWithSchema[any](client, recordSchema(c.local)).Decode("t", record)
		if errorHas(t, err, c.wantErr); fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}

func TestAvroStructReadsOnlyTheRecordOfItsName(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	type Created struct {
		ID int64 `avro:"id"`
	}
	type holder struct {
		E *Created `avro:"e"`
	}
	for name, wantErr := range map[string]string{"shop.Created": "", "shop.Deleted": "has the type shop.Deleted"} {
		client, record := foreign(t, eventField(created+","+deleted+","+ping), object{"e": object{name: object{"id": 1}}})
		got, err := avro.Serde[holder](client).Decode("t", record)
		if errorHas(t, err, wantErr); err == nil && got.E.ID != 1 {
			t.Errorf("got %v", got.E)
		}
	}
}

func TestAvroLatestSchemaMayHaveMoreTypesInAUnion(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	value := object{"e": object{"shop.Deleted": object{"id": 1}}}
	client, want := foreign(t, eventField(ping+","+created+","+deleted), value)
	for local, value := range map[string]object{created + "," + deleted: value, deleted: {"e": object{"id": 1}}} {
		got, err := avro.SerdeWithSchema[any](client, recordSchema(eventField(local)), schema.UseLatest()).Append(nil, "t", value)
		if err != nil || string(got) != string(want) {
			t.Errorf("%s: got %x, %v, want %x", local, got, err, want)
		}
	}
}

func TestAvroBranchThatTheLatestSchemaLacksIsAnError(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	id := object{"id": 1}
	for _, c := range []struct {
		latest, local string
		value         any
		want          string
	}{
		{"'string','long'", `'string','long',{'type':'array','items':'string'}`, []string{"a"}, "has the type array"},
		{created, created + "," + deleted, object{"shop.Deleted": id}, "has the type shop.Deleted, which the registered schema lacks"},
		{created, "'string'," + deleted, object{"shop.Deleted": id}, "has the type shop.Deleted"},
		{`{'type':'array','items':'long'}`, "'bytes'", []byte("X"), "not bytes"},
		{`{'type':'map','values':'long'}`, `'long',{'type':'map','values':'long'}`, object{"long": 5}, "has the type long"},
		{
			created + `,{'type':'record','name':'Gone','aliases':['Deleted'],'fields':[{'name':'id','type':'long'}]}`,
			created + "," + deleted,
			object{"shop.Deleted": id},
			"",
		},
		{"'string','long'", "'int'", 5, ""},
		{"'double'", "{'type':'long','logicalType':'time-micros'}", 5, "is a plain double"},
		{"{'type':'long','logicalType':'timestamp-millis'}", "{'type':'long','logicalType':'time-micros'}", 5, "not a time-micros"},
		{"'string'", "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}", "1.25", "is a plain string"},
		{"'long'", "{'type':'long','logicalType':'serial'}", 5, ""},
		{"{'type':'int','logicalType':'time-micros'}", "{'type':'long','logicalType':'time-micros'}", 5, "use the same type"},
		{"'int','double'", "'float'", 1.5, ""},
		{"'string','long'", "{'type':'long','logicalType':'time-micros'}", 5, "is a plain long"},
		{created + "," + deleted, dotted + "," + deleted, object{"v2.Created": id}, "has the type v2.Created"},
	} {
		for _, more := range []string{"", `,{'name':'more','type':'long','default':0}`} {
			client, _ := foreign(t, eventField(c.latest)+more, object{"e": nil})
			s := avro.SerdeWithSchema[any](client, recordSchema(eventField(c.local)), schema.UseLatest())
			_, err := s.Append(nil, "t", object{"e": c.value})
			errorHas(t, err, c.want)
		}
	}
}

func TestAvroStructIsWrittenToAUnionWithAString(t *testing.T) {
	t.Parallel()
	type row struct {
		ID int64 `avro:"id"`
	}
	type holder struct {
		E *row `avro:"e"`
	}
	fields := eventField("'string',"+created) + `,{'name':'more','type':'long','default':0}`
	client, want := foreign(t, fields, map[string]any{"e": map[string]any{"id": 1}})
	if got, err := avro.Serde[holder](client, schema.UseLatest()).Append(nil, "t", holder{&row{1}}); string(got) != string(want) {
		t.Errorf("got %x, %v, want %x", got, err, want)
	}
}

// Every value crosses every pair of unions, in both directions. It must keep its type if both have that, and may
// otherwise only be refused, unless each union has a single type.
func TestAvroValueKeepsItsBranchBetweenAnyTwoUnions(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	type branch struct {
		text, name string
		value      any
	}
	pool := []branch{
		{"'long'", "long", 5},
		{pay, "shop.Pay", "X"},
		{ship, "shop.Ship", "X"},
		{created, "shop.Created", object{"id": 1}},
		{deleted, "shop.Deleted", object{"id": 1}},
		{`{'type':'map','values':'long'}`, "map", object{"id": 1}},
	}
	unions := map[string][]branch{}
	for i, a := range pool {
		unions[a.text] = []branch{a}
		for _, b := range pool[:i] {
			unions[a.text+","+b.text] = []branch{a, b}
		}
	}
	const more = `,{'name':'more','type':'long','default':0}`
	texts, stride := slices.Sorted(maps.Keys(unions)), testkit.Size(5, 1) // in either size, each union is written and read
	for i, from := range texts {
		for j, to := range texts {
			branches, targets := unions[from], unions[to]
			if len(branches) == 1 && len(targets) == 1 || (i+j)%stride != 0 {
				continue
			}
			for _, b := range branches {
				value := object{"e": object{b.name: b.value}}
				shared := slices.ContainsFunc(targets, func(other branch) bool { return other.name == b.name })
				client, record := foreign(t, eventField(from), value)
				reader := avro.SerdeWithSchema[any](client, recordSchema(eventField(to)+more))
				read, readErr := reader.Decode("t", record)

				client, _ = foreign(t, eventField(to)+more, object{"e": nil})
				written, writeErr := avro.SerdeWithSchema[any](client, recordSchema(eventField(from)), schema.UseLatest()).Append(nil, "t", value)
				if !shared {
					if readErr == nil || writeErr == nil {
						t.Errorf("%s of %s is accepted by %s: %v, %v", b.name, from, to, readErr, writeErr)
					}
					continue
				}
				own := avro.SerdeWithSchema[any](client, recordSchema(eventField(to)+more))
				want, _ := own.Append(nil, "t", value)
				again, err := own.Append(nil, "t", read)
				if err := errors.Join(readErr, writeErr, err); err != nil || !bytes.Equal(written, want) || !bytes.Equal(again, want) {
					t.Errorf("%s of %s to %s: written %x, read and written %x, want %x: %v", b.name, from, to, written, again, want, err)
				}
			}
		}
	}
}

func TestAvroExplicitSchemaGivesTheUnitOfANumber(t *testing.T) {
	t.Parallel()
	field := func(unit string) string {
		return `{'name':'at','type':{'type':'long','logicalType':'timestamp-` + unit + `'}}`
	}
	client, want := foreign(t, field("micros"), map[string]any{"at": 7000})
	got, err := avro.SerdeWithSchema[any](client, recordSchema(field("millis")), schema.UseLatest()).Append(nil, "t", map[string]any{"at": 7})
	if !bytes.Equal(got, want) {
		t.Errorf("got %x, %v, want %x", got, err, want)
	}
}
