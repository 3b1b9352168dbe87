package rows_test

import (
	"database/sql"
	"encoding/json"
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

// level is a name in JSON, except as the key of a map, where it is a number.
type level int

func (l level) MarshalJSON() ([]byte, error) { return json.Marshal([]string{"none", "low", "high"}[l]) }

func (l *level) UnmarshalJSON(b []byte) error {
	*l = map[string]level{`"low"`: 1, `"high"`: 2}[string(b)]
	return nil
}

// verbatim takes any JSON.
type verbatim struct{ json.RawMessage }

// agrees checks that a JSON column is read as encoding/json reads it. If mayFail is set, an error that names the field will also do.
func agrees[T any](t *testing.T, v T, mayFail bool) {
	t.Helper()
	text, err := json.Marshal(&v)
	if err != nil {
		t.Fatal(err)
	}
	var want T
	if err := json.Unmarshal(text, &want); err != nil {
		t.Fatal(err)
	}
	enveloped, err := rows.Serde[struct{ A json.RawMessage }]().Append(nil, "t", struct{ A json.RawMessage }{text})
	if err != nil {
		t.Fatal(err)
	}
	plain, err := json.Marshal(map[string]string{"a": string(text)})
	if err != nil {
		t.Fatal(err)
	}
	for _, record := range [][]byte{enveloped, plain} {
		got, err := rows.Serde[struct{ A T }]().Decode("t", record)
		if err == nil && !reflect.DeepEqual(got.A, want) || err != nil && (!mayFail || !strings.Contains(err.Error(), "field A")) {
			t.Errorf("%s is read as %+v, %v; want the %T %+v", text, got.A, err, want, want)
		}
	}
}

func agreesAsMember[T any](t *testing.T, v T, mayFail bool) {
	t.Helper()
	agrees(t, struct{ M T }{v}, mayFail)
	agrees(t, []T{v}, mayFail)
	agrees(t, map[string]*T{"k": &v}, mayFail)
}

func agreesAnywhere[T any](t *testing.T, v T, mayFail bool) {
	t.Helper()
	agrees(t, v, mayFail)
	agreesAsMember(t, v, mayFail)
}

func TestJSONColumnsAgreeWithEncodingJSON(t *testing.T) {
	type ids struct {
		ID     string `json:"id,omitempty"`
		Stored string `json:"_id"`
	}
	type untagged struct {
		ID     string
		Stored string `json:"_id,omitempty"`
	}
	type quoted struct {
		N int64    `json:"n,string"`
		B bool     `json:"b,string"`
		F *float64 `json:"f,string"`
	}
	type embeds struct {
		*ids `json:"-"`
		place
		UserID uint64
	}
	agreesAnywhere(t, place{`<Ø "\`}, false)
	agreesAnywhere(t, &place{"Oslo"}, false)
	agreesAnywhere(t, (*place)(nil), false)
	agreesAnywhere(t, ids{Stored: "x"}, false)
	agrees(t, []untagged{{ID: "a"}, {"a", "x"}}, true)
	agreesAnywhere(t, quoted{math.MinInt64, true, new(0.1)}, false)
	agreesAnywhere(t, embeds{place: place{"Oslo"}, UserID: math.MaxUint64}, false)
	agreesAnywhere(t, []float64{0.1, 1e300, 5e-324}, false)
	agreesAnywhere(t, [2][]string{nil, {}}, false)
	agreesAnywhere(t, map[string]any{"a": []any{"x", true, nil, 1.5}}, false)
	agreesAnywhere(t, map[string]struct{}{"a": {}}, false)
	agreesAnywhere(t, map[int8]level{-1: 2}, false)
	agreesAnywhere(t, map[level]string{1: "a", 2: "b"}, false)
	agreesAnywhere(t, map[netip.Addr]bool{netip.IPv6Loopback(): true}, false)
	agreesAnywhere(t, verbatim{[]byte(`{"a":1.0}`)}, false)
	agreesAsMember(t, []byte("hello"), false)
	agreesAsMember(t, time.Unix(5, 6).UTC(), false)
	agreesAsMember(t, data.NewDecimal(150, 2), false)
	agreesAsMember(t, big.NewInt(math.MaxInt64), false)
	agreesAsMember(t, json.Number("1.50"), false)
}

func TestJSONColumnsAgreeWithEncodingJSONOrFail(t *testing.T) {
	type tree struct{ Kids []*tree }
	type note struct {
		ID int
		sql.NullString
	}
	type quoted struct {
		S string `json:"s,string"`
	}
	type dash struct {
		ID int
		S  string `json:"-,"` //nolint:staticcheck // the odd tag is the subject
	}
	a := sql.NullString{String: "a", Valid: true}
	agreesAnywhere(t, tree{[]*tree{{}, nil, {[]*tree{}}}}, true)
	agreesAnywhere(t, note{1, a}, true)
	agreesAnywhere(t, quoted{"a"}, true)
	agreesAnywhere(t, dash{1, "a"}, true)
	agrees(t, struct {
		S string `json:"s,string" row:",optional"`
	}{"a"}, true)
	agrees(t, struct {
		ID             int
		sql.NullString `row:",optional"`
	}{1, a}, true)
	agreesAnywhere(t, []time.Duration{time.Second}, true)
	agreesAnywhere(t, scannedTime{time.Unix(5, 0).UTC(), true}, true)
	agreesAnywhere(t, clock{5, true}, true)
	// As the type of the column itself, a null type stands for SQL's NULL.
	agreesAsMember(t, a, true)
	agreesAsMember(t, struct{ sql.NullString }{a}, true)
	agreesAsMember(t, sql.NullInt64{}, true)
	agreesAsMember(t, sql.Null[[]int]{V: []int{1}, Valid: true}, true)
	agreesAsMember(t, sql.Null[place]{V: place{"Oslo"}, Valid: true}, true)
	agreesAsMember(t, sql.Null[*place]{V: &place{"Oslo"}, Valid: true}, true)
	agreesAsMember(t, sql.Null[level]{V: 2, Valid: true}, true)
	agreesAsMember(t, sql.Null[verbatim]{}, true)
}

func TestNullDocumentWithSpaceIsNil(t *testing.T) {
	checkReadings(t, []reading{
		{column[*place], record("", `"null\n"`), "<nil>"},
		{column[*place], record(kind("string"), `" null"`), "<nil>"},
		{column[sql.Null[place]], record(kind("string"), `"null"`), "{{} false}"},
		{column[sql.NullString], record(kind("string"), `"null"`), "{null true}"},
		{avroField[struct{ V *place }]("v", `"string"`), "\x02\x0anull\n", "{<nil>}"},
	})
}

func TestFieldLeavesAnotherFieldsColumn(t *testing.T) {
	type ids struct {
		ID     string `row:",optional"`
		Stored string `row:"_id"`
	}
	checkReadings(t, []reading{
		{whole[ids], `{"_id":"x"}`, "{ x}"},
		{whole[ids], `{"id":"a","_id":"x"}`, "{a x}"},
		{whole[ids], `["$row",{"_id":"x"}]`, "{ x}"},
		{whole[ids], `{"schema":{"type":"struct","fields":[{"field":"_id","type":"string"}]},"payload":{"_id":"x"}}`, "{ x}"},
	})
}

func TestThirdSpellingOfSimilarColumnsIsAnError(t *testing.T) {
	type aliases struct {
		Old    string `row:"userID,optional"`
		UserID string `row:"user_id,optional"`
	}
	for _, text := range []string{
		`{"userId":"a"}`, `{"userId":"a","user_id":"b"}`, `{"userID":"a","USER_ID":"b"}`,
		`{"schema":{"type":"struct","fields":[{"field":"userId","type":"string"}]},"payload":{"userId":"a"}}`,
	} {
		if got, err := rows.Serde[aliases]().Decode("t", []byte(text)); err == nil || !strings.Contains(err.Error(), "both match the column") {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}
