package plugin

// Repair names what ends a condition or a failure, so that a program can apply it. The zero value leaves it to a person.
type Repair string

// The repairs.
const (
	// Resend means that rows of the table differ or may, for a cause that is over. Sending them again and deleting the rest ends it.
	Resend Repair = "resend"
	// Rebuild means that the copy of the table cannot take its records, because it has another key or type. It must be altered or
	// created again.
	Rebuild Repair = "rebuild"
	// Skip means that one record can never be processed. The task goes on once the record is skipped.
	Skip Repair = "skip"
	// Configure means that a setting of the connector, a topic or the server must change.
	Configure Repair = "configure"
	// Grant means that the connector's user lacks a privilege.
	Grant Repair = "grant"
)

// TaskError is a failure that programs can act on. A task, or a [BadRecord], may return one wrapped in other errors. The task's status
// then has its fields.
type TaskError struct {
	Code string // in snake case, such as "key_differs"
	// Table is the table, collection or index, as the connector's conditions name it. It may be empty.
	Table string
	// Topic is that of the records which cannot pass, before any transform. The worker sets it for a record that fails.
	Topic string
	// Position is where the task is stuck, in the notation of its log. For a sink's record that fails, the worker sets PARTITION:OFFSET.
	Position string
	Cause    error  // what has happened, without advice
	Remedy   string // what to do; it follows the cause after a semicolon
	Repair   Repair
}

// Error returns the cause and the remedy.
func (e *TaskError) Error() string {
	if e.Remedy == "" {
		return e.Cause.Error()
	}
	return e.Cause.Error() + "; " + e.Remedy
}

// Unwrap returns the cause.
func (e *TaskError) Unwrap() error { return e.Cause }
