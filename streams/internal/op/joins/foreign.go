package joins

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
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
type Foreign struct {
	Key     *untyped.Serde
	Left    *untyped.Serde
	Foreign *untyped.Serde
	Store   string // the subscription store
	Topic   string // passed to the serde of the left value when hashing
	Outer   bool   // left join: every left row has a result
}

// Pending is the state that [Subscribe] and [Resolve] share in a task.
type Pending struct {
	Requests *Requests
	Versions *Versions // nil unless each version of a row needs a result
}

// hasher returns a function that hashes left rows. If numbered is set, it leaves room for the number of a version.
func (f *Foreign) hasher(e *op.Env, numbered bool) func(value op.Value, ok bool) (hash128, bool, error) {
	left := e.Codec(f.Left, f.Topic)
	var buf []byte
	return func(value op.Value, ok bool) (h hash128, _ bool, err error) {
		if !ok {
			return h, false, nil
		}
		if buf, err = left.Append(buf[:0], value); err != nil {
			return h, false, fmt.Errorf("value to hash: %w", err)
		}
		if h = murmur3(buf); numbered {
			h[1] = 0
		}
		return h, true, nil
	}
}

// keyChange is the foreign key of a left row before and after a change.
type keyChange struct {
	from, to       op.Value
	hadKey, hasKey bool
	moved          bool
}

