package joins

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// A foreign-key join is a request-response protocol between two tasks. The left table sends a subscription for each
// row, keyed by the row's foreign key ([Subscribe]). The right table's task stores the subscription ([Receive]) and
// responds with its row, both immediately ([Respond]) and whenever the row changes ([Publish]).
//
// Responses can arrive out of order, because different foreign keys belong to different partitions. If a left row
// changes its foreign key from A to B, the response for A may arrive last. So each response carries the hash of the
// left row that subscribed. If the row has changed since, the response is not used ([Resolve]). requests.go
// makes sure that a newer one follows.

// Foreign is the configuration shared by the nodes of a foreign-key join.
type Foreign[K, L, KF, R any] struct {
	Key     serde.Serde[K]
	Left    serde.Serde[L]
	Foreign serde.Serde[KF]
	Store   string // the subscription store
	Topic   string // passed to the serde of the left value when hashing
	Outer   bool   // left join: every left row has a result
}

// Pending is the state that [Subscribe] and [Resolve] share in a task.
type Pending[K, L any] struct {
	Requests *Requests[K]
	Versions *Versions[K, L] // nil unless each version of a row needs a result
}

// hasher returns a function that hashes left rows. If numbered is set, it leaves room for the number of a version.
func (f *Foreign[K, L, KF, R]) hasher(e *op.Env, numbered bool) func(value L, ok bool) (hash128, bool, error) {
	left := op.Retrying(e, f.Left)
	var buf []byte
	return func(value L, ok bool) (h hash128, _ bool, err error) {
		if !ok {
			return h, false, nil
		}
		if buf, err = left.Append(buf[:0], f.Topic, value); err != nil {
			return h, false, fmt.Errorf("value to hash: %w", err)
		}
		if h = murmur3(buf); numbered {
			h[1] = 0
		}
		return h, true, nil
	}
}

// keyChange is the foreign key of a left row before and after a change.
type keyChange[KF any] struct {
	from, to       KF
	hadKey, hasKey bool
	moved          bool
}

// keyChanges returns a function that extracts the old and new foreign key from a change of the left table.
func (f *Foreign[K, L, KF, R]) keyChanges(
	e *op.Env, extract func(K, L) (KF, bool),
) func(r *processor.Record[K, op.Change[L]]) (keyChange[KF], error) {
	foreign := op.Retrying(e, apart(f.Foreign, "fk"))
	var oldKey, newKey []byte
	return func(r *processor.Record[K, op.Change[L]]) (a keyChange[KF], err error) {
		if r.Value.HasOld {
			a.from, a.hadKey = extract(r.Key, r.Value.Old)
		}
		if !r.NullValue {
			a.to, a.hasKey = extract(r.Key, r.Value.New)
		}
		if !a.hadKey || !a.hasKey {
			a.moved = a.hadKey
			return a, nil
		}
		if oldKey, err = foreign.Append(oldKey[:0], f.Topic, a.from); err == nil {
			newKey, err = foreign.Append(newKey[:0], f.Topic, a.to)
		}
		if err != nil {
			return a, fmt.Errorf("foreign key: %w", err)
		}
		a.moved = !bytes.Equal(oldKey, newKey)
		return a, nil
	}
}

// Subscribe turns changes of the left table into subscriptions. extract returns a row's foreign key, if it has one.
// If latest is set, out-of-order updates are dropped (KIP-914). A row whose foreign key changes unsubscribes from the
// old key without requesting a response, because the response for the new key is sufficient.
func Subscribe[K, L, KF, R any](
	e *op.Env, name string, f Foreign[K, L, KF, R], extract func(K, L) (KF, bool), latest bool, pending Pending[K, L],
	next op.Next[KF, Subscription[K]],
) op.Next[K, op.Change[L]] {
	requests, numbered := pending.Requests, pending.Versions != nil
	hash, keyChanges := f.hasher(e, numbered), f.keyChanges(e, extract)
	return withoutIrrelevant(e, name, latest, func(r processor.Record[K, op.Change[L]]) (err error) {
		replaying := e.Replaying() // then the row may have a result from any foreign key
		e.Enter(name)
		id, err := requests.rowID(r.Key)
		if err != nil {
			return op.Fail(name, processor.Serialize, err)
		}
		last := requests.remove(id) // even if the change fails, the request is for an older row
		s := Subscription[K]{key: r.Key, partition: e.TaskID().Partition}
		if s.hash, s.hasHash, err = hash(r.Value.New, !r.NullValue); err != nil {
			return op.Fail(name, processor.Serialize, err)
		}
		a, err := keyChanges(&r)
		if err != nil {
			return op.Fail(name, processor.Serialize, err)
		}
		requests.noteChange(a.moved, a.hasKey)
		quiet := f.keepsSubscription(e, &a) && requests.isQuiet(last, !a.hadKey)
		sent := s
		if numbered && f.sends(&a, replaying) {
			if sent.hash[1], err = pending.Versions.keep(&r, s.hash, hash); err != nil {
				return op.Fail(name, processor.Process, err)
			}
			sent.hasHash, last.required = true, true // only a response ends the versions
		}
		send := func(key KF, has bool, what instruction) error {
			s.instruction, sent.instruction = what, what
			err := next(processor.Record[KF, Subscription[K]]{
				Key: key, Value: sent, NullKey: !has, Timestamp: r.Timestamp, Headers: r.Headers,
			})
			if err == nil && what != unsubscribe {
				requests.add(id, &s, false, quiet)
			}
			return err
		}
		err = f.sendChange(&a, last.required || quiet, replaying, send)
		if err == nil && f.drops(&a, r.NullValue) {
			e.Drop(name, op.NullForeignKey)
		}
		return err
	})
}

