package dlqheaders

// Window counts failures by fingerprint over the most recent records. If most records fail for the same reason, the
// cause is probably not the data, and the caller should stop instead of dead-lettering the whole topic.
type Window struct {
	ring  [windowSize]string // fingerprints; "" for a success
	at    int
	count map[string]int
	seen  int
}

const (
	windowSize  = 1000
	minFailures = 100 // fewer failures of one kind are not significant
)

// RecordSuccesses records n successfully processed records.
func (w *Window) RecordSuccesses(n int) {
	for range min(n, windowSize) {
		w.put("")
	}
}

// RecordFailure records a failure and returns the percentage of recent records that have its fingerprint, or 0 if
// there are too few such failures to be significant.
func (w *Window) RecordFailure(fingerprint string) int {
	w.put(fingerprint)
	if w.count[fingerprint] < minFailures {
		return 0
	}
	return w.Percent(fingerprint)
}

// Percent returns the percentage of recent records that failed with the given fingerprint.
func (w *Window) Percent(fingerprint string) int {
	return w.count[fingerprint] * 100 / max(min(w.seen, windowSize), 1)
}

func (w *Window) put(fingerprint string) {
	if w.count == nil {
		w.count = map[string]int{}
	}
	if old := w.ring[w.at]; old != "" {
		if w.count[old]--; w.count[old] == 0 {
			delete(w.count, old)
		}
	}
	w.ring[w.at] = fingerprint
	w.at = (w.at + 1) % windowSize
	w.seen++
	if fingerprint != "" {
		w.count[fingerprint]++
	}
}
