package plugin

// Severity says what a [TaskCondition] means for the data.
type Severity string

// The severities.
const (
	// Advice is about a risk, or a setting without effect. Nothing is known to differ yet.
	Advice Severity = "advice"
	// DataDiffers means that a copy lacks rows or changes, or has other values than its source.
	DataDiffers Severity = "data_differs"
)

// ConditionType declares a code that the tasks of a connector may raise.
type ConditionType struct {
	Code     string // in snake case, such as "rows_not_deleted"
	Severity Severity
	Doc      string // one sentence on the cause
	Remedy   string // what to do, in whole sentences
	Repair   Repair // the remedy, for programs
	// Lasting marks [Advice] about something past, which a task cannot find again. Like [DataDiffers], it outlasts a restart by the user.
	Lasting bool
}

// TaskCondition is something that a user must know about a task although it runs. Code, Table and Column identify it within the connector.
type TaskCondition struct {
	Code   string
	Table  string // the table, collection, index or topic; empty if it concerns the whole connector
	Column string // may be empty
	Text   string // what was found, in whole sentences that name the table
	Remedy string // if empty, that of the [ConditionType]
}

// Conditions holds the conditions of a connector, which all of its tasks share. It may be used from any goroutine.
//
// A condition outlasts restarts, so a task must clear it when it finds that the cause is gone. The worker clears all when the connector's
// offsets are reset. It also clears advice that is not lasting when a user restarts the task or changes the configuration, so a task raises that again in each run.
type Conditions interface {
	// Raise adds a condition or replaces its texts, and returns when that is durable. Call it before the records that caused it are
	// committed. It is cheap if nothing changes.
	Raise(c TaskCondition)
	// Clear removes the condition with the code, table and column of c, if there is one.
	Clear(c TaskCondition)
	// All returns the current conditions.
	All() []TaskCondition
}
