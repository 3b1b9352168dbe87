package rows_test

import (
	"database/sql"
	"encoding/json"
	"reflect"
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
