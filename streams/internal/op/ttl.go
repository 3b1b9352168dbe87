package op

import "github.com/weirstream/weir/statestore"

// expiredRows returns a function that reports whether a row of a store has expired for a record, given their timestamps. The row
// stays until the watermark has passed it, for older records. A newer one must get the result that it would get without that lag.
func (e *Env) expiredRows(store statestore.Store) func(row, record int64) bool {
	ttl := store.Spec().TTLMs
	if ttl == 0 {
		return func(int64, int64) bool { return false }
	}
	return func(row, record int64) bool { return row <= min(record, e.TTLTime())-ttl }
}

// forwardExpiry makes the expiry of a row an ordinary deletion, so that downstream operators retract the row.
func (t *Rows) forwardExpiry(s State) {
	result := NewResult(t.e, s)
	keys := t.e.Codec(s.Key, result.Topic)
	t.e.OnExpire(s.Store, func(encoded []byte, now int64) error {
		result.Record = Record{NullKey: true, NullValue: true, Timestamp: now}
		return result.Emit(t.e, func() error {
			key, err := keys.Decode(encoded)
			if err != nil {
				return err
			}
			result.Set(key, Row{At: now}, nil)
			old, err := t.OldRow(key)
			if err != nil {
				return err
			}
			return t.Put(key, Row{At: now}, old, nil)
		})
	})
}
