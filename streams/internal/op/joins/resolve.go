package joins

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// Resubscriber is what [Resolve] needs to subscribe again.
type Resubscriber struct {
	Pending

	Extract op.Extractor
	Next    op.Next // the output of [Subscribe]
}

// subscribe requests a response for a row. See [request.deletedAt].
func (s Resubscriber) subscribe(id hash128, r op.Record, deletedAt int64) error {
	s.Requests.remove(id)
	err := s.Next(r)
	if err == nil {
		s.Requests.add(id, new(untyped.Get[Subscription](r.Value)), true, false)
		s.Requests.setDeletedAt(id, deletedAt)
	}
	return err
}

// Resolve joins each response with the left row that subscribed. It drops a response that may be for another version of the row, unless
// [Versions] has that.
func Resolve(
	e *op.Env, name string, f Foreign, rows op.Lookup, join op.Joiner, again Resubscriber,
	next op.Next,
) op.Next {
	x := &resolver{
		Foreign: f, e: e, name: name, rows: rows, hash: f.hasher(e, again.Versions != nil), join: join, again: again, next: next,
	}
	if again.Versions != nil {
		return x.resolveVersion
	}
	return func(r op.Record) error {
		row, err := x.lookUp(r.Key)
		if err == nil {
			_, err = x.resolve(&r, untyped.Get[Response](r.Value), &row)
		}
		return err
	}
}

type resolver struct {
	Foreign

	e     *op.Env
	name  string
	rows  op.Lookup
	hash  func(op.Value, bool) (hash128, bool, error)
	join  op.Joiner
	again Resubscriber
	next  op.Next
}

// leftRow is a row of the left table as it is now.
type leftRow struct {
	rowHash

	id    hash128 // see [Requests.rowID]
	value op.Value
	at    int64
}

func (x *resolver) lookUp(key op.Value) (row leftRow, err error) {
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
func (x *resolver) resolve(r *op.Record, a Response, row *leftRow) (verdict, error) {
	requests := x.again.Requests
	deletedAt := requests.byRow[row.id].deletedAt
	if !a.hasValue {
		deletedAt = max(deletedAt, r.Timestamp)
		r.Timestamp = deletedAt
	}
	v := requests.classify(row.id, row.rowHash, rowHash{a.hash, a.hasHash}, a.hasValue)
	switch {
	case v == superseded, v == redundant, v == doubtful && !row.exists && x.matches(&a):
		return v, nil
	case v == doubtful && row.exists:
		if foreign, ok := x.again.Extract(x.e.Values, r.Key, row.value); ok {
			// The response may be from a former foreign key, so a match must not get its time.
			s := Subscription{hash: row.hash, hasHash: true, instruction: respondAlways, key: r.Key, partition: x.e.TaskID().Partition}
			return v, x.again.subscribe(row.id, op.Record{Key: foreign, Value: s.in(x.e.Values), Timestamp: row.at, Headers: r.Headers}, deletedAt)
		}
		a, r.Timestamp = Response{}, max(r.Timestamp, row.at)
	}
	return v, x.emit(r, &a, row.value, row.exists)
}

// resolveVersion joins a response with the version of the row that it is for.
func (x *resolver) resolveVersion(r op.Record) error {
	row, err := x.lookUp(r.Key)
	if err != nil {
		return err
	}
	versions, a := x.again.Versions, untyped.Get[Response](r.Value)
	age, version, err := versions.take(r.Key, a.hash, r.Timestamp)
	if err != nil {
		return op.Fail(x.name, processor.Process, err)
	}
	subscriber := unnumbered(a.hash)
	switch {
	case age == overtaken:
		return nil
	case age == earlier:
		return x.emitVersion(&r, &a, row.id, version)
	case age == last && !x.again.Requests.isCurrent(row.id, row.rowHash, subscriber): // a crash has left the row at another version
		if err := x.emitVersion(&r, &a, row.id, version); err != nil {
			return err
		}
	}
	a.hash, a.hasHash = subscriber.hash, subscriber.exists
	v, err := x.resolve(&r, a, &row)
	// A response to an earlier version would now undo this one.
	if age == last || age == unknown && (v == current || v == redundant) {
		if err := versions.settle(r.Key, r.Timestamp); err != nil {
			return op.Fail(x.name, processor.Process, err)
		}
	}
	return err
}

func (x *resolver) emitVersion(r *op.Record, a *Response, id hash128, version entry) error {
	left, exists, err := x.again.Versions.decode(version)
	if err != nil {
		return op.Fail(x.name, processor.Process, err)
	}
	x.again.Requests.noteResult(id)
	return x.emit(r, a, left, exists)
}

func (x *resolver) emit(r *op.Record, a *Response, left op.Value, exists bool) error {
	out := op.Record{Key: r.Key, Timestamp: r.Timestamp, Headers: r.Headers, NullValue: !exists || !x.matches(a)}
	if !out.NullValue {
		out.Value = x.join(x.e.Values, r.Key, left, true, a.value, a.hasValue)
	}
	return x.next(out)
}

// matches reports whether a left row has a result with a response.
func (f *Foreign) matches(a *Response) bool { return a.hasValue || f.Outer }

// ResponsePartition returns the destination partition of a response.
func ResponsePartition(response op.Value) int32 { return untyped.Get[Response](response).partition }