// withoutIrrelevant returns subscribe without the changes that cannot affect a result.
func withoutIrrelevant[K, L any](e *op.Env, name string, latest bool, subscribe op.Next[K, op.Change[L]]) op.Next[K, op.Change[L]] {
	return func(r processor.Record[K, op.Change[L]]) error {
		switch {
		case latest && r.Value.Late:
			e.Drop(name, op.Outdated)
			return nil
		case r.NullValue && !r.Value.HasOld && !e.Replaying():
			return nil
		}
		return subscribe(r)
	}
}

// keepsSubscription reports whether a change of an inner join's left row has no result from another foreign key to retract.
func (f *Foreign[K, L, KF, R]) keepsSubscription(e *op.Env, a *keyChange[KF]) bool {
	return !f.Outer && a.hasKey && !a.moved && !e.Replaying() && !e.Filling()
}

// drops reports whether a left row can have no result, because it has no foreign key.
func (f *Foreign[K, L, KF, R]) drops(a *keyChange[KF], deleted bool) bool {
	return !a.hasKey && !f.Outer && !deleted
}

// sends reports whether a change of a left row causes any subscription.
func (f *Foreign[K, L, KF, R]) sends(a *keyChange[KF], replaying bool) bool {
	return a.moved || a.hasKey || f.Outer || replaying
}

// sendChange sends the subscriptions for a change of a left row. awaited is set if a response that may retract its result is due.
func (f *Foreign[K, L, KF, R]) sendChange(a *keyChange[KF], awaited, replaying bool, send func(KF, bool, instruction) error) error {
	toOld, toNew := f.instructions(a.hasKey, a.moved || awaited || replaying)
	if a.moved {
		if err := send(a.from, true, toOld); err != nil {
			return err
		}
	}
	switch {
	case a.hasKey || f.Outer:
		return send(a.to, a.hasKey, toNew)
	case replaying && !a.moved:
		return send(a.to, false, respondAlways)
	}
	return nil
}

// instructions returns the instructions to send to the old and the new foreign key. mayRetract is set if the row may have a
// result from another foreign key.
func (f *Foreign[K, L, KF, R]) instructions(hasKey, mayRetract bool) (toOld, toNew instruction) {
	switch {
	case f.Outer:
		return unsubscribe, respondAlways
	case !hasKey:
		return unsubscribeAndRespond, respondIfPresent
	case mayRetract:
		return unsubscribe, respondAlways
	default:
		return unsubscribe, respondIfPresent
	}
}

// subscriptions is the subscription store. Its key is the foreign key's length, the foreign key and the primary key.
type subscriptions[K, KF any] struct {
	kv      statestore.KeyValue[[]byte, Subscription[K]]
	key     serde.Serde[K]
	foreign serde.Serde[KF]
	topic   string
	buf     []byte
}

func (f *Foreign[K, L, KF, R]) open(e *op.Env) (*subscriptions[K, KF], error) {
	kv, err := op.OpenKeyValue(e, f.Store, serde.Bytes(), SubscriptionSerde(f.Key))
	if err != nil {
		return nil, err
	}
	raw, err := e.Store(f.Store)
	if err == nil {
		err = op.CheckStoredKeys(e, raw, f.Foreign, op.KeyPart{Name: "fk", Cut: func(b []byte) []byte { fk, _ := splitKeys(b); return fk }})
	}
	if err == nil {
		err = op.CheckStoredKeys(e, raw, apart(f.Key, "pk"), op.KeyPart{Name: "pk", Cut: func(b []byte) []byte { _, pk := splitKeys(b); return pk }})
	}
	return &subscriptions[K, KF]{
		kv: kv, key: op.Retrying(e, apart(f.Key, "pk")), foreign: op.Retrying(e, f.Foreign), topic: op.Changelog(e.ApplicationID(), f.Store),
	}, err
}

// splitKeys returns the foreign and the primary key in a key of the subscription store, or nil if it is too short.
func splitKeys(b []byte) (foreign, primary []byte) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, nil
	}
	n := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:n], b[n:]
}

// prefix returns the store key prefix of all subscriptions to a foreign key.
func (s *subscriptions[K, KF]) prefix(foreign KF) (b []byte, err error) {
	s.buf = append(s.buf[:0], 0, 0, 0, 0)
	if s.buf, err = s.foreign.Append(s.buf, s.topic, foreign); err != nil {
		return nil, fmt.Errorf("foreign key: %w", err)
	}
	binary.BigEndian.PutUint32(s.buf, uint32(len(s.buf)-4))
	return s.buf, nil
}

