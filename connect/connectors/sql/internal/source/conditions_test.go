package source

import (
	"maps"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/conditiontest"
)

func (w *worker) wantCodes(want string) {
	w.t.Helper()
	var codes []string
	for _, c := range w.conditions.All() {
		codes = append(codes, c.Code+":"+c.Table+"."+c.Column)
	}
	if got := strings.Join(codes, " "); got != want {
		w.t.Errorf("got the conditions %q, want %q", got, want)
	}
}

func TestChangedKeysLastUntilTheyAreSentExactly(t *testing.T) {
	t.Parallel()
	db, url := newTestDB(t, "CREATE TABLE t (id INTEGER, taken TIMESTAMP PRIMARY KEY, day DATE)",
		"INSERT INTO t VALUES (1, '2026-03-04 05:06:07.001', '2026-03-04')")
	w := newWorker(t, url, "mode=incrementing", "incrementing.column.name=id", "validate.non.null=false", "key.mode=primary_key")
	w.conditions = &conditiontest.Set{}
	w.want(w.open(), "1")
	w.wantCodes("")
	if _, err := db.ExecContext(t.Context(), "INSERT INTO t VALUES (2, '2026-03-04 05:06:07.0011', '2026-03-04 10:00:00')"); err != nil {
		t.Fatal(err)
	}
	w.want(w.open(), "2")
	w.values["timestamp.granularity"] = "micros_iso_datetime_string"
	w.want(w.open(), "")
	w.wantCodes("key_not_exact:t.taken")
	clear(w.offsets)
	w.want(w.open(), "1 2")
	w.wantCodes("")
}

func TestOffsetOfAnotherColumnIsReported(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t (a INTEGER NOT NULL, b INTEGER NOT NULL)", "INSERT INTO t VALUES (1, 1)")
	w := newWorker(t, url, "mode=incrementing", "incrementing.column.name=a")
	w.conditions = &conditiontest.Set{}
	w.want(w.open(), "1")
	w.want(w.open(), "")
	w.wantCodes("")
	w.values["incrementing.column.name"] = "b"
	w.want(w.open(), "")
	w.want(w.open(), "")
	w.wantCodes("offset_predates_setting:t.")
	clear(w.offsets)
	w.want(w.open(), "1")
	w.wantCodes("")
}

func TestConditionsOfFormerTablesAreCleared(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t (at TIMESTAMP PRIMARY KEY)", "CREATE TABLE u (id INTEGER)", "INSERT INTO t VALUES ('2026-03-04 05:06:07.0001')")
	w := newWorker(t, url, "mode=bulk", "table.whitelist=t")
	w.conditions = &conditiontest.Set{}
	if _, err := w.step(w.open()); err != nil {
		t.Fatal(err)
	}
	w.wantCodes("key_not_exact:t.at")
	w.values["table.whitelist"] = "u"
	w.open()
	w.wantCodes("")
}

func TestRecordsHaveTheValuesThatTheirFieldsLose(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t (at TIMESTAMP, day DATE, opens TIME)", `INSERT INTO t VALUES
		('2026-03-04 05:06:07.123456', '2026-03-04 10:00:00', '05:06:07.0001'), ('2026-03-04 05:06:07.123', '2026-03-04', '05:06:07')`)
	w := newWorker(t, url, "mode=bulk")
	b, err := w.step(w.open())
	if err != nil {
		t.Fatal(err)
	}
	got, _ := b.Records[0].Exact()
	want := map[string]string{"at": "2026-03-04T05:06:07.123456Z", "day": "2026-03-04T10:00:00Z", "opens": "05:06:07.0001"}
	if !maps.Equal(got, want) || b.Records[1].Headers != nil || w.note != "" {
		t.Errorf("got %v, then %v, and the note %q", got, b.Records[1].Headers, w.note)
	}
}
