package rows_test

import (
	"database/sql"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

func appendLossless[T any](v T) ([]byte, error) {
	s, _ := rows.Serde[T]().Lossless().(rows.Codec[T])
	return s.Append(nil, "t", v)
}

func keepsValue[T any](t *testing.T, v T) {
	t.Helper()
	b, err := appendLossless(v)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := rows.Serde[T]().Decode("t", b); err != nil || !reflect.DeepEqual(got, v) {
		t.Errorf("%s is read as %+v, %v; want %+v", b, got, err, v)
	}
}

// sealed is a type whose state only its JSON shows.
type sealed struct{ n int }

func (s sealed) MarshalJSON() ([]byte, error)  { return json.Marshal(s.n) }
func (s *sealed) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &s.n) }

type ratio struct{ x float64 }

func (r ratio) MarshalJSON() ([]byte, error)  { return json.Marshal(r.x) }
func (r *ratio) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &r.x) }

type chain struct{ Next *chain }

func TestLosslessKeepsValues(t *testing.T) {
	type Audit struct{ By string }
	type row struct {
		*Audit
		Cost     int64         `row:"cost" json:"-"`
		At       time.Time     `row:",millis"`
		Wait     time.Duration `row:",seconds"`
		Total    *data.Decimal `row:",scale=2"`
		Big      uint64
		Ratio    float32
		Text     string
		Raw      []byte
		Document json.RawMessage
		Note     sql.NullString
		Address  *netip.Addr
		Sealed   sealed
		Pair     [2]bool
		List     []int8
		Counts   map[int32]string
		Chain    *chain
	}
	total := data.NewDecimal(-123450, 5)
	keepsValue(t, row{})
	keepsValue(t, row{Raw: []byte{}, List: []int8{}, Counts: map[int32]string{}, Address: &netip.Addr{}, Note: sql.NullString{Valid: true}})
	keepsValue(t, row{
		&Audit{}, math.MinInt64, time.Unix(1, 123456789).UTC(), math.MaxInt64, &total, math.MaxUint64, 0.1, "a\xff\"",
		[]byte{0, 200},
		json.RawMessage(`{ "a": 1 }`),
		sql.NullString{String: "😀", Valid: true},
		new(netip.IPv6Loopback()),
		sealed{3},
		[2]bool{true},
		[]int8{-1, 2},
		map[int32]string{2: "b", 1: "a"},
		&chain{&chain{}},
	})
	keepsValue(t, map[string]any{
		"id": int64(1<<53 + 1), "n": int16(1), "f": 1.0, "d": total, "t": time.Unix(5, 6).UTC(), "b": []byte("x"), "null": nil,
		"list": []any{"a", map[string]any{"$int64": true}}, "entries": []data.Entry{{Key: int32(1), Value: data.Struct{"x"}}},
	})
	keepsValue(t, rows.Change[Audit]{Op: rows.Update, After: &Audit{}, Unchanged: []string{"By"}})
	keepsValue(t, []float64{math.Inf(1), math.Inf(-1), math.SmallestNonzeroFloat64})
	keepsValue(t, []time.Time{time.UnixMilli(9223372036825200000).UTC(), time.Date(-44, 3, 15, 0, 0, 0, 1, time.UTC)})
	keepsValue(t, "text")
}

// dateOnly replaces one of the text methods of time.Time.
type dateOnly struct{ time.Time }

func (d *dateOnly) UnmarshalText(b []byte) (err error) {
	d.Time, err = time.Parse(time.DateOnly, string(b))
	return err
}

// account has a column for each field, so storing it does not need its JSON methods.
type account struct {
	Hash string `row:"hash" json:"-"`
}

func (account) MarshalJSON() ([]byte, error) { return nil, errors.ErrUnsupported }
func (*account) UnmarshalJSON([]byte) error  { return errors.ErrUnsupported }

// quantity has a column, and state that only its JSON shows.
type quantity struct {
	Unit string
	n    int
}

func (s quantity) MarshalJSON() ([]byte, error)  { return json.Marshal(s.n) }
func (s *quantity) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &s.n) }

func TestLosslessDoesNotTrustPromotedMethods(t *testing.T) {
	type nullTime struct {
		time.Time
		Valid bool
	}
	type endpoint struct {
		*netip.Addr
		Port int
	}
	type optional struct {
		*sealed
		ID int64
	}
	type both struct {
		sealed
		ratio
	}
	at := time.Unix(1, 2).UTC()
	keepsValue(t, []nullTime{{}, {at, true}})
	keepsValue(t, []endpoint{{nil, 1}, {new(netip.IPv6Loopback()), 2}})
	keepsValue(t, []dateOnly{{}, {at}})
	keepsValue(t, []optional{{nil, 1}, {&sealed{}, 2}, {&sealed{3}, 3}})
	keepsValue(t, both{sealed{1}, ratio{2}})
	keepsValue(t, account{"x"})
	type tagged struct {
		Tag string
		quantity
	}
	keepsValue(t, tagged{"a", quantity{"b", 1}})
}

func TestColumnDoesNotTrustPromotedText(t *testing.T) {
	type amount struct{ *big.Int }
	type stamp struct {
		time.Time
		Valid bool
	}
	keepsValue(t, []amount{{}, {big.NewInt(12)}})
	for _, err := range []error{
		errorOf(rows.Serde[struct{ A amount }]().Decode("t", []byte(`{"a":"12"}`))),
		errorOf(rows.Serde[struct{ A stamp }]().Decode("t", []byte(`{"a":"2020-01-02T03:04:05Z"}`))),
		errorOf(rows.Serde[struct{ A stamp }]().Append(nil, "t", struct{ A stamp }{})),
		errorOf(rows.Serde[stamp]().Append(nil, "t", stamp{})),
	} {
		if err == nil || !strings.Contains(err.Error(), "give that field a name") {
			t.Errorf("got %v", err)
		}
	}
}

