package marktopic

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/schema/data"
)

func newReader() *Reader {
	return &Reader{marks: map[string]map[key]Entry{}, origins: map[string]Origin{}}
}

func TestAFinishedMarkReplacesTheOpenOneAndThoseOfItsScope(t *testing.T) {
	r := newReader()
	write := func(m Mark) {
		records, err := m.Records()
		for _, record := range records {
			if record.Offset = r.next; err == nil {
				err = r.apply(record)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	scope := func(parent any) *Scope {
		return &Scope{
			Fields: []data.Field{{Name: "parent", Schema: &data.Schema{Kind: data.Int64, Optional: true}}}, Values: []data.Struct{{parent}},
		}
	}
	var all []Mark
	for i, s := range []*Scope{nil, scope(int64(1) << 60), scope(nil), nil, nil} {
		m := Mark{Topic: "t", Log: "c/1", Connector: "c", Table: "orders", Start: []int64{int64(i)}, Scope: s}
		if write(m); i < 4 {
			m.End = []int64{int64(i + 1)}
			write(m)
		}
		all = append(all, m)
	}
	var got []Mark
	for _, e := range r.Marks("t") {
		got = append(got, e.Mark)
	}
	if !reflect.DeepEqual(got, all[1:]) {
		t.Errorf("got %+v, want %+v", got, all[1:])
	}
}

func TestOnlyAFinishedMarkOfAWholeTableReplacesARecord(t *testing.T) {
	for name, change := range map[string]func(*Mark){
		"":                func(*Mark) {},
		"open":            func(m *Mark) { m.End = nil },
		"shared":          func(m *Mark) { m.Shared = true },
		"with a scope":    func(m *Mark) { m.Scope = &Scope{} },
		"of another log":  func(m *Mark) { m.Log = "before" },
		"with the record": func(m *Mark) { m.Start[1] = 4 },
		"of a partition":  func(m *Mark) { m.Start = m.Start[:1] },
	} {
		r, m := newReader(), Mark{Log: "now", Start: []int64{9, 5}, End: []int64{9, 9}}
		change(&m)
		r.marks["t"] = map[key]Entry{{}: {Mark: m}}
		if got := r.Replaces("now", "t", 1, 4); got != (name == "") {
			t.Errorf("a mark %s: got %t", name, got)
		}
	}
}

func TestMarksWithAScopeBecomeObsolete(t *testing.T) {
	r := newReader()
	r.marks["t"] = map[key]Entry{
		{Table: "a", Scope: "superseded"}: {Offset: 1, Mark: Mark{Log: "now", End: []int64{20}}},
		{Table: "a"}:                      {Offset: 2, Mark: Mark{Log: "now", End: []int64{5}}},
		{Table: "a", Scope: "needed"}:     {Offset: 3, Mark: Mark{Log: "now", End: []int64{10}}},
		{Table: "b", Scope: "trimmed"}:    {Offset: 4, Mark: Mark{Log: "now", End: []int64{9}}},
		{Table: "b", Scope: "old"}:        {Offset: 5, Mark: Mark{Log: "before", End: []int64{20}}},
	}
	tombstones := r.Obsolete("t", "now", []int64{10})
	for _, record := range tombstones {
		if record.Value != nil || !strings.Contains(string(record.Key), "scope") || strings.Contains(string(record.Key), "needed") {
			t.Errorf("got the record %s: %s", record.Key, record.Value)
		}
	}
	if len(tombstones) != 3 {
		t.Errorf("got %d tombstones, want 3", len(tombstones))
	}
}

func TestAReaderStopsAtARecordThatItCannotRead(t *testing.T) {
	for value, want := range map[string]string{
		`{"version":2}`: "upgrade this program", `{`: "offset 7",
		`{"version":1,"mark":{},"scope":{"schema":{"type":"int8"},"payload":1}}`: "list of structs",
	} {
		r := newReader()
		if err := r.apply(&kgo.Record{Offset: 7, Key: []byte(`{"kind":"mark"}`), Value: []byte(value)}); err == nil || !strings.Contains(err.Error(), want) || r.next != 0 {
			t.Errorf("%s: got %v at offset %d, want %q", value, err, r.next, want)
		}
	}
}

func TestASharedTopicKeepsTheTypesOfAllItsTables(t *testing.T) {
	var o Origin
	o.SetColumnTypes(map[string]string{"gone": "text"})
	o.SetColumnTypes(map[string]string{"id": "int4", "c": "citext"})
	o.SetColumnTypes(nil)
	before := o
	o.Shared = true
	for range 2 {
		o.SetColumnTypes(map[string]string{"id": "int4", "c": "text", "d": "date"})
	}
	if got := fmt.Sprint(before.ColumnTypes, o.ColumnTypes); got != "map[c:citext id:int4] map[c:citext|text d:date id:int4]" {
		t.Error(got)
	}
	many := map[string]string{}
	for i := range 3000 {
		many[fmt.Sprint(i)] = "text"
	}
	if o.SetColumnTypes(many); len(o.ColumnTypes) != 2000 {
		t.Errorf("%d fields", len(o.ColumnTypes))
	}
}
