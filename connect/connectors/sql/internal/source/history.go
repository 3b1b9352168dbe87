package source

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// A migration changes the rows that were already sent without changing their time or number, and may run while the task is stopped. To
// notice it, a scan stores its columns. They have a source partition of their own, which is written only when they change, so that the
// table's offset stays as short as users and other connectors write it.
const historyField = "columns" // a list of sentColumn, as JSON

func historyPartition(table string) map[string]any {
	return map[string]any{sourcestate.Key: "columns of " + table}
}

// The reasons why a copy cannot get a column's values in the rows that were already sent.
const (
	causeValues  = "values"
	causeReadded = "added again"
)

// sentColumn is a column that a scan has or had. All fields but the first three are for columns that were added after rows were sent.
type sentColumn struct {
	Name    string `json:"name"`
	Number  int    `json:"number,omitempty"`
	Dropped bool   `json:"dropped,omitempty"` // a copy still has its values

	Old   *boundary `json:"old_rows,omitempty"` // nil once none is left
	Fill  string    `json:"fill,omitempty"`     // their value, from encodeValue; "" if unknown
	Type  string    `json:"type,omitempty"`     // of Fill
	Cause string    `json:"differs,omitempty"`
	// Blank is the number of sampled old rows that still had Fill, or else null, when the table was sent again for this column.
	// Others is the number of the rest. Rewound marks each column that had old rows then.
	Blank   int  `json:"blank,omitempty"`
	Others  int  `json:"others,omitempty"`
	Rewound bool `json:"rewound,omitempty"`

	moved bool // it follows a column that it used to precede
}

// boundary is the position up to which rows were sent without a column.
type boundary struct {
	Number string `json:"incrementing,omitempty"`
	Micros *int64 `json:"micros,omitempty"`
	Text   string `json:"text,omitempty"`
}

// history is the stored columns of a scan.
type history struct {
	columns  []sentColumn   // nil if unknown, as for the offsets of earlier releases
	settings map[string]any // see scan.startSettings; they are fields beside the columns
	stored   string
	rewound  bool      // the scan has gone back to the first row by itself
	changed  bool      // columns may differ from stored
	checked  time.Time // the scan's describedAt
}

// parseHistory returns nil if the offset has no columns.
func parseHistory(offset map[string]any) (columns []sentColumn) {
	if text, _ := offset[historyField].(string); json.Unmarshal([]byte(text), &columns) != nil {
		return nil
	}
	return columns
}

// unsaved returns the position that the worker has to store, if any.
func (h *history) unsaved(table string) []plugin.Position {
	if !h.changed {
		return nil
	}
	h.changed = false
	text, _ := json.Marshal(h.columns) // it has only text and integers
	if string(text) == h.stored {
		return nil
	}
	h.stored = string(text)
	offset := map[string]any{historyField: h.stored}
	maps.Copy(offset, h.settings)
	return []plugin.Position{{Partition: historyPartition(table), Offset: offset}}
}

// recheckGaps has the next poll look at the old rows if a copy lacks their values, since they may just have been sent again.
func (h *history) recheckGaps() {
	if slices.ContainsFunc(h.columns, func(c sentColumn) bool { return c.Cause != "" }) {
		h.checked = time.Time{}
	}
}

// fill returns what the old rows have in a column, as the driver returned it.
func (h *history) fill(name string) (value any, known bool) {
	if i := indexOf(h.columns, name); i >= 0 && h.columns[i].Fill != "" {
		return decodeValue(h.columns[i].Fill), true
	}
	return nil, false
}

func indexOf(columns []sentColumn, name string) int {
	return slices.IndexFunc(columns, func(c sentColumn) bool { return c.Name == name })
}

// reconcile returns the history for a table's present columns, which come first and in their order. Rows were sent up to sent.
func reconcile(before []sentColumn, now []database.Column, sent *boundary) (after []sentColumn) {
	inPlace := keptOrder(before, now)
	for _, c := range now {
		i, next := indexOf(before, c.Name), sentColumn{Name: c.Name}
		switch {
		case before == nil:
		case i < 0:
			next.Old = sent
		case before[i].Dropped || renumbered(before[i], c, now):
			next.Old, next.Cause = sent, causeReadded
		default:
			next = before[i]
			next.moved = !slices.Contains(inPlace, i) && c.Number == 0 && c.Key == 0
		}
		next.Number = c.Number
		after = append(after, next)
	}
	for _, c := range before {
		if indexOf(after, c.Name) < 0 {
			after = append(after, sentColumn{Name: c.Name, Dropped: true})
		}
	}
	return after
}

