package change

import (
	"fmt"
	"testing"
)

func TestExactValues(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ times, kind, text, want string }{
		{"", "interval", "P-1Y-2M", "P-1Y-2M"},
		{"", "interval", "P1DT2H", "P1DT2H"},
		{"", "interval", "PT26H", ""},
		{"", "interval", "infinity", ""},
		{"", "timetz", "10:00:00+02", "10:00:00+02:00"},
		{"", "timetz", "10:00:00.5-03:30", "10:00:00.5-03:30"},
		{"", "timetz", "10:00:00+00", ""},
		{"", "timestamp", "2026-01-31 10:00:00.123456", ""},
		{"connect", "timestamp", "2026-01-31 10:00:00.123456", "2026-01-31T10:00:00.123456Z"},
		{"connect", "timestamp", "2026-01-31 10:00:00.123", ""},
		{"connect", "time", "10:00:00.1234", "10:00:00.1234"},
	} {
		table := &Table{Columns: []Column{{Name: "a b", Type: &Type{Name: c.kind}, Modifier: -1}}}
		shape, err := NewMaker(Maker{Format: Format{Times: c.times}, FieldMode: "avro"}).Shape(table)
		if err != nil {
			t.Fatal(err)
		}
		if row, _ := shape.Append(nil, &Moment{}, Create, nil, []Cell{{Text, c.text}})[0].Exact(); row["a_b"] != c.want {
			t.Errorf("%s: got %v, want %q", c.text, row, c.want)
		}
	}
}

func TestExactValuesOfAKeyChange(t *testing.T) {
	t.Parallel()
	table := &Table{Key: []string{"k"}, Full: true, Columns: []Column{{Name: "k", Type: &Type{Name: "int4"}}, {Name: "v", Type: &Type{Name: "interval"}}}}
	shape, err := NewMaker(Maker{Tombstones: true}).Shape(table)
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"1": "[map[v:P2M] map[v:P1M]]", "2": "[map[v:P1M] map[] map[v:P1M] map[] map[v:P2M] map[]]"} {
		var got []map[string]string
		for _, r := range shape.Append(nil, &Moment{}, Update, []Cell{{Text, "1"}, {Text, "P1M"}}, []Cell{{Text, key}, {Text, "P2M"}}) {
			row, before := r.Exact()
			got = append(got, row, before)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("to the key %s: got %v", key, got)
		}
	}
}
