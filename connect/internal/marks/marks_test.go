package marks

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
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
	scope := func(parent any) *sourcestate.Scope {
		return &sourcestate.Scope{
			Fields: []plugin.Field{{Name: "parent", Schema: &plugin.Schema{Kind: plugin.Int64, Optional: true}}}, Values: []plugin.Struct{{parent}},
		}
	}
	var all []Mark
	for i, s := range []*sourcestate.Scope{nil, scope(int64(1) << 60), scope(nil), nil, nil} {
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

func TestAReaderStopsAtARecordThatItCannotRead(t *testing.T) {
	for value, want := range map[string]string{
		`{"version":2}`: "upgrade this worker", `{`: "offset 7",
		`{"version":1,"mark":{},"scope":{"schema":{"type":"int8"},"payload":1}}`: "list of structs",
	} {
		r := newReader()
		if err := r.apply(&kgo.Record{Offset: 7, Key: []byte(`{"kind":"mark"}`), Value: []byte(value)}); err == nil || !strings.Contains(err.Error(), want) || r.next != 0 {
			t.Errorf("%s: got %v at offset %d, want %q", value, err, r.next, want)
		}
	}
}
