package sourcestate

import (
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// TableSource is a source that captures tables or collections. The worker compacts their topics, and repairs them with the source.
type TableSource interface {
	// UseRepairs is called once, before the first Read.
	UseRepairs(Repairs)
	// KeepsRows reports whether the last record of each key in a topic, as it is named before the transforms, is that key's whole row or
	// its deletion. It is false for a table without a key, an outbox, heartbeats, and if truncations or partial rows are sent.
	// The worker calls it after the Read that returned the topic's first record.
	KeepsRows(topic string) bool
	// Resends reports whether the source sends the rows of a topic's table again after a migration, such as a new type or key. The worker
	// calls it after each Read that returned a record of the topic.
	Resends(topic string) bool
}

// ColumnTyper is a [TableSource] that knows the types of its columns in the database, which the schemas of its records do not tell.
type ColumnTyper interface {
	// ColumnTypes returns the types for the origin of a topic, by field, in a map that never changes. The worker calls it with Resends.
	ColumnTypes(topic string) map[string]string
}

// Repairs starts repairs. A task has one at a time, so Begin closes the previous one.
type Repairs interface {
	// Begin starts the repair of a table. It does not block.
	Begin(Table) Repair
}

// Table describes the table of a repair. It must have a key. If its key or its topic changes, the source begins again.
type Table struct {
	Name   string   // as users write it, such as public.orders
	Topic  string   // before the transforms
	Others []string // the topics of the other captured tables, which a transform may route to the same topic
	Rows   int64    // an estimate of the rows to be read, for the progress; 0 if unknown

	// Since is a time at which the source had sent no record that follows the gap. It must outlast a restart.
	Since time.Time

	// Key is the schema of the records' keys as they are now. For a table that was dropped, it is the last one.
	Key *plugin.Schema
	// Delete returns the records that delete a row, as the stream would send them: usually an event and a tombstone, or nothing if the
	// user skips deletes. The key has the schema Key; a part that an older key lacks is zero. The worker gives the records the bytes and
	// the partition of the key in the topic. It also calls Delete with a made-up key, and discards the result, to see what the transforms do.
	// Delete is nil for a repair that only sends rows.
	Delete func(key plugin.Value) []*plugin.Record
	// A repair fails before its rows if transforms or missing ACLs keep it from deleting. With MayLeaveRows it raises a condition instead,
	// and with LostNoRows, which says that the gap has removed no row, it does neither.
	MayLeaveRows, LostNoRows bool
	// Content returns the part of a value that is the row, or null if the value says that the row is deleted. The value has passed the
	// transforms and was decoded by the converter, so it may have lost its schema. For one that it does not understand, or that has
	// only part of a row, Content returns the value itself. It must be safe for concurrent use. It is nil for Debezium's change events.
	Content func(plugin.Value) plugin.Value
	// Ignores reports whether a record in the topic is about no row, such as the drop of a collection. It gets the key and the value as
	// Content does, and may be nil.
	Ignores func(key, value plugin.Value) bool

	// Scope limits the deletes to some rows. It is nil for the whole table.
	Scope *Scope
}

// Scope selects the rows in which some fields have one of some values, such as the children of deleted parents.
type Scope struct {
	Fields []plugin.Field  // with the names and the schemas that they have in a row
	Values []plugin.Struct // each has a value for each field, which may be nil
	// Fold returns one spelling for all strings that a collation takes for equal; Values have that spelling. If it cannot tell for some
	// row of the topic, or there are marks, the whole table is repaired. It must follow from Fields, and be safe for concurrent use.
	// With nil, strings are compared exactly.
	Fold func(text string) (folded string, ok bool)
}

// Repair makes the topic of a table equal to the table. The source reads the table in chunks, in step with its stream, as for an
// incremental snapshot, and returns all rows from Read. The worker drops them, deletes the keys that are gone, and asks again for the
// chunks with rows that the topic lacks. If the topic cannot answer, it sends all rows between two marks instead.
//
//	for {
//		step, err := repair.Next()
//		out = append(out, step.Records...)
//		switch step.Action {
//		case Wait:      // stream, and call Next again after step.Delay
//		case ReadChunk: // read the chunk that follows step.After; when the stream has reached it:
//			repair.Rows(records, end)
//			out = append(out, records...)
//		case Done:      // remove the gap from the offset that covers out
//		}
//	}
//
// The source keeps the gap in its offset until Done. After a restart it begins again with the table's first row, which sends no row
// twice if the topic is compared. A gap that arises during a repair needs another, at once or after this one.
//
// Every row that exists must be passed to Rows, or have a streamed record after the first call of Next; otherwise its key is deleted.
// No row may follow a newer change of its key. A record that has Failed should have its Key, or else the repair deletes nothing.
//
// The methods are called from Read, and do not wait for the network. All records must be returned by Read in the order in which they were
// made or received, as the same pointers.
type Repair interface {
	// Next returns what to do. It may be called at any time, but must not be between the read of a chunk and its Rows. An error fails the task.
	Next() (Step, error)
	// Rows announces the records of a chunk, which may be none. end is nil if the table has no more rows.
	Rows(records []*plugin.Record, end Cursor)
	// Close abandons a repair that is not Done. The worker calls it when it closes the source.
	Close()
}

// Cursor is where a chunk ends, in a notation of the source. The worker keeps it as it is.
type Cursor any

// Action is what a repair needs from its source.
type Action int8

// The actions.
const (
	Wait      Action = iota // go on streaming
	ReadChunk               // read a chunk
	Done                    // the repair ends with this step's records
)

// Step is the result of [Repair.Next].
type Step struct {
	Action Action
	// Records must be sent, whatever the action: a bounded number of deletes, or a marker that the worker takes out again. The source
	// must not look at them, and should end its Read soon. If they have no position, the batch needs none.
	Records []*plugin.Record
	// Delay is how long Read may block before Next is called again, for Wait. It may be 0.
	Delay time.Duration
	// After is, for ReadChunk, the end of an earlier chunk, or nil for the first rows.
	After Cursor
	// Whole says, for ReadChunk, that the Scope cannot be used, so the source must read the whole table. Keys are of rows that it must read
	// besides those of the Scope; more rows do no harm. Both change only where After is nil.
	Whole bool
	Keys  []plugin.Value
	// Compared says, for Done, that Delete was called with every key that this run has found gone. Otherwise they are not known.
	Compared bool
	// Repeat says, for Done, that the gap is still open, since a row that was owed has gone without a record. A source without scopes may
	// ignore it: whatever removed the row is a gap of the whole table.
	Repeat bool
}
