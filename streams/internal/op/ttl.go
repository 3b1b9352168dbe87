package op

import "github.com/weirstream/weir/statestore"

// expirer is a host that expires the rows of stores with a TTL.
type expirer interface {
	OnExpire(store string, f func(key []byte, now int64) error)
	TTLTime() int64
}

// expiredRows returns a function that reports whether a row of a store has expired for a record, given their timestamps. The row
// stays until the watermark has passed it, for older records. A newer one must get the result that it would get without that lag.
func (e *Env) expiredRows(store statestore.Store) func(row, record int64) bool {
	host, ok := e.Host.(expirer)
	ttl := store.Spec().TTLMs
	if !ok || ttl == 0 {
		return func(int64, int64) bool { return false }
	}
	return func(row, record int64) bool { return row <= min(record, host.TTLTime())-ttl }
}

// forwardExpiry makes the expiry of a row an ordinary deletion, so that downstream operators retract the row.
func (t *Rows) forwardExpiry(host expirer, s State) {
	result := newResult(t.e, s)
	keys := t.e.Codec(s.Key, result.Topic)
	host.OnExpire(s.Store, func(encoded []byte, now int64) error {
		result.Record = Record{NullKey: true, NullValue: true, Timestamp: now}
		return result.Emit(t.e, func() error {
			key, err := keys.Decode(encoded)
			if err != nil {
				return err
			}
			result.set(key, row{at: now}, nil)
			old, err := t.oldRow(key)
			if err != nil {
				return err
			}
			return t.put(key, row{at: now}, old, nil)
		})
	})
}
