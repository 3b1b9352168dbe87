package appreport

import (
	"cmp"
	"slices"
)

// The codes of warnings. All but InputExpired stop an app instead, unless it has a saved warning with the code.
const (
	TableIncomplete = "table_incomplete" // a table was built from a topic that had lost records to retention
	InputExpired    = "input_expired"    // records were deleted before the app read them
	ResultsExpire   = "results_expire"   // results are older than the retention of their topic
	InputMerged     = "input_merged"     // a join looks up another app's table, whose topic does not have each version at its time
	SlowRestore     = "slow_restore"     // a restore has outlasted the tombstones of its topic
)

// Warning says that the results of an app may be wrong or lost, although it runs.
type Warning struct {
	Code    string `json:"code"`
	Topic   string `json:"topic,omitempty"`
	Message string `json:"message"`      // with the remedy
	ID      string `json:"id,omitempty"` // dismisses it in Config.AcceptChanges
}

// MergeWarnings returns one warning for each code and topic, sorted. That of the first list wins.
func MergeWarnings(lists ...[]Warning) []Warning {
	compare := func(a, b Warning) int { return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Topic, b.Topic)) }
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, compare)
	return slices.CompactFunc(all, func(a, b Warning) bool { return compare(a, b) == 0 })
}
