package trial

import (
	"slices"
	"time"
)

// Report is the result of a trial. It can be encoded as JSON, and String formats it for people.
type Report struct {
	App string `json:"app"`
	// From is the time of the state that the trial has started from, or zero. To is the time at which it has ended.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// Outputs are the topics that either version writes, by name.
	Outputs []Output `json:"outputs"`
	// Caveats say which rows could not be compared and why, and what the app has warned of.
	Caveats []string `json:"caveats,omitempty"`
	// Histories are those of [Options.Explain].
	Histories []History `json:"histories,omitempty"`
	// Kept is [Options.Keep]. Production's outputs are there too, with "production." before their names.
	Kept string `json:"kept,omitempty"`

	later *Options // of a trial that may tell what this one cannot
}

// Differs reports whether any output has a row that is changed, added or missing.
func (r *Report) Differs() bool { return slices.ContainsFunc(r.Outputs, Output.differs) }

func (o Output) differs() bool { return o.Changed+o.Added+o.Missing > 0 }

// Output returns the result for a topic, or the zero value.
func (r *Report) Output(topic string) Output {
	if i := slices.IndexFunc(r.Outputs, func(o Output) bool { return o.Topic == topic }); i >= 0 {
		return r.Outputs[i]
	}
	return Output{}
}

// Output compares the keys, values, timestamps and partitions of the records that the two versions have written to a topic.
type Output struct {
	Topic string `json:"topic"`
	// ByKey is set if a row is the last record of a key. Otherwise each record is one, in any order.
	ByKey   bool  `json:"by_key"`
	Equal   int64 `json:"equal"`
	Changed int64 `json:"changed"`
	Added   int64 `json:"added"`   // only the trial has them
	Missing int64 `json:"missing"` // only production has them
	// Pending rows are those that production had not finished, such as the results of the records in its repartition topics.
	Pending int64 `json:"pending"`
	// Unchecked are those of the pending rows that could not be compared with any record of production.
	Unchecked int64 `json:"unchecked"`
	// Unknown rows are not production's, but need not be without a change either. Examples says how they differ.
	Unknown int64 `json:"unknown"`
	// Since is the timestamp from which rows were compared, or zero for all.
	Since time.Time `json:"since,omitzero"`
	// CannotTell is empty if the output differs or is equal. Otherwise it has the reason.
	CannotTell string    `json:"cannot_tell,omitempty"`
	Examples   []Example `json:"examples,omitempty"`

	checked  int64 // the equal rows that have been written since the start, and the pending ones that are not unchecked
	rarest   int64 // the unknown rows of the kind that has the fewest, but some
	hasLimit bool
	note     string
}

// Example is a row that is not equal. Keys and values are text, as weir consume shows them; a row that a version lacks is empty.
type Example struct {
	Kind       string `json:"kind"` // changed, added, missing or pending
	Key        string `json:"key"`
	Production string `json:"production,omitempty"`
	// Projected is set if production was still working on the row. One of the values is then what the new version makes of production's state.
	Projected bool    `json:"projected,omitempty"`
	Trial     string  `json:"trial,omitempty"`
	Fields    []Field `json:"fields,omitempty"` // those that have changed, if both values are objects; or else (timestamp) and (partition)
}

// Field is a field that differs. Its values are JSON, or empty if a version lacks it.
type Field struct {
	Name       string `json:"name"` // with dots between the levels
	Production string `json:"production,omitempty"`
	Trial      string `json:"trial,omitempty"`
}

// History says how the trial has computed a row.
type History struct {
	Topic string `json:"topic"`
	Key   string `json:"key"`
	// Steps has each step after those that it comes from.
	Steps []Step `json:"steps"`
	// Ends says where the history ends, or may end, before the input. It is empty if the steps of the kind "input" are all that is behind the row.
	Ends []string `json:"ends,omitempty"`
}

// Step is a step in a [History].
type Step struct {
	// Kind is "input" for a record of a source, "change" for a new row in a store, "combine" for an operator that joins its causes, and
	// "output" for a record of the explained key. A history ends at "state", a row that production had, at "in flight", a record that it
	// had written to a repartition topic, and at "global", a row of a global table.
	Kind     string `json:"kind"`
	Operator string `json:"operator,omitempty"` // the call and its source line
	// Topic, Partition and Offset are set for records.
	Topic     string    `json:"topic,omitempty"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Time      time.Time `json:"time,omitzero"`
	// Key and Value are empty if they are in an operator's own format. The Value of a deletion is "null".
	Key   string `json:"key,omitempty"`
	Value string `json:"value,omitempty"`
	// From has the indexes of its causes among the steps, and Through the operators that the record has passed since.
	From    []int    `json:"from,omitempty"`
	Through []string `json:"through,omitempty"`
}
