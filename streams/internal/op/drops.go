package op

import (
	"slices"

	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// Reason is why a record is dropped or finds no match in a join.
type Reason int

// The reasons for drops.
const (
	NullKey Reason = iota
	NullValue
	NullForeignKey
	Late
	Outdated
	BeforeStart
	InvalidTime
	NoWindow
	Duplicate
	NoBranch
	Replaced
	NotRecomputed
)

// The reasons for misses, whose records are processed.
const (
	NoRow Reason = iota + NotRecomputed + 1
	NoMatch
	NewerRow
	Overtaken
	NoTime
	NoRowYet
	NoMatchYet
)

// explain returns the metric label of a reason, and advice for the user.
func (r Reason) explain() (label, advice string) {
	text := [...][2]string{
		NullKey:        {"null_key", "the operator needs a key: produce the records with one, or set it with SelectKey or GroupBy"},
		NullValue:      {"null_value", "the operator ignores null values: read the topic as a table if they mean deletions"},
		NullForeignKey: {"null_foreign_key", "the row has no foreign key: use a left join to keep such rows"},
		Late:           {"late", "its partition or the watermark is too far ahead of the record: raise the grace period or the retention, or check the timestamps"},
		Outdated:       {"late", "the versioned table has a newer version of the row, and the operator uses only the latest"},
		BeforeStart:    {"before_start", "the record is older than the start of the window: start it earlier, or check the timestamps"},
		InvalidTime:    {"invalid_timestamp", "check the producer and TimestampFrom, or choose another OnInvalidTime"},
		NoWindow:       {"no_window", "the time of the row is before 1970, or is the zero time: filter such rows out if that is intended"},
		Duplicate:      {"duplicate", "a record with the same id has passed within the time of Deduplicate"},
		NoBranch:       {"no_branch", "no branch matches the record: add a default branch to keep it"},
		Replaced:       {"replaced", "a later record may have replaced the row while this one was waiting for its return; it is a dead letter again unless that is certain"},
		NotRecomputed:  {"not_recomputed", "the last reset leaves the results of this time as they are, which is not a fault"},
		NoRow: {"no_row", "the table had no row for the key at the time of the record: check that both sides encode and partition " +
			"keys the same way, and that rows have older timestamps than the records that need them"},
		NoMatch: {"no_partner", "the other stream had no record with the key in the window: check keys, timestamps and the window"},
		NewerRow: {"newer_row", "the record came after a later change of its row, and was joined with that: make the table Versioned, or " +
			"load a stream's history together with its table's"},
		Overtaken:  {host.Overtaken, host.OvertakenAdvice},
		NoTime:     {host.NoTime, host.NoTimeAdvice},
		NoRowYet:   {"no_row_yet", "the other table has no row for the key so far; the join is updated when it gets one"},
		NoMatchYet: {"no_partner_yet", "the other stream has no record with the key in the window so far; one may still arrive"},
	}[r]
	return text[0], text[1]
}

// Drop counts a record that an operator drops.
func (e *Env) Drop(operator string, r Reason) {
	if r == Late {
		e.DropLate(operator, NoEnd)
		return
	}
	label, advice := r.explain()
	e.DropAt(operator, label, advice)
}

// DropLate counts a record for a window that has closed at a time, which is NoEnd if the operator does not know it. If only the watermark
// has reached that, and not the record's own partition, a replay may accept the record.
func (e *Env) DropLate(operator string, closedAt int64) {
	if own := watermark.OwnTime(e.OrderTime()); own < closedAt && slices.ContainsFunc(e.clocks, func(c *Clock) bool { return c.Now() > own }) {
		host.NoteInexact(e.Task, e.StreamTime())
	}
	if t := e.Trail(); t.Returned() && e.observed != nil {
		t.NoteLate(operator, e.observed.ForRecord())
	} else {
		t.NoteLate(operator, 0)
	}
	e.lateDrops++
	label, advice := Late.explain()
	e.DropAt(operator, label, advice)
}

// DropsNull reports whether a record has a null key or value, and then counts it as dropped.
func (e *Env) DropsNull(operator string, r *Record) bool {
	if r.NullKey {
		e.Drop(operator, NullKey)
	} else if r.NullValue {
		e.Drop(operator, NullValue)
	}
	return r.NullKey || r.NullValue
}

// Miss counts a record for which a join finds no match.
func (e *Env) Miss(operator string, r Reason) {
	label, advice := r.explain()
	e.MissAt(operator, label, advice, r == NoRowYet || r == NoMatchYet)
}

// Advice returns the advice for a metric label, and reports whether an operator of the DSL uses that label.
func Advice(label string) (advice string, known bool) {
	for r := NullKey; r <= NoMatchYet; r++ {
		if own, advice := r.explain(); own == label {
			return advice, true
		}
	}
	return "", false
}
