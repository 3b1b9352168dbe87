package task

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/repair/repairtest"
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

// killAtEachStep calls a test with a function that runs the task for some reads, kills it, and returns all records up to the end of the repair.
func killAtEachStep(t *testing.T, test func(t *testing.T, w *world, run func() []meant)) {
	t.Helper()
	for reads, ended := 0, false; !ended && !t.Failed(); reads++ {
		inWorld(t, "", func(t *testing.T, w *world) {
			defer func() {
				if t.Failed() {
					t.Logf("the task was killed after %d reads", reads)
				}
			}()
			test(t, w, func() []meant {
				before := len(w.all)
				for range reads {
					if err := w.read(); err != nil {
						t.Fatal(err)
					}
					w.commit()
				}
				ended = w.source.Idle()
				w.kill()
				w.settle()
				return w.all[before:]
			})
		})
	}
}

// fillWithText gives the table the keys k0, k1 and so on.
func (w *world) fillWithText(rows int64) {
	w.db.SetKey(plugin.String)
	w.settle()
	for id := range rows {
		w.db.Write(2*id, &tableRow{Parent: int32(id % 5)})
	}
	w.settle()
}

func summarize(records []meant) (text string) {
	for _, m := range records {
		if m.row != nil {
			text += fmt.Sprint(" +", m.id)
		} else if m.Value == nil {
			text += fmt.Sprint(" -", m.id)
		}
	}
	return strings.TrimSpace(text)
}

// A copy with a second unique key would refuse a row whose value one that is gone still has.
func TestTheDeletesOfARepairPrecedeItsRowsWhereverTheTaskIsKilled(t *testing.T) {
	killAtEachStep(t, func(t *testing.T, w *world, run func() []meant) {
		w.fillWithText(20)
		w.db.Gap(func(rows map[int64]tableRow) {
			delete(rows, 4)
			rows[5], rows[6], rows[38] = tableRow{}, tableRow{Name: "new"}, tableRow{Name: "new"}
		})
		if got := summarize(run()); got != "-4 +5 +6 +38" {
			t.Errorf("got %s", got)
		}
		w.wantCaselessCopy()
	})
}

func TestARowThatWasStreamedSinceTheGapFollowsTheDeletesAgain(t *testing.T) {
	for name, c := range map[string]struct {
		gap  func(db *repairtest.Database)
		want string
	}{
		"whole":   {func(db *repairtest.Database) { db.Gap(func(rows map[int64]tableRow) { delete(rows, 4) }) }, "+5 -4 +5"},
		"cascade": {func(db *repairtest.Database) { db.Cascade(2) }, "+5 -4 +5"},
	} {
		t.Run(name, func(t *testing.T) {
			killAtEachStep(t, func(t *testing.T, w *world, run func() []meant) {
				w.fillWithText(5)
				c.gap(w.db)
				w.db.Write(5, &tableRow{Parent: 9})
				if got := summarize(run()); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
				if w.wantCaselessCopy(); name == "cascade" && w.source.RowsRead > 1 {
					t.Errorf("it has read %d rows", w.source.RowsRead)
				}
			})
		})
	}
}

func TestATableThatIsSwappedBackLosesNoRow(t *testing.T) {
	killAtEachStep(t, func(_ *testing.T, w *world, run func() []meant) {
		w.fillWithText(5)
		old := w.db.Rows()
		w.db.Gap(func(rows map[int64]tableRow) { clear(rows) })
		w.db.Write(5, &tableRow{})
		w.db.Gap(func(rows map[int64]tableRow) { clear(rows); maps.Copy(rows, old) })
		run()
		w.wantCaselessCopy()
	})
}

func TestARepairReadsAgainOnlyTheChunksThatDiffer(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(700)
		w.db.Gap(func(rows map[int64]tableRow) {
			delete(rows, 699)
			rows[10], rows[500] = tableRow{Name: "new"}, tableRow{Name: "new"}
		})
		if got := summarize(w.settle()); got != "-699 +10 +500" || w.source.RowsRead != 699+2*7 {
			t.Errorf("got %s after %d rows, want the table and two chunks", got, w.source.RowsRead)
		}
	})
}

// The topic has the row's former parent, so the scope of the cascade does not find it.
func TestARowThatIsOwedAndThenDeletedByACascadeLeavesTheTopic(t *testing.T) {
	for reads, ended := 0, false; !ended && !t.Failed(); reads++ {
		inWorld(t, "", func(t *testing.T, w *world) {
			w.fill(20)
			w.db.Gap(func(rows map[int64]tableRow) { rows[3] = tableRow{Parent: 99} })
			for range reads {
				if err := w.read(); err != nil {
					t.Fatal(err)
				}
				w.commit()
			}
			ended = w.source.Idle()
			w.db.Cascade(99)
			w.settle()
			w.wantCopy()
		})
	}
}

func TestTheRowsOfAnAbandonedRepairAreNotSent(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.db.Write(1, &tableRow{Name: "same"})
		w.db.Write(2, &tableRow{Name: "old"})
		w.settle()
		w.source.Abandons = true
		w.db.Gap(func(rows map[int64]tableRow) { rows[2] = tableRow{Name: "new"} })
		if sent := w.settle(); len(sent) != 1 || sent[0].id != 2 {
			t.Errorf("got %+v, want only the row that differs", sent)
		}
	})
}