// update stores or deletes a subscription, according to its instruction.
func (s *subscriptions[K, KF]) update(foreign KF, sub Subscription[K], at int64) error {
	b, err := s.prefix(foreign)
	if err != nil {
		return err
	}
	if s.buf, err = s.key.Append(b, s.topic, sub.key); err != nil {
		return fmt.Errorf("subscription key: %w", err)
	}
	if sub.instruction == unsubscribe || sub.instruction == unsubscribeAndRespond {
		return s.kv.DeleteAt(s.buf, at)
	}
	return s.kv.PutAt(s.buf, sub, at)
}

// Receive stores the subscriptions to rows of the right table.
func Receive[K, L, KF, R any](e *op.Env, name string, f Foreign[K, L, KF, R], next op.Next[KF, Subscription[K]]) (op.Next[KF, Subscription[K]], error) {
	subs, err := f.open(e)
	if err != nil {
		return nil, op.Fail(name, processor.Process, err)
	}
	return func(r processor.Record[KF, Subscription[K]]) error {
		if r.NullKey {
			if r.Value.instruction != respondAlways {
				e.Drop(name, op.NullKey)
				return nil
			}
			return next(r)
		}
		e.Enter(name)
		if err := subs.update(r.Key, r.Value, r.Timestamp); err != nil {
			return op.Fail(name, processor.Process, err)
		}
		return next(r)
	}, nil
}

// Respond responds to a subscription with the right row that was last forwarded.
//
// If there is none, it may be in the backlog of the right table. The response then waits for that, and is sent only if there is
// still no row. Otherwise [Publish] has responded.
func Respond[K, KF, R any](
	e *op.Env, name string, rows op.Lookup[KF, R], backlog *op.Backlog, next op.Next[K, Response[R]],
) op.Next[KF, Subscription[K]] {
	send := func(r *processor.Record[KF, Subscription[K]], value R, ok bool) error {
		a := Response[R]{hash: r.Value.hash, hasHash: r.Value.hasHash, value: value, hasValue: ok, partition: r.Value.partition}
		return next(processor.Record[K, Response[R]]{Key: r.Value.key, Value: a, Timestamp: r.Timestamp, Headers: r.Headers})
	}
	unmatched := op.NewDeferred(e, op.State[KF, Subscription[K]]{Operator: name}, backlog, func(r processor.Record[KF, Subscription[K]]) error {
		value, _, ok, err := rows(r.Key, op.Now)
		if ok || err != nil {
			return err
		}
		return send(&r, value, false)
	})
	return func(r processor.Record[KF, Subscription[K]]) error {
		e.Enter(name)
		var none R
		what := r.Value.instruction
		if what == unsubscribe {
			return nil
		}
		if r.NullKey {
			return send(&r, none, false)
		}
		value, at, ok, err := rows(r.Key, op.Now)
		if err != nil {
			return op.Fail(name, processor.Process, err)
		}
		if ok {
			r.Timestamp = max(r.Timestamp, at)
		}
		switch {
		case what == unsubscribeAndRespond:
			return send(&r, none, false)
		case ok:
			return send(&r, value, true)
		}
		e.Miss(name, op.NoRowYet)
		switch {
		case what == respondIfPresent && !e.Replaying(): // a failed run may have responded with a row that is gone now
			return nil
		case backlog.Empty():
			return send(&r, none, false)
		}
		unmatched.Add(r)
		return nil
	}
}

// Publish sends a change of the right table to all subscribers of the row.
//
// A response has the timestamp of the change, as in Kafka Streams. But a newer subscription can overtake the change. If a result
// downstream depends on the timestamp, it is therefore the later of the two, as in [Respond].
func Publish[K, L, KF, R any](e *op.Env, name string, f Foreign[K, L, KF, R], latest bool, next op.Next[K, Response[R]]) (op.Next[KF, op.Change[R]], error) {
	timed := e.FeedsTimed(name)
	subs, err := f.open(e)
	if err != nil {
		return nil, op.Fail(name, processor.Process, err)
	}
	return func(r processor.Record[KF, op.Change[R]]) error {
		if latest && r.Value.Late {
			e.Drop(name, op.Outdated)
			return nil
		}
		e.Enter(name)
		prefix, err := subs.prefix(r.Key)
		if err != nil {
			return op.Fail(name, processor.Process, err)
		}
		for sub, err := range subs.kv.Prefix(prefix, statestore.Ascending) {
			if err == nil {
				s, at := &sub.Value, r.Timestamp
				if timed {
					at = max(at, sub.Timestamp)
				}
				err = next(processor.Record[K, Response[R]]{
					Key: s.key, Timestamp: at, Headers: r.Headers,
					Value: Response[R]{hash: s.hash, hasHash: s.hasHash, value: r.Value.New, hasValue: !r.NullValue, partition: s.partition},
				})
			}
			if err != nil {
				return op.Fail(name, processor.Process, err)
			}
		}
		return nil
	}, nil
}
