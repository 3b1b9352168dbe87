package host

// InexactMark is the mark with the time up to which a task's results may differ from those of a replay: a record was not processed at its
// place in the order, or was skipped or repeated, or another version of the program has run. It rises with each such event, so two
// commits with the same value have none between them. A trial reads it.
const InexactMark = "weir.inexact"

// NoteInexact raises a task's [InexactMark] to a time.
func NoteInexact(t Task, until int64) {
	last, _ := t.Remembered(InexactMark)
	t.Remember(InexactMark, max(last+1, until))
}
