package global

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/statestore"
)

// oneRow is a database that has the same row for each key, or none.
type oneRow struct {
	statestore.DB

	value   string
	version uint64
	reads   int
}

func (d *oneRow) Version() uint64 { return d.version }

func (d *oneRow) Get(dst, _ []byte) ([]byte, bool, error) {
	d.reads++
	return append(append(dst, make([]byte, 8)...), d.value...), d.value != "", nil
}

func TestGlobalRowIsReadOnceForEachVersion(t *testing.T) {
	db := &oneRow{}
	rows := &reader{db: db, versions: db}
	for _, want := range []oneRow{
		{value: "a", version: 1, reads: 1},
		{value: "", version: 3, reads: 1},
		{value: "b", reads: 2},
		{value: "c", reads: 2},
		{value: strings.Repeat("d", maxRecentBytes), version: 5, reads: 2},
	} {
		*db = oneRow{value: want.value, version: want.version}
		for range 2 {
			if got, _, ok, err := rows.Get(nil, []byte("k")); string(got) != want.value || ok != (want.value != "") || err != nil {
				t.Errorf("got %q, %t, %v; want %q", got, ok, err, want.value)
			}
		}
		if db.reads != want.reads {
			t.Errorf("%d reads of %.9q, want %d", db.reads, want.value, want.reads)
		}
	}
}
