package history

import (
	"strings"
	"testing"
)

// validHistory returns a history without anomalies: two producers, one of them transactional, and a reader.
func validHistory() (*History, map[Position]Value) {
	h, log := new(History), map[Position]Value{}
	put := func(partition int32, offset int64, v Value) Position {
		at := Position{partition, offset}
		log[at] = v
		return at
	}
	for i := range 10 {
		v := Value{1, i}
		at := put(0, int64(i), v)
		h.Wrote(Write{Value: v, Position: at, Outcome: Acked})
		h.Read(7, at, v)
	}
	a, b := Value{2, 0}, Value{2, 1}
	h.Wrote(
		Write{Value: a, Position: put(1, 0, a), Txn: 1, Outcome: Acked}, Write{Value: b, Position: put(0, 10, b), Txn: 1, Outcome: Acked},
		Write{Value: Value{2, 2}, Position: Position{1, 2}, Txn: 2, Outcome: Aborted}, Write{Value: Value{2, 3}, Position: Position{0, -1}, Txn: 3},
	)
	return h, log
}

func TestValidHistoryHasNoAnomalies(t *testing.T) {
	if h, log := validHistory(); len(h.Check(log)) != 0 {
		t.Error(h.Check(log))
	}
}

// TestInjectedAnomaliesAreDetected checks that the checker detects each anomaly and reports it under the right name.
func TestInjectedAnomaliesAreDetected(t *testing.T) {
	for want, inject := range map[string]func(h *History, log map[Position]Value){
		"lost-write": func(_ *History, log map[Position]Value) { delete(log, Position{0, 9}) },
		"duplicate":  func(_ *History, log map[Position]Value) { log[Position{0, 20}] = Value{1, 9} },
		"inconsistent-offset": func(_ *History, log map[Position]Value) {
			delete(log, Position{1, 0})
			log[Position{1, 5}] = Value{2, 0}
		},
		"aborted-read": func(_ *History, log map[Position]Value) { log[Position{1, 2}] = Value{2, 2} },
		"torn":         func(h *History, _ map[Position]Value) { h.Wrote(Write{Value: Value{2, 9}, Txn: 1}) },
		"phantom":      func(_ *History, log map[Position]Value) { log[Position{1, 9}] = Value{3, 0} },
		"order": func(_ *History, log map[Position]Value) {
			log[Position{0, 3}], log[Position{0, 4}] = log[Position{0, 4}], log[Position{0, 3}]
		},
		"read-then-lost": func(h *History, _ map[Position]Value) { h.Read(8, Position{0, 0}, Value{1, 1}) },
		"went-back":      func(h *History, _ map[Position]Value) { h.Read(7, Position{0, 2}, Value{1, 2}) },
		"skipped": func(h *History, _ map[Position]Value) {
			h.Read(8, Position{0, 1}, Value{1, 1})
			h.Read(8, Position{0, 3}, Value{1, 3})
		},
		"offset-regress": func(h *History, _ map[Position]Value) {
			h.Committed(Position{0, 4})
			h.Committed(Position{1, 1})
			h.Committed(Position{0, 3})
		},
	} {
		t.Run(want, func(t *testing.T) {
			h, log := validHistory()
			inject(h, log)
			if got := strings.Join(h.Check(log), "\n"); !strings.Contains(got, want+": ") {
				t.Errorf("found %q", got)
			}
		})
	}
}

func TestACopyHasEachRecordOnceAndInOrder(t *testing.T) {
	_, log := validHistory()
	for want, inject := range map[string]func(to map[Position]Value){
		"":                 func(map[Position]Value) {},
		"processed-twice:": func(to map[Position]Value) { to[Position{0, 70}] = Value{1, 3} },
		"skipped-input:":   func(to map[Position]Value) { delete(to, Position{0, 3 * 4}) },
		"phantom:":         func(to map[Position]Value) { to[Position{1, 70}] = Value{1, 3} },
		"order:": func(to map[Position]Value) {
			to[Position{0, 36}], to[Position{0, 40}] = to[Position{0, 40}], to[Position{0, 36}]
		},
	} {
		to := map[Position]Value{}
		for at, v := range log {
			to[Position{at.Partition, at.Offset * 4}] = v
		}
		inject(to)
		if got := strings.Join(CheckCopy(log, to), "\n"); !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("%q: found %q", want, got)
		}
	}
	if got := CheckCopy(log, nil); len(got) != 2 {
		t.Errorf("without a copy: %q", got)
	}
}
