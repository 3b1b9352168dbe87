package rows_test

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/schema/rows"
)

// nullText has the same text for null and for the empty string.
type nullText struct{ sql.NullString }

func (s nullText) MarshalText() ([]byte, error) { return []byte(s.String), nil }

func (s *nullText) UnmarshalText(b []byte) error {
	s.String, s.Valid = string(b), len(b) > 0
	return nil
}

// deletedAt has another form in JSON than a time.Time.
type deletedAt sql.NullTime

func (d *deletedAt) Scan(v any) error { return (*sql.NullTime)(d).Scan(v) }

func (d *deletedAt) UnmarshalJSON(b []byte) error {
	var seconds int64
	err := json.Unmarshal(b, &seconds)
	d.Time, d.Valid = time.Unix(seconds, 0).UTC(), true
	return err
}

// clock holds a number that has a unit.
type clock struct {
	Microseconds int64
	Valid        bool
}

func (*clock) Scan(any) error { return nil }

func readsAs[From, To any](t *testing.T, from From, want To) {
	t.Helper()
	b, err := rows.Serde[From]().Append(nil, "t", from)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := rows.Serde[To]().Decode("t", b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s is read as %+v, %v; want %+v", b, got, err, want)
	}
}

func TestTypesLikeSQLNull(t *testing.T) {
	type plain struct {
		Note    *string
		Deleted *time.Time
	}
	type row struct {
		Note    nullText
		Deleted deletedAt
	}
	at := time.Unix(5, 0).UTC()
	for p, r := range map[plain]row{{}: {}, {new(""), &at}: {nullText{sql.NullString{Valid: true}}, deletedAt{at, true}}} {
		readsAs(t, p, r)
		readsAs(t, r, p)
		keepsValue(t, r)
	}
	readsAs(t, json.RawMessage(`[5,null]`), []deletedAt{{at, true}, {}})
	if got, err := rows.Serde[struct{ At clock }]().Decode("t", []byte(`{"at":5}`)); err == nil {
		t.Errorf("a number without a unit is read as %+v", got)
	}
}

// shownText only changes how it is written as JSON.
type shownText struct{ sql.NullString }

func (s shownText) MarshalJSON() ([]byte, error) { return json.Marshal(s.String) }

func TestNullTypeWithOnlyMarshalJSON(t *testing.T) {
	plain, row := struct{ Note *string }{new("a")}, struct{ Note shownText }{shownText{sql.NullString{String: "a", Valid: true}}}
	readsAs(t, plain, row)
	readsAs(t, row, plain)
}

func TestStructThatOnlyEmbedsNullType(t *testing.T) {
	type text struct{ sql.NullString }
	type key struct {
		sql.NullString `row:"code"`
	}
	a := sql.NullString{String: "a", Valid: true}
	readsAs(t, struct{ Note text }{text{a}}, struct{ Note string }{"a"})
	readsAs(t, json.RawMessage(`["a",null]`), []text{{a}, {}})
	if jsonColumnError[[]text](t, `[{"String":"a","Valid":true}]`) == nil {
		t.Error("an object is read as text")
	}
	readsAs(t, key{a}, struct{ Code string }{"a"})
	readsAs(t, struct{ Code string }{"a"}, key{a})
}

// place is what a program keeps in a JSON column.
type place struct{ City string }

func (p place) Value() (driver.Value, error) { return json.Marshal(p) }

// numeric is a number in parts.
type numeric struct {
	Digits, Exp int64
	Valid       bool
}

func (*numeric) Scan(any) error                 { return nil }
func (n *numeric) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &n.Digits) }

// nullPlace relies on Scan to set its flag.
type nullPlace struct {
	City  string
	Valid bool `json:"-"`
}

func (*nullPlace) Scan(any) error { return nil }

