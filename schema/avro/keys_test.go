package avro_test

import (
	"testing"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
)

func TestKeyThatTheRecordLacksIsAnError(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	client := registrytest.New().Client()
	own := avro.SerdeWithSchema[any](client, recordSchema(`
		{'name':'one','type':['null',{'type':'record','name':'P','fields':[{'name':'x','type':['null','int'],'default':null}]}],'default':null},
		{'name':'list','type':{'type':'array','items':'P'},'default':[]},
		{'name':'by','type':{'type':'map','values':'P'},'default':{}}`))
	latest := avro.Serde[object](client, schema.UseLatest())
	good, bad := object{"x": 1}, object{"X": 1}
	for _, c := range []struct {
		value object
		want  string
	}{
		{object{"one": good, "list": []any{good}, "by": object{"any key": good}}, ""},
		{object{"One": good}, "field One is not in the record"},
		{object{"one": bad}, "field one.X"},
		{object{"list": []any{good, bad}}, "field list.X"},
		{object{"list": []object{bad}}, "field list.X"},
		{object{"by": object{"k": bad}}, "field by.k.X"},
	} {
		_, err := own.Append(nil, "t", c.value)
		errorHas(t, err, c.want)
		_, err = latest.Append(nil, "t", c.value)
		errorHas(t, err, c.want)
	}
}

func TestStructInAnyMustNameItsRecordOfAUnion(t *testing.T) {
	t.Parallel()
	type row struct{ ID int64 }
	s := avro.SerdeWithSchema[any](registrytest.New().Client(), `["null",{"type":"record","name":"A","fields":[{"name":"ID","type":"long"}]},
		{"type":"record","name":"B","fields":[{"name":"ID","type":"long"}]}]`)
	for _, c := range []struct {
		value any
		want  string
	}{{row{7}, "several records"}, {&row{7}, "several records"}, {map[string]any{"B": row{7}}, ""}, {nil, ""}} {
		_, err := s.Append(nil, "t", c.value)
		errorHas(t, err, c.want)
	}
}
