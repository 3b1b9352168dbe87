package protodata_test

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf/protodata"
	"github.com/weirstream/weir/schema/data"
)

func TestNumbersAcrossVersions(t *testing.T) {
	t.Parallel()
	text := &data.Schema{Kind: data.String}
	object := func(name string, of *data.Schema, fields ...string) *data.Schema {
		s := &data.Schema{Kind: data.Object, Name: name}
		for _, f := range fields {
			s.Fields = append(s.Fields, data.Field{Name: f, Schema: of})
		}
		return s
	}
	long, short := object("Address", text, "street", "zip", "city"), object("Address", text, "street", "city")
	list, counts := &data.Schema{Kind: data.List, Elem: text}, &data.Schema{Kind: data.Map, Key: text, Elem: text}
	person, named := object("Person", text, "name"), object("Address", text, "name", "street")
	other := object("Row", text, "b")
	for want, versions := range map[string][]*data.Schema{
		"city = 3":                  {object("Row", long, "home"), object("Row", short, "home"), object("Row", short, "work", "home")},
		"name = 4":                  {object("Row", person, "to"), object("Row", long, "home"), object("Row", named, "to")},
		"double a = 2":              {object("Row", &data.Schema{Kind: data.Float32}, "a"), object("Row", &data.Schema{Kind: data.Float64}, "a")},
		"string a = 3":              {object("Row", list, "a"), other, object("Row", text, "a")},
		"repeated string a = 1":     {object("Row", list, "a"), other, object("Row", list, "a", "c")},
		"message ConnectDefault1 {": {object("Row", object("", text, "x"), "a"), other, object("Row", counts, "a")},
	} {
		var registered []*schemaclient.Schema
		for _, s := range versions {
			local, err := protodata.Options{}.Local(s)
			if err == nil {
				local.Text, err = local.Evolve(registered)
			}
			if err != nil {
				t.Fatal(err)
			}
			registered = append([]*schemaclient.Schema{local.Schema()}, registered...)
		}
		if got := registered[0].Text; !strings.Contains(got, want) {
			t.Errorf("want %s in\n%s", want, got)
		}
	}
}
