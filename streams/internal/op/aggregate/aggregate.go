// Package aggregate implements the aggregations of streams and tables: by key, in windows and in sessions, and with combiners
// before their repartition topics.
package aggregate

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// Aggregate folds the records of each key into that key's row. The row's timestamp is the largest record timestamp.
func Aggregate(e *op.Env, operator string, table *op.Rows, step Step) op.Next {
	return func(r op.Record) error {
		if e.DropsNull(operator, &r) {
			return nil
		}
		e.Enter(operator)
		old, err := table.Get(r.Key)
		if err != nil {
			return err
		}
		if old.OK && table.Expired(old.At, r.Timestamp) {
			old = op.Row{}
		}
		agg, ok, err := step(r, 0, old.Value, old.OK)
		if err != nil {
			return op.Fail(operator, processor.Process, err)
		}
		at := r.Timestamp
		if old.OK {
			at = max(at, old.At)
		}
		if old, err = table.OldRow(r.Key); err != nil {
			return err
		}
		return table.Put(r.Key, op.Row{Value: agg, OK: ok, At: at}, old, r.Headers)
	}
}