// keptOrder returns the indexes in before of the most columns that are still in their order. Of equal choices it leaves out the later
// columns, since a column that is added again is usually last.
func keptOrder(before []sentColumn, now []database.Column) (longest []int) {
	var chains [][]int // the longest that ends with each column
	for _, c := range now {
		i := indexOf(before, c.Name)
		if i < 0 || before[i].Dropped {
			continue
		}
		var best []int
		for _, chain := range chains {
			if chain[len(chain)-1] < i && len(chain) > len(best) {
				best = chain
			}
		}
		best = append(slices.Clip(best), i)
		if chains = append(chains, best); len(best) > len(longest) {
			longest = best
		}
	}
	return longest
}

// renumbered reports whether PostgreSQL has dropped a column and added it again. It never reuses a number within a table, whereas a
// restored table or a re-created view has no holes in its numbers.
func renumbered(before sentColumn, c database.Column, now []database.Column) bool {
	return before.Number > 0 && c.Number > before.Number &&
		!slices.ContainsFunc(now, func(o database.Column) bool { return o.Number == before.Number })
}

// sampled describes a column in a sample of rows.
type sampled struct {
	values        []string // up to two distinct ones
	blank, others int      // the rows that have the column's fill, or else null, and the rest
}

// observe updates an added column from a sample of its old rows. usable means that a schema can state the first value.
//
// A backfill may still run when the table is sent again. So it is sent once more whenever half of the blank rows have been filled. That
// includes the end of the backfill, and bounds what ordinary updates of those rows can cause.
func (c *sentColumn) observe(s sampled, columnType string, usable bool) {
	switch {
	case len(s.values) == 0: // they were all sent again, or deleted
		*c = sentColumn{Name: c.Name, Number: c.Number}
	case c.Cause != "":
	case c.Blank > 0:
		if s.blank <= c.Blank/2 && s.others > c.Others {
			c.Cause = causeValues
		}
	case len(s.values) > 1, !usable, c.Fill != "" && c.Type == columnType && c.Fill != s.values[0]:
		c.Cause = causeValues
	default:
		c.Fill, c.Type = s.values[0], columnType
	}
}

// blankValue returns the value of an old row that no backfill has reached.
func (c *sentColumn) blankValue() string { return cmp.Or(c.Fill, nullValue) }

// isUnsent reports whether the last records of the old rows lack a value other than null.
func (c *sentColumn) isUnsent() bool {
	return c.Cause != "" || c.Old != nil && c.Blank == 0 && c.blankValue() != nullValue
}

const nullValue = "null"

// encodeValue returns a driver's value as text that keeps its Go type. A fill is not stored in the form of its schema, because that
// changes with the column's type and the connector's settings.
func encodeValue(value any) string {
	switch v := value.(type) {
	case nil:
		return nullValue
	case []byte:
		return "bytes " + strconv.Quote(string(v))
	case string:
		return "string " + strconv.Quote(v)
	case time.Time:
		return fmt.Sprint("time ", v.UnixMicro())
	}
	return fmt.Sprintf("%T %[1]v", value)
}

// decodeValue reverses encodeValue. It returns nil for other text.
func decodeValue(encoded string) (value any) {
	var err error
	switch kind, text, _ := strings.Cut(encoded, " "); kind {
	case "string":
		value, err = strconv.Unquote(text)
	case "bytes":
		text, err = strconv.Unquote(text)
		value = []byte(text)
	case "time":
		var micros int64
		micros, err = strconv.ParseInt(text, 10, 64)
		value = time.UnixMicro(micros).UTC()
	case "int64":
		value, err = strconv.ParseInt(text, 10, 64)
	case "uint64":
		value, err = strconv.ParseUint(text, 10, 64)
	case "float32":
		var f float64
		f, err = strconv.ParseFloat(text, 32)
		value = float32(f)
	case "float64":
		value, err = strconv.ParseFloat(text, 64)
	case "bool":
		value, err = strconv.ParseBool(text)
	}
	if err != nil {
		return nil
	}
	return value
}
