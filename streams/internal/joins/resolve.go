package joins

import (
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
		row, err := x.lookUp(r.Key)
		if err == nil {
			_, err = x.resolve(&r, &row)
		}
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

// leftRow is a row of the left table as it is now.
type leftRow[L any] struct {
	rowHash

	id    hash128 // see [Requests.rowID]
	value L
	at    int64
}

func (x *resolver[K, L, KF, R, VR]) lookUp(key K) (row leftRow[L], err error) {
	x.e.Enter(x.name)
	if row.value, row.at, row.exists, err = x.rows(key, op.Now); err != nil {
		return row, op.Fail(x.name, processor.Process, err)
	}
	x.e.Enter(x.name)
	if row.hash, _, err = x.hash(row.value, row.exists); err == nil {
		row.id, err = x.again.Requests.rowID(key)
	}
	if err != nil {
		return row, op.Fail(x.name, processor.Serialize, err)
	}
	return row, nil
}

// resolve joins a response with the row as it is now.
func (x *resolver[K, L, KF, R, VR]) resolve(r *processor.Record[K, Response[R]], row *leftRow[L]) (verdict, error) {
	requests := x.again.Requests
	a, deletedAt := &r.Value, requests.byRow[row.id].deletedAt
	if !a.hasValue {
		deletedAt = max(deletedAt, r.Timestamp)
		r.Timestamp = deletedAt
	}
	v := requests.classify(row.id, row.rowHash, rowHash{a.hash, a.hasHash}, a.hasValue)
	switch {
	case v == superseded, v == redundant, v == doubtful && !row.exists && x.matches(a):
		return v, nil
	case v == doubtful && row.exists:
		if foreign, ok := x.again.Extract(r.Key, row.value); ok {
			// The response may be from a former foreign key, so a match must not get its time.
			return v, x.again.subscribe(row.id, processor.Record[KF, Subscription[K]]{
				Key: foreign, Timestamp: row.at, Headers: r.Headers,
				Value: Subscription[K]{hash: row.hash, hasHash: true, instruction: respondAlways, key: r.Key, partition: x.e.TaskID().Partition},
			}, deletedAt)
		}
		*a, r.Timestamp = Response[R]{}, max(r.Timestamp, row.at)
	}
	return v, x.emit(r, row.value, row.exists)
}

// resolveVersion joins a response with the version of the row that it is for.
func (x *resolver[K, L, KF, R, VR]) resolveVersion(r processor.Record[K, Response[R]]) error {
	row, err := x.lookUp(r.Key)
	if err != nil {
		return err
	}
	versions, a := x.again.Versions, &r.Value
	age, version, err := versions.take(r.Key, a.hash, r.Timestamp)
	if err != nil {
		return op.Fail(x.name, processor.Process, err)
	}
	subscriber := unnumbered(a.hash)
	switch {
	case age == overtaken:
		return nil
	case age == earlier:
		return x.emitVersion(&r, row.id, version)
	case age == last && !x.again.Requests.isCurrent(row.id, row.rowHash, subscriber): // a crash has left the row at another version
		if err := x.emitVersion(&r, row.id, version); err != nil {
			return err
		}
	}
	a.hash, a.hasHash = subscriber.hash, subscriber.exists
	v, err := x.resolve(&r, &row)
	// A response to an earlier version would now undo this one.
	if age == last || age == unknown && (v == current || v == redundant) {
		if err := versions.settle(r.Key, r.Timestamp); err != nil {
			return op.Fail(x.name, processor.Process, err)
		}
	}
	return err
}

func (x *resolver[K, L, KF, R, VR]) emitVersion(r *processor.Record[K, Response[R]], id hash128, version entry) error {
	left, exists, err := x.again.Versions.decode(version)
	if err != nil {
		return op.Fail(x.name, processor.Process, err)
	}
	x.again.Requests.noteResult(id)
	return x.emit(r, left, exists)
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
