// Package lossy raises a condition at the first value of a column that a source's records cannot hold exactly. The column's type alone
// says too little: most intervals have no months, and most decimals fit a double.
package lossy

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// The codes.
const (
	ValueChanged = "value_changed"
	KeyChanged   = "key_not_exact"
)

// Types returns the types of the codes. rebuild says how a table is sent again.
func Types(rebuild string) []plugin.ConditionType {
	key := KeyType(rebuild)
	return []plugin.ConditionType{
		{Code: ValueChanged, Severity: key.Severity, Doc: "A column has a value that its records cannot hold exactly.", Remedy: key.Remedy, Repair: key.Repair}, key,
	}
}

// KeyType is the only type of a source that sends the exact values of other columns in a header.
func KeyType(rebuild string) plugin.ConditionType {
	return plugin.ConditionType{
		Code: KeyChanged, Severity: plugin.DataDiffers, Doc: "A column of the key has a value that its field cannot hold, so two rows can get one key.",
		Remedy: "Change the setting that the condition names. " + rebuild, Repair: plugin.Configure,
	}
}

// Loss is a way in which values change.
type Loss[V any] struct {
	Affects func(V) bool
	What    string // such as "a time with microseconds, which is cut to milliseconds"
	Remedy  string // a sentence that names the setting that keeps such values
}

// Tracker knows the columns that have a condition. It is not safe for concurrent use.
type Tracker struct {
	set     conditions.Set
	rebuild string
	raised  map[string]map[string]*bool // by table and column
}

// NewTracker returns the tracker of a task. rebuild is the argument of [Types].
func NewTracker(set conditions.Set, rebuild string) *Tracker {
	return &Tracker{set: set, rebuild: rebuild, raised: map[string]map[string]*bool{}}
}

// Forget clears the conditions of the tables that are gone, or are about to be sent from their first row. A value that still changes
// raises its condition again. Clearing after the last row instead would forget what was found before a restart.
func (t *Tracker) Forget(gone func(table string) bool) {
	t.set.ClearFunc(func(c plugin.TaskCondition) bool {
		return (c.Code == ValueChanged || c.Code == KeyChanged) && gone(c.Table)
	})
	for table, columns := range t.raised {
		if gone(table) {
			for _, raised := range columns {
				*raised = false
			}
		}
	}
}

// ForgetTable is [Tracker.Forget] for one table.
func (t *Tracker) ForgetTable(name string) {
	t.Forget(func(table string) bool { return table == name })
}

// Column is a column that records have.
type Column struct {
	Table, Name string
	At          int // its index in a row
	InKey       bool
}

// Watch looks for a loss in a column.
type Watch[V any] struct {
	Column

	loss    Loss[V]
	tracker *Tracker
	raised  *bool // shared by all watches of the column
}

// Watches returns a watch for each loss of a column.
func Watches[V any](t *Tracker, c Column, losses []Loss[V]) (all []Watch[V]) {
	for _, loss := range losses {
		if t.raised[c.Table] == nil {
			t.raised[c.Table] = map[string]*bool{}
		}
		if t.raised[c.Table][c.Name] == nil {
			t.raised[c.Table][c.Name] = new(bool)
		}
		all = append(all, Watch[V]{c, loss, t, t.raised[c.Table][c.Name]})
	}
	return all
}

// Check raises the condition if a value changes. The text omits the value, which may be private.
func (w *Watch[V]) Check(value V) {
	if *w.raised || !w.loss.Affects(value) {
		return
	}
	*w.raised = true
	c := plugin.TaskCondition{
		Code: ValueChanged, Table: w.Table, Column: w.Name, Text: fmt.Sprintf("Column %s of %s has %s.", w.Name, w.Table, w.loss.What),
		Remedy: w.loss.Remedy + " " + w.tracker.rebuild,
	}
	if w.InKey {
		c.Code, c.Text = KeyChanged, c.Text+" It is in the key, so two rows can get one key, and a copy can lose one of them."
	}
	w.tracker.set.Raise(c)
}

// The descriptions that several sources share.
const (
	Microseconds = "a time with microseconds, which is cut to milliseconds"
	Rounded      = "a number with more digits than a double holds, which is rounded"
)

// ExceedsDouble reports whether a decimal in plain notation reads differently once it is a float64.
func ExceedsDouble(text string) bool {
	const exactDigits, maxDigits, exactLength = 15, 17, 300 // a longer number may be out of range
	if len(text) <= exactDigits {
		return false
	}
	var own, printed [2 * maxDigits]byte
	digits := significantDigits(own[:0], text)
	if len(digits) <= exactDigits && len(text) < exactLength {
		return false
	}
	f, err := strconv.ParseFloat(text, 64)
	shortest, _, _ := bytes.Cut(strconv.AppendFloat(printed[:0], f, 'e', -1, 64), []byte("e"))
	return err != nil || !bytes.Equal(digits, significantDigits(shortest[:0], shortest))
}

// significantDigits appends the digits of a number without its leading and trailing zeros.
func significantDigits[T string | []byte](to []byte, text T) []byte {
	for i := range len(text) {
		if c := text[i]; c > '0' && c <= '9' || c == '0' && len(to) > 0 {
			to = append(to, c)
		}
	}
	return bytes.TrimRight(to, "0")
}
