package joins

import (
	"cmp"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// Resubscriber is what [Resolve] needs to subscribe again.
type Resubscriber[K, L, KF any] struct {
	Pending[K, L]

	Extract func(K, L) (KF, bool)
	Next    op.Next[KF, Subscription[K]] // the output of [Subscribe]
}

// subscribe requests a response for a row. See [request.deletedAt].
func (s Resubscriber[K, L, KF]) subscribe(id hash128, r processor.Record[KF, Subscription[K]], deletedAt int64) error {
	s.Requests.remove(id)
	err := s.Next(r)
	if err == nil {
		s.Requests.add(id, &r.Value, true, false)
		s.Requests.setDeletedAt(id, deletedAt)
	}
	return err
}

// Resolve joins each response with the left row that subscribed. It drops a response that may be for another version of the row, unless
// [Versions] has that.
func Resolve[K, L, KF, R, VR any](
	e *op.Env, name string, f Foreign[K, L, KF, R], rows op.Lookup[K, L], join Joiner[K, L, R, VR], again Resubscriber[K, L, KF],
	next op.Next[K, VR],
) op.Next[K, Response[R]] {
	x := &resolver[K, L, KF, R, VR]{
		Foreign: f, e: e, name: name, rows: rows, hash: f.hasher(e, again.Versions != nil), join: join, again: again, next: next,
	}
	if again.Versions != nil {
		return x.resolveVersion
	}
	return func(r processor.Record[K, Response[R]]) error {
		_, err := x.resolve(&r)
		return err
	}
}

type resolver[K, L, KF, R, VR any] struct {
	Foreign[K, L, KF, R]

	e     *op.Env
	name  string
	rows  op.Lookup[K, L]
	hash  func(L, bool) (hash128, bool, error)
	join  Joiner[K, L, R, VR]
	again Resubscriber[K, L, KF]
	next  op.Next[K, VR]
}

// resolve joins a response with the row as it is now.
func (x *resolver[K, L, KF, R, VR]) resolve(r *processor.Record[K, Response[R]]) (verdict, error) {
	x.e.Enter(x.name)
	left, at, exists, err := x.rows(r.Key, op.Now)
	if err != nil {
		return doubtful, op.Fail(x.name, processor.Process, err)
	}
	x.e.Enter(x.name)
	h, _, hashErr := x.hash(left, exists)
	requests := x.again.Requests
	id, err := requests.rowID(r.Key)
	if err = cmp.Or(hashErr, err); err != nil {
		return doubtful, op.Fail(x.name, processor.Serialize, err)
	}
	a, deletedAt := &r.Value, requests.byRow[id].deletedAt
	if !a.hasValue {
		deletedAt = max(deletedAt, r.Timestamp)
		r.Timestamp = deletedAt
	}
	v := requests.classify(id, rowHash{h, exists}, rowHash{a.hash, a.hasHash}, a.hasValue)
	switch {
	case v == superseded, v == redundant, v == doubtful && !exists && x.matches(a):
		return v, nil
	case v == doubtful && exists:
		if foreign, ok := x.again.Extract(r.Key, left); ok {
			// The response may be from a former foreign key, so a match must not get its time.
			return v, x.again.subscribe(id, processor.Record[KF, Subscription[K]]{
				Key: foreign, Timestamp: at, Headers: r.Headers,
				Value: Subscription[K]{hash: h, hasHash: true, instruction: respondAlways, key: r.Key, partition: x.e.TaskID().Partition},
			}, deletedAt)
		}
		*a, r.Timestamp = Response[R]{}, max(r.Timestamp, at)
	}
	return v, x.emit(r, left, exists)
}

// resolveVersion joins a response with the version of the row that it is for.
func (x *resolver[K, L, KF, R, VR]) resolveVersion(r processor.Record[K, Response[R]]) error {
	x.e.Enter(x.name)
	versions, a := x.again.Versions, &r.Value
	age, left, exists, err := versions.take(r.Key, a.hash, r.Timestamp)
	switch {
	case err != nil:
		return op.Fail(x.name, processor.Process, err)
	case age == overtaken:
		return nil
	case age == earlier:
		id, err := x.again.Requests.rowID(r.Key)
		if err != nil {
			return op.Fail(x.name, processor.Serialize, err)
		}
		x.again.Requests.noteResult(id)
		return x.emit(&r, left, exists)
	}
	isLast, row := age == last, unnumbered(a.hash)
	a.hash, a.hasHash = row.hash, row.exists
	v, err := x.resolve(&r)
	// A response to an earlier version would now undo this one.
	if age != settled && (isLast || v == current || v == redundant) {
		if err := versions.settle(r.Key, r.Timestamp); err != nil {
			return op.Fail(x.name, processor.Process, err)
		}
	}
	return err
}

func (x *resolver[K, L, KF, R, VR]) emit(r *processor.Record[K, Response[R]], left L, exists bool) error {
	a := &r.Value
	out := processor.Record[K, VR]{Key: r.Key, Timestamp: r.Timestamp, Headers: r.Headers, NullValue: !exists || !x.matches(a)}
	if !out.NullValue {
		out.Value = x.join(r.Key, left, true, a.value, a.hasValue)
	}
	return x.next(out)
}

// matches reports whether a left row has a result with a response.
func (f *Foreign[K, L, KF, R]) matches(a *Response[R]) bool { return a.hasValue || f.Outer }

// ResponsePartition returns the destination partition of a response.
func ResponsePartition[R any](a Response[R]) int32 { return a.partition }