func TestOtherSQLValuesAreRefused(t *testing.T) {
	type scaled struct {
		A numeric `row:",scale=2,base64"`
	}
	for i, err := range []error{
		errorOf(rows.Serde[struct{ A numeric }]().Append(nil, "t", struct{ A numeric }{})),
		errorOf(rows.Serde[struct{ A []*place }]().Append(nil, "t", struct{ A []*place }{})),
		errorOf(rows.Serde[rows.Change[struct{ A place }]]().Append(nil, "t", rows.Change[struct{ A place }]{})),
		errorOf(rows.Serde[struct{ A clock }]().Decode("t", []byte(`{"a":"{}"}`))),
		jsonColumnError[nullPlace](t, `{"city":"Oslo"}`),
		errorOf(rows.Serde[scaled]().Decode("t", []byte(`{"a":"1500"}`))),
	} {
		if err == nil || !strings.Contains(err.Error(), "field A") || !strings.Contains(err.Error(), "such as data.Decimal") {
			t.Errorf("%d: got %v", i, err)
		}
	}
	if key, err := rows.Serde[numeric]().Append(nil, "t", numeric{}); err == nil {
		t.Errorf("a key is written as %s", key)
	}
}

func TestRowsMayHaveSQLMethods(t *testing.T) {
	type note struct {
		ID             int64
		sql.NullString `row:"text"`
	}
	oslo := place{"Oslo"}
	readsAs(t, oslo, oslo)
	readsAs(t, rows.Change[place]{Op: rows.Create, After: &oslo}, oslo)
	readsAs(t, struct{ A json.RawMessage }{[]byte(`{"city":"Oslo"}`)}, struct{ A place }{oslo})
	readsAs(t, struct{ A note }{note{ID: 1}}, struct{ A note }{note{ID: 1}})
}

// jsonColumnError returns the error of reading a JSON column into a field A of type T.
func jsonColumnError[T any](t *testing.T, document string) error {
	t.Helper()
	b, err := rows.Serde[struct{ A json.RawMessage }]().Append(nil, "t", struct{ A json.RawMessage }{[]byte(document)})
	if err != nil {
		t.Fatal(err)
	}
	return errorOf(rows.Serde[struct{ A T }]().Decode("t", b))
}

// scannedTime gets UnmarshalJSON from time.Time.
type scannedTime struct {
	time.Time
	Valid bool
}

func (*scannedTime) Scan(any) error { return nil }

// parsedTime has its own.
type parsedTime scannedTime

func (p *parsedTime) UnmarshalJSON(b []byte) error {
	if p.Valid = string(b) != `""`; !p.Valid {
		return nil
	}
	return p.Time.UnmarshalJSON(b)
}

func TestJSONColumnDoesNotLoseValid(t *testing.T) {
	type unscanned scannedTime
	const times = `["1970-01-01T00:00:05Z",""]`
	for _, err := range []error{jsonColumnError[[]scannedTime](t, times), jsonColumnError[[]unscanned](t, times)} {
		if err == nil || !strings.Contains(err.Error(), "field A") || !strings.Contains(err.Error(), "but not Valid") {
			t.Errorf("got %v", err)
		}
	}
	readsAs(t, json.RawMessage(times), []parsedTime{{time.Unix(5, 0).UTC(), true}, {}})
}

func TestWrappersThatJSONColumnsRefuse(t *testing.T) {
	type amount struct{ *big.Int }
	for want, err := range map[string]error{
		"embeds a pointer": jsonColumnError[[]amount](t, `[12]`),
		"member Valid":     jsonColumnError[[]sql.Null[place]](t, `[{"V":{"City":"Oslo"},"Valid":true}]`),
		"Null[map":         jsonColumnError[[]sql.Null[map[string]any]](t, `[{"V":null,"Valid":false}]`),
		"Null[interface":   jsonColumnError[[]sql.Null[any]](t, `[{"V":null,"Valid":false}]`),
		"type inside":      jsonColumnError[[]sql.Null[json.RawMessage]](t, `[{"V":null,"Valid":false}]`),
	} {
		if err == nil || !strings.Contains(err.Error(), "field A") || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
