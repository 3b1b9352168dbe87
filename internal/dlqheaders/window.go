package dlqheaders

// Window counts the kinds of failures among the last records. Where most records fail for one reason, the
// reason is not in them, and a topic should not be emptied into the dead letters.
type Window struct {
	ring  [windowSize]string // the fingerprints, "" for a record that went well
	at    int
	count map[string]int
	seen  int
}

const (
	windowSize = 1000
	windowFew  = 100 // failures that say nothing yet
)

// Pass notes n records that went well.
func (w *Window) Pass(n int) {
	for range min(n, windowSize) {
		w.put("")
	}
}

// Fail notes a failure by its fingerprint, and returns the share of its kind in percent; 0 while there
// are few.
func (w *Window) Fail(fingerprint string) int {
	w.put(fingerprint)
	if w.count[fingerprint] < windowFew {
		return 0
	}
	return w.Share(fingerprint)
}

// Share returns the share of a kind of failure in percent.
func (w *Window) Share(fingerprint string) int {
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
