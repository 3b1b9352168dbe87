//go:build examples

package display

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func record[K any](t *testing.T, keys serde.Serde[K], key K, l *Line) *kgo.Record {
	r, err := &kgo.Record{}, error(nil)
	r.Key, err = keys.Append(nil, "", key)
	if must(t, err); l != nil {
		r.Value, err = json.Marshal(l)
	}
	must(t, err)
	return r
}

func TestTableShowsDaysOnlyWithAZone(t *testing.T) {
	const windows = "NEWEST WINDOWS (UTC) VIEWS VISITORS TOP PAGES OF THE NEWEST VIEWS VISITORS"
	words := func(t *Tally) string { return strings.Join(strings.Fields(t.Table()), " ") }
	if got := words(NewTally(time.Minute, nil, nil)); got != windows {
		t.Errorf("got %s", got)
	}
	counts := NewTally(time.Minute, nil, time.UTC)
	for i, l := range []Line{
		{Day: "2015-05-18", Rank: 3, Page: "/deleted", PV: 1, UV: 1},
		{Day: "2015-05-18", Rank: 2, Page: "/a", PV: 2, UV: 1},
		{Day: "2015-05-18", Rank: 1, Page: "/b", PV: 3, UV: 2},
		{Day: "2015-05-18", Page: "/b", PV: 3, UV: 2},
		{Day: "2015-05-18", Page: "*", PV: 5, UV: 3},
		{Day: "2015-05-17", Rank: 1, Page: "/c", PV: 9, UV: 4},
		{Day: "2015-05-17", Page: "*", PV: 9, UV: 4},
	} {
		must(t, counts.Apply(record(t, serde.String(), fmt.Sprint(i), &l)))
	}
	must(t, counts.Apply(record(t, serde.String(), "0", nil)))
	const days = " NEWEST DAYS (UTC) VIEWS VISITORS 2015-05-17 9 4 2015-05-18 5 3" +
		" TOP PAGES OF THE NEWEST DAY VIEWS VISITORS /b 3 2 /a 2 1"
	if got := words(counts); got != windows+days {
		t.Errorf("got %s", got)
	}
}

// TestReportHasTheLastLineOfEachRow has several times as many bytes as a report keeps in memory.
func TestReportHasTheLastLineOfEachRow(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "report")
	r, err := NewReport(dir, time.Minute)
	must(t, err)
	const rows = 600
	page := func(i int) string { return fmt.Sprintf("/<%d>%s", i%3, strings.Repeat("a", 4000)) }
	ranks := serde.WithRank(serde.String())
	for _, rank := range []int32{10, 2, 3} {
		must(t, r.AddRank(record(t, ranks, streams.Ranked[string]{Key: "d", Rank: rank}, &Line{Day: "d", Rank: rank})))
	}
	for pv := range int64(2) {
		for _, i := range rand.New(rand.NewPCG(1, uint64(pv))).Perm(rows) {
			w := streams.Windowed[string]{Key: page(i), Start: int64(i/3) * 60_000}
			must(t, r.AddWindow(record(t, WindowKeys(time.Minute), w, new(WindowLine(w, Counts{pv, 1})))))
		}
	}
	must(t, r.AddRank(record(t, ranks, streams.Ranked[string]{Key: "d", Rank: 3}, nil)))
	must(t, r.AddDay(record(t, serde.String(), "k", &Line{Day: "d", Page: "/"})))
	var got, want strings.Builder
	must(t, r.Write(&got))
	for i := range rows {
		fmt.Fprintf(&want, `{"window":"1970-01-01T%02d:%02d:00Z","page":"%s","pv":1,"uv":1}`+"\n", i/180, i/3%60, page(i))
	}
	for _, fields := range []string{`"page":"/"`, `"rank":2,"page":""`, `"rank":10,"page":""`} {
		fmt.Fprintf(&want, `{"day":"d",%s,"pv":0,"uv":0}`+"\n", fields)
	}
	if got.String() != want.String() {
		t.Errorf("got %d bytes, want %d; they end in %s", got.Len(), want.Len(), got.String()[max(0, got.Len()-200):])
	}
	broken := &kgo.Record{Topic: "t", Value: []byte("{")}
	for _, add := range []func(*kgo.Record) error{r.AddWindow, r.AddDay, r.AddRank, NewTally(time.Minute, nil, nil).Apply} {
		if err := add(broken); err == nil || !strings.Contains(err.Error(), "decode a record of t") {
			t.Errorf("a broken record: %v", err)
		}
	}
	must(t, r.Close())
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory is left")
	}
}
