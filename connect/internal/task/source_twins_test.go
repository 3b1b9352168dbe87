package task

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// wantCaselessCopy applies the topic to a target that ignores the case of its keys, in which the ids 2n and 2n+1 are one row.
func (w *world) wantCaselessCopy() {
	w.t.Helper()
	got, want := map[int64]tableRow{}, map[int64]tableRow{}
	for _, m := range w.all {
		if delete(got, m.id/2); m.row != nil {
			got[m.id/2] = *m.row
		}
	}
	for id, row := range w.db.Rows() {
		want[id/2] = row
	}
	if !maps.Equal(got, want) {
		w.t.Fatalf("the copy has\n%v, want\n%v", got, want)
	}
}

// disturbCase is disturb for a table that never has two spellings of a key at once.
func (w *world) disturbCase(random *rand.Rand, steps int) {
	for range steps {
		id, row := random.Int64N(24), tableRow{Name: fmt.Sprint(random.IntN(2)), Parent: random.Int32N(3)}
		switch n := random.IntN(100); {
		case n < 8:
			w.db.Write(id^1, nil)
			w.db.Write(id, &row)
		case n < 10:
			w.db.Write(id, nil)
		case n < 13:
			w.db.Gap(func(rows map[int64]tableRow) { delete(rows, id^1); rows[id] = row })
		case n < 15:
			w.db.Cascade(row.Parent)
		case n < 18:
			w.kill()
		case n < 45:
			w.commit()
		default:
			if err := w.read(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

func TestTheDeletesOfARepairUndoNoRowInACopyThatIgnoresCase(t *testing.T) {
	for seed := range testkit.Size[uint64](6, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, []string{"converter=JsonConverter", "converter=StringConverter"}[seed%2], func(_ *testing.T, w *world) {
				random := rand.New(rand.NewPCG(seed, 0))
				w.db.SetKey(plugin.String)
				for range 8 {
					w.disturbCase(random, 60)
					w.settle()
					w.wantCaselessCopy()
					w.wantCopy()
				}
			})
		})
	}
}

func TestOnlyTheRowOfAnotherSpellingIsSentAgainWhereverTheTaskIsKilled(t *testing.T) {
	for reads, ended := 0, false; !ended; reads++ {
		inWorld(t, "", func(t *testing.T, w *world) {
			w.db.SetKey(plugin.String)
			for id := range int64(10) {
				w.db.Write(2*id, &tableRow{})
			}
			before := len(w.settle())
			w.db.Gap(func(rows map[int64]tableRow) {
				delete(rows, 2)
				delete(rows, 4)
				rows[5], rows[6] = tableRow{}, tableRow{Name: "new"}
			})
			for range reads {
				if err := w.read(); err != nil {
					t.Fatal(err)
				}
				w.commit()
			}
			ended = w.source.Idle()
			w.kill()
			w.settle()
			w.wantCaselessCopy()
			w.db.Gap(func(map[int64]tableRow) {})
			if w.settle(); len(w.all)-before != 7 {
				t.Fatalf("killed after %d reads: got %d records, want two rows, two deletes with tombstones, and one row again", reads, len(w.all)-before)
			}
		})
		ended = ended || t.Failed()
	}
}