func TestTextTypeReadsDecimalInBase64(t *testing.T) {
	type row struct {
		Total big.Rat `row:",scale=2,base64"`
	}
	if got, err := rows.Serde[row]().Decode("t", []byte(`{"total":"1500"}`)); err != nil || got.Total.FloatString(2) != "-26467.32" {
		t.Errorf("got %v, %v", &got.Total, err)
	}
}

func TestEmbeddedTypeWithoutExportedFieldsIsAColumn(t *testing.T) {
	type row struct {
		sealed
		ID int64
	}
	got, err := rows.Serde[row]().Decode("t", []byte(`{"id":1,"sealed":7}`))
	if err == nil || !strings.Contains(err.Error(), "field sealed") {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestLosslessBytesAreStable(t *testing.T) {
	b, err := appendLossless(struct{ UserAttrs map[string]any }{map[string]any{"c": nil, "b": int64(7), "a": []any{"\xff"}}})
	const want = `["$row",{"user_attrs":[["a",{"$[]any":[{"$string":{"$base64":"/w=="}}]}],["b",{"$int64":7}],["c",null]]}]`
	if string(b) != want || err != nil {
		t.Errorf("got %s, %v", b, err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func readStored[T any](value string) error {
	return errorOf(rows.Serde[T]().Decode("t", []byte(`["$row",`+value+`]`)))
}

func TestLosslessErrors(t *testing.T) {
	cycle := &chain{}
	cycle.Next = cycle
	for want, err := range map[string]error{
		"field C (column c): chan int cannot be stored": errorOf(appendLossless(struct{ C chan int }{})),
		"entry a: item 0: a rows_test.chain in an":      errorOf(appendLossless(map[string][]any{"a": {chain{}}})),
		"recursive":                             errorOf(appendLossless(cycle)),
		"field B: the record has no column b":   readStored[struct{ A, B int }](`{"a":1}`),
		"field A (column a): the value is null": readStored[struct{ A int }](`{"a":null}`),
		"item 0: 300 does not fit in int8":      readStored[[]int8](`[300]`),
		"5 does not fit in time.Duration":       readStored[time.Duration](`5`),
		"x does not fit in float64":             readStored[float64](`"x"`),
		"true does not fit in string":           readStored[string](`true`),
		"does not fit in interface {}":          readStored[any](`{"a":1}`),
		"[1] does not fit in [2]int":            readStored[[2]int](`[1]`),
		"1 does not fit in map":                 readStored[map[int]int](`1`),
		"[[1]] does not fit in map":             readStored[map[int]int](`[[1]]`),
		"entry a: a does not fit in int":        readStored[map[int]int](`[["a",1]]`),
		"does not fit in map[interface {}]int":  readStored[map[any]int](`[[{"$[]any":[]},1]]`),
		"1 does not fit in string":              readStored[sealed](`{"$json":1}`),
		"cannot unmarshal bool":                 readStored[sealed](`{"$json":"true"}`),
		"unsupported value: NaN":                errorOf(appendLossless(ratio{math.NaN()})),
		"or reset the application":              readStored[chain](`1`),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %.300v, want %q", err, want)
		}
	}
}

func TestKeyColumnWithoutField(t *testing.T) {
	type key struct{ ID int64 }
	type wider struct{ Tenant, ID int64 }
	envelope, err := rows.Serde[wider]().Append(nil, "t", wider{1, 7})
	if err != nil {
		t.Fatal(err)
	}
	forKeys, _ := rows.Serde[key]().ForKeys().(rows.Codec[key])
	for _, record := range [][]byte{envelope, []byte(`{"tenant":1,"ID":7}`)} {
		for _, s := range []rows.Codec[key]{forKeys, rows.Serde[key](rows.ForKey(), rows.IgnoreKeyColumns("other"))} {
			if _, err := s.Decode("t", record); err == nil || !strings.Contains(err.Error(), `IgnoreKeyColumns("tenant")`) {
				t.Errorf("%s: got %v", record, err)
			}
		}
		for _, s := range []rows.Codec[key]{rows.Serde[key](), rows.Serde[key](rows.ForKey(), rows.IgnoreKeyColumns("tenant"))} {
			if got, err := s.Decode("t", record); err != nil || got.ID != 7 {
				t.Errorf("%s: got %v, %v", record, got, err)
			}
		}
	}
}

func TestLosslessKeepsFieldsWithoutColumn(t *testing.T) {
	type Extra struct {
		Note string `row:"-"`
	}
	type row struct {
		*Extra
		ID   int64
		Note string `row:"-"`
		Hook func() `row:"-"`
	}
	keepsValue(t, row{ID: 1})
	keepsValue(t, row{Extra: &Extra{"inner"}, Note: "outer"})
}

// A store has such rows if its topology used serde.JSON for the type before.
func TestLosslessReadsRowsOfEncodingJSON(t *testing.T) {
	type row struct {
		Wait   time.Duration `row:",millis"`
		Amount int64         `row:"total,optional"`
	}
	s, _ := rows.Serde[row]().Lossless().(rows.Codec[row])
	for _, stored := range []string{`{"Wait":2000000,"Amount":7}`, `{"wait":2,"total":7}`} {
		if got, err := s.Decode("t", []byte(stored)); err != nil || got != (row{2 * time.Millisecond, 7}) {
			t.Errorf("%s: got %+v, %v", stored, got, err)
		}
	}
}
