package op

import "github.com/weirstream/weir/streams/processor"

// expirer is a host that expires the rows of stores with a TTL.
type expirer interface {
	OnExpire(store string, f func(key []byte, now int64) error)
}

// forwardExpiry makes the expiry of a row an ordinary deletion, so that downstream operators retract the row.
func (t *Rows[K, V]) forwardExpiry(host expirer, s State[K, V]) {
	result := newResult(t.e, s)
	keys := newCodec(t.e, s.Key, result.Topic)
	host.OnExpire(s.Store, func(encoded []byte, now int64) error {
		result.Record = processor.Record[K, V]{NullKey: true, NullValue: true, Timestamp: now}
		return result.Emit(t.e, func() error {
			key, err := keys.Decode(encoded)
			if err != nil {
				return err
			}
			result.set(key, row[V]{at: now}, nil)
			old, err := t.oldRow(key)
			if err != nil {
				return err
			}
			return t.put(key, row[V]{at: now}, old, nil)
		})
	})
}