// keyChanges returns a function that extracts the old and new foreign key from a change of the left table.
func (f *Foreign) keyChanges(
	e *op.Env, extract op.Extractor,
) func(r *op.Record) (keyChange, error) {
	foreign := e.Codec(apart(f.Foreign, "fk"), f.Topic)
	var oldKey, newKey []byte
	return func(r *op.Record) (a keyChange, err error) {
		if r.HasOld {
			a.from, a.hadKey = extract(e.Values, r.Key, r.Old)
		}
		if !r.NullValue {
			a.to, a.hasKey = extract(e.Values, r.Key, r.Value)
		}
		if !a.hadKey || !a.hasKey {
			a.moved = a.hadKey
			return a, nil
		}
		if oldKey, err = foreign.Append(oldKey[:0], a.from); err == nil {
			newKey, err = foreign.Append(newKey[:0], a.to)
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
func Subscribe(
	e *op.Env, name string, f Foreign, extract op.Extractor, latest bool, pending Pending,
	next op.Next,
) op.Next {
	requests, numbered := pending.Requests, pending.Versions != nil
	hash, keyChanges := f.hasher(e, numbered), f.keyChanges(e, extract)
	return withoutIrrelevant(e, name, latest, func(r op.Record) (err error) {
		replaying := e.Replaying() // then the row may have a result from any foreign key
		e.Enter(name)
		id, err := requests.rowID(r.Key)
		if err != nil {
			return op.Fail(name, processor.Serialize, err)
		}
		last := requests.remove(id) // even if the change fails, the request is for an older row
		s := Subscription{key: r.Key, partition: e.TaskID().Partition}
		if s.hash, s.hasHash, err = hash(r.Value, !r.NullValue); err != nil {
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
		send := func(key op.Value, has bool, what instruction) error {
			s.instruction, sent.instruction = what, what
			err := next(op.Record{
				Key: key, Value: sent.in(e.Values), NullKey: !has, Timestamp: r.Timestamp, Headers: r.Headers,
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
func withoutIrrelevant(e *op.Env, name string, latest bool, subscribe op.Next) op.Next {
	return func(r op.Record) error {
		switch {
		case latest && r.Late:
			e.Drop(name, op.Outdated)
			return nil
		case r.NullValue && !r.HasOld && !e.Replaying():
			return nil
		}
		return subscribe(r)
	}
}

// keepsSubscription reports whether a change of an inner join's left row has no result from another foreign key to retract.
func (f *Foreign) keepsSubscription(e *op.Env, a *keyChange) bool {
	return !f.Outer && a.hasKey && !a.moved && !e.Replaying() && !e.Filling()
}

// drops reports whether a left row can have no result, because it has no foreign key.
func (f *Foreign) drops(a *keyChange, deleted bool) bool {
	return !a.hasKey && !f.Outer && !deleted
}

// sends reports whether a change of a left row causes any subscription.
func (f *Foreign) sends(a *keyChange, replaying bool) bool {
	return a.moved || a.hasKey || f.Outer || replaying
}

// sendChange sends the subscriptions for a change of a left row. awaited is set if a response that may retract its result is due.
func (f *Foreign) sendChange(a *keyChange, awaited, replaying bool, send func(op.Value, bool, instruction) error) error {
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
func (f *Foreign) instructions(hasKey, mayRetract bool) (toOld, toNew instruction) {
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
type subscriptions struct {
	kv           statestore.KeyValue[[]byte, op.Value]
	key, foreign *op.Codec
	buf          []byte
}

func (f *Foreign) open(e *op.Env) (*subscriptions, error) {
	raw, err := e.Store(f.Store)
	if err != nil {
		return nil, err
	}
	kv, err := statestore.AsKeyValue(raw, op.SharedBytes{}, e.StoreCodec(SubscriptionSerde(f.Key), f.Store))
	if err == nil {
		err = op.CheckStoredKeys(e, raw, f.Foreign, op.KeyPart{Name: "fk", Cut: func(b []byte) []byte { fk, _ := splitKeys(b); return fk }})
	}
	if err == nil {
		err = op.CheckStoredKeys(e, raw, apart(f.Key, "pk"), op.KeyPart{Name: "pk", Cut: func(b []byte) []byte { _, pk := splitKeys(b); return pk }})
	}
	return &subscriptions{kv: kv, key: e.StoreCodec(apart(f.Key, "pk"), f.Store), foreign: e.StoreCodec(f.Foreign, f.Store)}, err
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
func (s *subscriptions) prefix(foreign op.Value) (b []byte, err error) {
	s.buf = append(s.buf[:0], 0, 0, 0, 0)
	if s.buf, err = s.foreign.Append(s.buf, foreign); err != nil {
		return nil, fmt.Errorf("foreign key: %w", err)
	}
	binary.BigEndian.PutUint32(s.buf, uint32(len(s.buf)-4))
	return s.buf, nil
}

// update stores or deletes a subscription, according to its instruction.
func (s *subscriptions) update(foreign, subscription op.Value, at int64) error {
	sub := untyped.Get[Subscription](subscription)
	b, err := s.prefix(foreign)
	if err != nil {
		return err
	}
	if s.buf, err = s.key.Append(b, sub.key); err != nil {
		return fmt.Errorf("subscription key: %w", err)
	}
	if sub.instruction == unsubscribe || sub.instruction == unsubscribeAndRespond {
		return s.kv.DeleteAt(s.buf, at)
	}
	return s.kv.PutAt(s.buf, subscription, at)
}

// Receive stores the subscriptions to rows of the right table.
func Receive(e *op.Env, name string, f Foreign, next op.Next) (op.Next, error) {
	subs, err := f.open(e)
	if err != nil {
		return nil, op.Fail(name, processor.Process, err)
	}
	return func(r op.Record) error {
		if r.NullKey {
			if untyped.Get[Subscription](r.Value).instruction != respondAlways {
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

// response returns the record that responds to a subscription with a right row, which exists if ok is set.
func response(e *op.Env, subscription, row op.Value, ok bool, at int64, headers []processor.Header) op.Record {
	s := untyped.Get[Subscription](subscription)
	a := Response{hash: s.hash, hasHash: s.hasHash, value: row, hasValue: ok, partition: s.partition}
	return op.Record{Key: s.key, Value: a.in(e.Values), Timestamp: at, Headers: headers}
}

// Respond responds to a subscription with the right row that was last forwarded.
//
// If there is none, it may be in the backlog of the right table. The response then waits for that, and is sent only if there is
// still no row. Otherwise [Publish] has responded.
func Respond(
	e *op.Env, name string, foreign *untyped.Type, rows op.Lookup, backlog *op.Backlog, next op.Next,
) op.Next {
	send := func(r *op.Record, value op.Value, ok bool) error {
		return next(response(e, r.Value, value, ok, r.Timestamp, r.Headers))
	}
	types := op.State{Operator: name, Key: &untyped.Serde{Type: foreign}, Value: &untyped.Serde{Type: subscriptionType}}
	unmatched := op.NewDeferred(e, types, backlog, func(r op.Record) error {
		value, _, ok, err := rows(r.Key, op.Now)
		if ok || err != nil {
			return err
		}
		return send(&r, value, false)
	})
	return func(r op.Record) error {
		e.Enter(name)
		var none op.Value
		what := untyped.Get[Subscription](r.Value).instruction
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
func Publish(e *op.Env, name string, f Foreign, latest bool, next op.Next) (op.Next, error) {
	timed := e.FeedsTimed(name)
	subs, err := f.open(e)
	if err != nil {
		return nil, op.Fail(name, processor.Process, err)
	}
	return func(r op.Record) error {
		if latest && r.Late {
			e.Drop(name, op.Outdated)
			return nil
		}
		e.Enter(name)
		prefix, err := subs.prefix(r.Key)
		if err != nil {
			return op.Fail(name, processor.Process, err)
		}
		values := e.Values.Len()
		for sub, err := range subs.kv.Prefix(prefix, statestore.Ascending) {
			if err == nil {
				at := r.Timestamp
				if timed {
					at = max(at, sub.Timestamp)
				}
				err = next(response(e, sub.Value, r.Value, !r.NullValue, at, r.Headers))
			}
			if e.Values.Release(values); err != nil {
				return op.Fail(name, processor.Process, err)
			}
		}
		return nil
	}, nil
}
