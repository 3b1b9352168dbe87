package job

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

// cursor reads the rows of a store in steps.
type cursor struct {
	store taskdb.Rows
	next  []byte // the position at which to continue; nil at the start
}

// step passes up to limit rows to f, and reports whether those were the last.
func (c *cursor) step(limit int, f func(position []byte, r *fill.Row) error) (done bool, err error) {
	done = true
	scanErr := c.store.Scan(nil, nil, -1<<63, 1<<63-1, c.next, statestore.Ascending, func(position []byte, r *fill.Row) bool {
		if r == nil {
			return true
		}
		if limit--; limit < 0 {
			c.next, done = append([]byte{}, position...), false
			return false
		}
		err = f(position, r)
		return err == nil
	})
	if err == nil {
		err = scanErr
	}
	return done, err
}

// deleteRows returns a job that deletes all rows of a key-value store, passes each to f first, and calls end after the last.
func (d *deployment) deleteRows(s *Store, f func(*fill.Row) error, end func()) stepFunc {
	c := &cursor{store: s.Rows}
	return func() (Status, error) {
		rows, err := statestore.AsKeyValue(s.Rows, rawCodec{}, rawCodec{})
		if err != nil {
			return Waiting, err
		}
		done, err := c.step(rowsPerStep, func(_ []byte, r *fill.Row) error {
			d.rows++
			if err := f(r); err != nil {
				return err
			}
			return rows.DeleteAt(r.Key, r.Timestamp)
		})
		if done && err == nil {
			end()
		}
		return doneIf(done), err
	}
}

// rawCodec is the codec of serialized keys and values.
type rawCodec struct{}

// Append implements statestore.Codec.
func (rawCodec) Append(dst, b []byte) ([]byte, error) { return append(dst, b...), nil }

// Decode implements statestore.Codec.
func (rawCodec) Decode(b []byte) ([]byte, error) { return append([]byte{}, b...), nil }
