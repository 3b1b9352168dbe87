package subjects

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// change registers a schema as the writer does, and returns its id.
func (w *world) change(subject, text string, h History, now time.Time, random float64) int {
	w.t.Helper()
	w.apply(w.Mark(h, now, random)...)
	_, records, _ := w.Register(subject, Request{Text: text})
	w.apply(w.GapBefore(records, h, now, random)...)
	v, records, err := w.Register(subject, Request{Text: text})
	if err != nil {
		w.t.Fatal(err)
	}
	w.apply(records...)
	return v.ID
}

// A log is cut back to any earlier point of any earlier history, in each of the ways that an instance can see.
func TestRecoveriesReuseNoID(t *testing.T) {
	t.Parallel()
	type point struct {
		log     []Record
		history History
	}
	for seed := range uint64(50) {
		random, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(0, 0)
		w, history := &world{State: empty(), t: t}, History{Log: "c/first"}
		points, assigned := []point{{nil, history}}, map[idKey]bool{}
		last := map[string]int{"": 0, ":.a:": 0}
		for step := range 200 {
			now = now.Add(time.Duration(random.IntN(30)) * time.Hour)
			switch random.IntN(8) {
			case 0:
				p, earlier := points[random.IntN(len(points))], w.State
				w, history = &world{State: empty(), t: t}, p.history
				w.apply(p.log...)
				switch clear(last); random.IntN(3) {
				case 0:
					history = History{Log: fmt.Sprint("c/", step), Successor: true}
				case 1: // while no instance runs
					history.Epoch++
				default:
					w.KeepIDs(earlier)
					w.SuspectLoss()
				}
			case 1: // an election
				history.Epoch++
				clear(last)
			}
			if random.IntN(2) == 0 { // it idles
				w.apply(w.Mark(history, now, random.Float64())...)
			}
			context := []string{"", ":.a:"}[random.IntN(2)]
			id := w.change(fmt.Sprint(context, "s", step), fmt.Sprint("w", step), history, now, random.Float64())
			key := idKey{context, id}
			if before, known := last[context]; assigned[key] || known && id != before+1 || w.NeedsMark(history, now) {
				t.Fatalf("seed %d, step %d: got the id %d after %d; assigned before: %t", seed, step, id, before, assigned[key])
			}
			assigned[key], last[context] = true, id
			points = append(points, point{slices.Clip(w.log), history})
		}
	}
}

func TestIDsOutlastFiftyYearsOfDailyRestarts(t *testing.T) {
	w, command := newWorld(t), []Record{{assignsID: true}}
	w.add("s", "a")
	for day := range int32(50 * 365) {
		before := w.MaxID("")
		for _, r := range w.GapBefore(command, History{Log: "c/t", Epoch: day + 1}, time.Unix(0, 0), 0.5) {
			if err := w.Apply(r); err != nil {
				t.Fatal(err)
			}
		}
		if skipped := w.MaxID("") - before; skipped < minSpan/2 || w.MaxID("") == math.MaxInt32 {
			t.Fatalf("day %d: skipped %d ids after %d", day, skipped, before)
		}
	}
}

func TestOnlyANewIDFollowsAGap(t *testing.T) {
	now := time.Unix(0, 0)
	for _, h := range []History{{Log: "c/t", Epoch: 2}, {Log: "c/t", MaybeSuccessor: true}} {
		w := &world{State: empty(), t: t}
		w.add("s", "a")
		if id := w.change("twin", "a", h, now, 0.5); id != 1 || w.MaxID("") != 1 || w.NeedsMark(h, now) {
			t.Errorf("%+v: a known schema got the id %d, and the highest is %d", h, id, w.MaxID(""))
		}
		h.MaybeSuccessor = false // the next instance finds records
		if id := w.change("t", "b", h, now, 0); id < 1<<16 {
			t.Errorf("%+v: a new schema got the id %d", h, id)
		}
	}
}

func TestIDsOutlastManyRecoveriesAndThenEnd(t *testing.T) {
	w := newWorld(t)
	recoveries := 0
	for ; w.MaxID("") < math.MaxInt32; recoveries++ {
		w.SuspectLoss()
		w.apply(w.Mark(History{Log: "c/t"}, time.Unix(0, 0), 0.5)...)
	}
	if recoveries < 150 || w.NeedsMark(History{Log: "c/t"}, time.Unix(0, 0)) {
		t.Errorf("the ids have ended after %d recoveries, or the last gap is not settled", recoveries)
	}
	w.add("s", "a").fails(CodeNotPermitted)
	w.get(w.ByID(7, "")).fails(CodeSchemaNotFound, "may have lost it")
}

func TestALogWithoutAMarkContinuesAndIsMarkedDaily(t *testing.T) {
	w, h, now := newWorld(t), History{Log: "c/t"}, time.Unix(0, 0)
	if w.NeedsMark(h, now) || w.NeedsMark(History{Log: "c/t", Epoch: 1}, now) {
		t.Error("an empty log needs a mark")
	}
	w.add("s", "a")
	for _, due := range []bool{true, false, true} {
		if now = now.Add(13 * time.Hour); w.NeedsMark(h, now) != due {
			t.Errorf("at %v, a mark is due: %t", now, !due)
		}
		w.apply(w.Mark(h, now, 0.5)...)
	}
	w.add("t", "b").is("t/1=2")
	if w.Apply(Record{Key: encodeKey(keyNoop, markSubject, 0), Value: []byte("[")}) == nil {
		t.Error("a damaged mark was read")
	}
}
