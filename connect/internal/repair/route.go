package repair

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
)

// route is what the transforms do to the records of a table. It is found with made-up records, since the table may have no rows. Every
// real record is checked against it, and one that takes another way keeps the repair from deleting.
type route struct {
	topic       string
	shared      bool // another table has the same topic
	byContent   bool // a field of each row names its topic
	keepsKeys   bool
	keepsFields bool // the fields of a row keep their names and values
	deletes     bool // a delete reaches the topic in some form
	removes     bool // that form removes the row from a copy

	flattens     bool     // ExtractNewRecordState replaces events with their rows
	eventFields  []string // that it adds to a row, in order, and those of other transforms
	eventHeaders []string
}

// probe finds the route of a table.
func probe(stages []catalog.Stage, values map[string]string, t *sourcestate.Table) route {
	r := route{keepsFields: true}
	for i := range stages {
		r.describe(&stages[i], values)
	}
	key := plugin.Value{Schema: t.Key, Data: sample(t.Key, 1)}
	row := func(topic string) *plugin.Record {
		empty := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object}, Data: plugin.Struct{}}
		return &plugin.Record{Topic: topic, Partition: plugin.AnyPartition, Key: key, Value: empty}
	}
	out, rekeyed := tryStages(stages, row(t.Topic), false)
	r.topic, r.keepsKeys = out.Topic, !rekeyed && t.Key.Equal(out.Key.Schema) && reflect.DeepEqual(key.Data, out.Key.Data)
	r.shared = slices.ContainsFunc(t.Others, func(other string) bool {
		out, _ := tryStages(stages, row(other), false)
		return other != t.Topic && out.Topic == r.topic
	})
	if t.Delete == nil {
		return r
	}
	for _, record := range t.Delete(key) {
		if out, _ := tryStages(stages, record, true); out != nil {
			r.deletes, r.removes = true, r.removes || !r.flattens || out.Value.Data == nil
		}
	}
	return r
}

// tryStages transforms a made-up record. It passes over a transform that fails, since a real record would have other values, and
// reports whether that one is about keys. The result is nil only if mayDrop is set.
func tryStages(stages []catalog.Stage, r *plugin.Record, mayDrop bool) (_ *plugin.Record, rekeyed bool) {
	for i := range stages {
		attempt := *r
		attempt.Headers = slices.Clone(r.Headers)
		switch next, err := stages[i].Process(&attempt); {
		case next != nil && err == nil:
			r = next
		case err != nil:
			rekeyed = rekeyed || strings.HasSuffix(stages[i].Class, "Key") // X$Key and ValueToKey
		case mayDrop:
			return nil, rekeyed
		}
	}
	return r, rekeyed
}

// describe notes what a transform adds to a row that is not part of it, and whether it may change the row.
func (r *route) describe(s *catalog.Stage, values map[string]string) {
	prefix := "transforms." + s.Name + "."
	added := func(key string) (names []string) {
		before, set := values[prefix+key+".prefix"]
		if !set {
			before = "__"
		}
		for _, item := range config.SplitList(values[prefix+key]) {
			path, name, _ := strings.Cut(item, ":")
			names = append(names, before+cmp.Or(name, strings.ReplaceAll(path, ".", "_")))
		}
		return names
	}
	switch s.Class[strings.LastIndexByte(s.Class, '.')+1:] {
	case "ExtractNewRecordState":
		r.flattens, r.byContent = true, r.byContent || values[prefix+"route.by.field"] != ""
		r.eventFields, r.eventHeaders = append(r.eventFields, added("add.fields")...), append(r.eventHeaders, added("add.headers")...)
		r.keepsFields = r.keepsFields && values[prefix+"drop.fields.header.name"] == ""
	case "InsertField$Value":
		if name := strings.TrimRight(values[prefix+"timestamp.field"], "!?"); name != "" {
			r.eventFields = append(r.eventFields, name)
		}
	case "RegexRouter", "ByLogicalTableRouter", "ToLogicalTopicRouter", "InsertHeader", "DropHeaders", "Filter", "SetSchemaMetadata$Value":
	default:
		r.keepsFields = false
	}
}
