// Package statestore holds the state of one stream task in key-value, window, session and versioned stores. Stores have
// a typed API and store bytes.
//
// There are three layers. Operators use a typed view ([KeyValue], [Window], [Session], [Versioned]). Below it are the
// store's pending changes, a write-back cache that holds every change since the last apply. At the bottom is the task's
// [DB], which all of its stores share. Reads see the pending changes merged over the DB.
//
// To commit, the runtime does the following, in order:
//
//  1. It calls [Store.Flush] on every store, which sends changes to the changelog and the flush listener.
//  2. It commits its Kafka client.
//  3. It collects the changes of all stores into one [Batch] with [Store.Pending].
//  4. It writes that batch and the changelog positions with [DB.Apply].
//
// No change reaches the DB before it is committed, so there is nothing to roll back after a crash.
//
// A store and its typed views must only be used by the goroutine that runs the task. Any goroutine may read a DB and
// take snapshots of it.
package statestore

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
)

// Sentinel errors. They are returned wrapped, so test for them with [errors.Is].
var (
	// ErrClosed is returned by a store or DB that has been closed.
	ErrClosed = errors.New("closed")
	// ErrInUse means that another process or task has the directory open.
	ErrInUse = errors.New("state directory is in use")
	// ErrSpec means that a store specification is invalid.
	ErrSpec = errors.New("bad store specification")
	// ErrChanged means that the DB holds the store in a different layout. To recover, empty the directory and restore
	// from the changelog.
	ErrChanged = errors.New("store layout has changed")
	// ErrKind means that a store is not of the requested kind or lacks a required property.
	ErrKind = errors.New("wrong kind of store")
	// ErrCorrupt means that data in the DB or a changelog is not in the format that the store writes.
	ErrCorrupt = errors.New("corrupt bytes")
)

// Order is the direction of an iteration.
type Order bool

// Iteration orders. Keys are compared as bytes.
const (
	Ascending  Order = false
	Descending Order = true
)

// Pair is a raw key and value. Both slices are valid until the iteration advances.
type Pair struct{ Key, Value []byte }

// Engine opens databases, one for each task. It may be used from any goroutine.
type Engine interface {
	// Name returns the engine's short name, for use in messages.
	Name() string
	// Open opens the DB in dir, creating both if necessary. It returns ErrInUse if the directory is already open.
	Open(dir string) (DB, error)
}

// Reader reads from a DB. An iteration sees the data as of its start.
type Reader interface {
	// Get appends the value of key to dst. If the key does not exist, ok is false.
	Get(dst, key []byte) (value []byte, ok bool, err error)
	// Range iterates over the keys in [from, to). A nil bound is unbounded. An error is yielded as the last element.
	Range(from, to []byte, order Order) iter.Seq2[Pair, error]
}

// DB is the database of one task.
type DB interface {
	Reader
	// Apply writes the changes in b and the changelog positions atomically. It does not retain b. Depending on the
	// engine, a crash may lose recent applies, but it never loses one while keeping a later one.
	Apply(b *Batch, positions map[string]int64) error
	// Load is like Apply, but optimized for the large batches of a restore. It may append to b and sort it.
	Load(b *Batch, positions map[string]int64) error
	// Position returns the last applied position of each changelog topic, which is the offset of the next record to
	// restore.
	Position() (map[string]int64, error)
	// Snapshot returns a view that later applies do not change.
	Snapshot() (Snapshot, error)
	// Close makes everything applied durable and closes the DB.
	Close() error
}

// Snapshot is a point-in-time view of a DB. It is valid until it is closed.
type Snapshot interface {
	Reader
	// Close releases the snapshot's resources.
	Close() error
}

// Kind is the type of a store.
type Kind int

// The store kinds.
const (
	KindKeyValue Kind = iota
	KindWindow
	KindSession
	KindVersioned
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case KindKeyValue:
		return "key-value"
	case KindWindow:
		return "window"
	case KindSession:
		return "session"
	case KindVersioned:
		return "versioned"
	default:
		return fmt.Sprintf("kind(%d)", int(k))
	}
}

// Forever is the retention, in milliseconds, of a store whose rows never expire.
const Forever int64 = math.MaxInt64

// NoTimestamp is the timestamp of a change or row that has none.
const NoTimestamp int64 = -1

// Spec describes a store.
type Spec struct {
	Name             string
	Kind             Kind
	RetentionMs      int64 // rows (or replaced versions) older than stream time minus this expire; unused by key-value stores
	WindowSizeMs     int64 // window stores only
	RetainDuplicates bool  // window stores: a put never replaces a row
	Timestamped      bool  // key-value and window stores: rows keep the timestamp of their last change; required for versioned stores
	Logged           bool  // the store has a changelog
	Cached           bool  // the store remembers old values between flushes, which a flush listener requires
	Held             bool  // manual expiry for window and session stores: rows expire only through Expire, not as stream time advances
	SegmentMs        int64 // window and session stores: the segment interval, which is the unit of expiry and lookup; 0 selects a default
	TTLMs            int64 // timestamped key-value stores: the streams runtime deletes a row this long after its timestamp; 0 for never
}

// Changelog receives the changes of logged stores.
type Changelog interface {
	// Log records one change in the changelog format of Kafka Streams. A nil value is a tombstone. The slices are only
	// valid during the call. The timestamp is in milliseconds; if it is NoTimestamp, the changelog chooses one.
	Log(store string, key, value []byte, timestamp int64) error
}

// Store is the untyped interface through which the runtime manages a store. Create one with [Open].
type Store interface {
	// Name returns the name of the store.
	Name() string
	// Spec returns the specification that the store was opened with.
	Spec() Spec
	// Flush sends the changes since the last flush to the changelog and, if the store is cached, to the flush listener.
	// Only the last change of each key is sent, in the order in which the keys were last written. Writes that the
	// listener makes to this store are flushed too. After an error the caller must call Discard.
	Flush() error
	// Dirty reports whether there are unflushed changes.
	Dirty() bool
	// Writes returns the number of changes since the store was opened, excluding those made by Restore.
	Writes() uint64
	// Restore adds one changelog record as an already flushed change. It calls neither the changelog nor the listener.
	Restore(key, value []byte, timestamp int64) error
	// Pending moves all flushed changes to b. Reads do not see them again until b is applied. Changes made since the
	// last flush stay in the store.
	Pending(b *Batch)
	// PendingBytes returns the approximate memory usage of the pending changes.
	PendingBytes() int
	// Discard drops every change that Pending has not yet moved to a batch.
	Discard()
	// Close drops the pending changes. It does not close the DB.
	Close() error
}

// Row is one entry of a store. In a key-value store, Start and End are zero. In a versioned store they are the
// version's validity interval. Timestamp is NoTimestamp if the store does not keep timestamps. All times are in
// milliseconds.
type Row[K, V any] struct {
	Key        K
	Value      V
	Start, End int64
	Timestamp  int64
}

// Change is passed to a flush listener. It holds a key's value as of the last flush and its current value. Either may
// be absent.
type Change[K, V any] struct {
	Key            K
	Start, End     int64 // bounds of the window or session
	Old, New       V
	HasOld, HasNew bool
	Timestamp      int64 // timestamp of the last change
}

// KeyValue is a typed key-value store. Keys are ordered by their encoded bytes.
//
// Stores of every kind may be written during an iteration. The iteration sees changes to rows that it has not reached
// yet, and does not revisit rows that it has passed. It ends at the stream time of its start. The task must not commit during an iteration.
type KeyValue[K, V any] interface {
	// Get returns the value of a key.
	Get(key K) (value V, ok bool, err error)
	// GetAt returns the value of a key and its timestamp, which is NoTimestamp if the store does not keep timestamps.
	GetAt(key K) (value V, timestamp int64, ok bool, err error)
	// GetFlushed is like GetAt, but a cached store returns the value as of the last flush, which is the last one that
	// its flush listener received.
	GetFlushed(key K) (value V, timestamp int64, ok bool, err error)
	// Put sets the value of a key, without a timestamp. In a store with a TTL, the row gets the current stream time.
	Put(key K, value V) error
	// PutAt sets the value and timestamp of a key.
	PutAt(key K, value V, timestamp int64) error
	// PutIfAbsent sets the value of a key unless it has one, in which case it returns the existing value.
	PutIfAbsent(key K, value V) (old V, present bool, err error)
	// Delete removes a key if it exists.
	Delete(key K) error
	// DeleteAt is like Delete, but passes a timestamp to the changelog and the listener.
	DeleteAt(key K, timestamp int64) error
	// Range iterates over the keys in [from, to].
	Range(from, to K, order Order) iter.Seq2[Row[K, V], error]
	// Prefix iterates over the keys whose encoding starts with prefix.
	Prefix(prefix []byte, order Order) iter.Seq2[Row[K, V], error]
	// All iterates over all keys.
	All(order Order) iter.Seq2[Row[K, V], error]
	// OnFlush sets the flush listener. The store must be cached and must not have a listener yet.
	OnFlush(f func(Change[K, V]) error) error
}

// Window is a typed window store, whose rows are identified by key and window start. The store's stream time is the
// largest start that has been put or deleted. Rows that start at or before stream time minus the retention are expired, and writes
// to them are ignored.
type Window[K, V any] interface {
	// Time returns the store's stream time, or NoTimestamp before the first put.
	Time() int64
	// Get returns the row for a key and window start. If the store retains duplicates, it returns the first one.
	Get(key K, start int64) (value V, timestamp int64, ok bool, err error)
	// GetFlushed is like Get, but as of the last flush; see [KeyValue]. It also finds rows that have expired since the
	// last apply.
	GetFlushed(key K, start int64) (value V, timestamp int64, ok bool, err error)
	// Put sets the row for a key and window start, or adds one if the store retains duplicates. If the window has
	// expired, Put does nothing and stored is false.
	Put(key K, start int64, value V, timestamp int64) (stored bool, err error)
	// Delete removes the row for a key and window start. It does nothing if the store retains duplicates.
	Delete(key K, start, timestamp int64) error
	// Fetch iterates over the rows of a key that start in [from, to], ordered by start and then by arrival.
	Fetch(key K, from, to int64, order Order) iter.Seq2[Row[K, V], error]
	// FetchAll iterates over the rows of all keys that start in [from, to]. The rows of one key are ordered by start,
	// but keys may be interleaved.
	FetchAll(from, to int64, order Order) iter.Seq2[Row[K, V], error]
	// All is FetchAll without time bounds.
	All(order Order) iter.Seq2[Row[K, V], error]
	// Expire drops the rows that start before the given time. It requires Spec.Held. The next apply removes them from
	// the DB.
	Expire(before int64) error
	// OnFlush sets the flush listener; see [KeyValue].
	OnFlush(f func(Change[K, V]) error) error
}

// Session is a typed session store, whose rows are identified by key, session start and session end (both inclusive).
// The store's stream time is the largest end that has been put or removed. Sessions that end at or before stream time minus the
// retention are expired, and writes to them are ignored.
type Session[K, V any] interface {
	// Get returns one session.
	Get(key K, start, end int64) (value V, ok bool, err error)
	// GetFlushed is like Get, but as of the last flush; see [KeyValue]. It also finds sessions that have expired since
	// the last apply.
	GetFlushed(key K, start, end int64) (value V, ok bool, err error)
	// Put sets the value of a session, unless it has expired.
	Put(key K, start, end int64, value V) (stored bool, err error)
	// Remove deletes a session.
	Remove(key K, start, end int64) error
	// FetchSessions iterates over the sessions of a key that end at or after earliestEnd
	// and start at or before latestStart, ordered by end and then by start.
	FetchSessions(key K, earliestEnd, latestStart int64, order Order) iter.Seq2[Row[K, V], error]
	// FetchAll iterates over the sessions of all keys that end in [from, to]. The sessions of one key are ordered by
	// end, but keys may be interleaved.
	FetchAll(from, to int64, order Order) iter.Seq2[Row[K, V], error]
	// All is FetchAll without time bounds.
	All(order Order) iter.Seq2[Row[K, V], error]
	// Expire drops the sessions that end before the given time. It requires Spec.Held. The next apply removes them from
	// the DB.
	Expire(before int64) error
	// OnFlush sets the flush listener; see [KeyValue].
	OnFlush(f func(Change[K, V]) error) error
}

// Versioned is a typed store that retains past versions of each key (KIP-889). A version is valid from its timestamp
// until that of the next version. A deletion is a version without a value.
//
// The store's stream time is the largest timestamp that has been put, and its history starts at stream time minus the
// retention. Older writes are ignored, and versions that ended earlier expire. The latest version of a key never expires.
type Versioned[K, V any] interface {
	// Get returns the latest version of a key, unless that is a deletion.
	Get(key K) (row Row[K, V], ok bool, err error)
	// GetAsOf returns the version of a key that was valid at the given time. For a time before the start of the
	// history, only the latest version can be returned.
	GetAsOf(key K, at int64) (row Row[K, V], ok bool, err error)
	// Put adds a version, or replaces the one with the same timestamp. Versions may be put out of order. Put returns
	// the time until which the version is valid, which is Forever for the latest. If the version is older than the
	// history, Put does nothing and stored is false.
	Put(key K, value V, at int64) (until int64, stored bool, err error)
	// Delete is like Put for a version without a value.
	Delete(key K, at int64) (until int64, stored bool, err error)
	// Versions iterates, in timestamp order, over the versions of a key that were valid at any time in [from, to].
	Versions(key K, from, to int64, order Order) iter.Seq2[Row[K, V], error]
	// Range iterates over the latest versions of the keys in [from, to].
	Range(from, to K, order Order) iter.Seq2[Row[K, V], error]
	// Prefix iterates over the latest versions of the keys whose encoding starts with prefix.
	Prefix(prefix []byte, order Order) iter.Seq2[Row[K, V], error]
	// All iterates over the latest versions of all keys.
	All(order Order) iter.Seq2[Row[K, V], error]
}

// Codec encodes the keys or values of a store.
type Codec[T any] interface {
	// Append appends the encoding of v to dst and returns the extended slice.
	Append(dst []byte, v T) ([]byte, error)
	// Decode decodes the output of Append. The result must not share memory with b.
	Decode(b []byte) (T, error)
}

// check returns an error if the specification is invalid.
func (s Spec) check() error {
	if what := cmp.Or(s.invalidReason(), s.invalidTTLReason()); what != "" {
		return fmt.Errorf("%w: %s store %q: %s", ErrSpec, s.Kind, s.Name, what)
	}
	return nil
}

func (s Spec) invalidReason() string {
	switch {
	case s.Name == "":
		return "no name"
	case s.Kind < KindKeyValue || s.Kind > KindVersioned:
		return "unknown kind"
	case s.Kind == KindVersioned:
		return s.invalidVersionedReason()
	case s.Kind != KindKeyValue && s.RetentionMs <= 0:
		return "retention is not positive"
	case s.Kind == KindWindow && s.WindowSizeMs < 0:
		return "window size is negative"
	case s.Kind == KindSession && s.Timestamped:
		return "session stores cannot be timestamped"
	case s.Kind != KindWindow && s.RetainDuplicates:
		return "only window stores retain duplicates"
	case s.RetainDuplicates && s.Cached:
		return "duplicates cannot be cached"
	default:
		return s.invalidSegmentsReason()
	}
}

func (s Spec) invalidTTLReason() string {
	if s.TTLMs < 0 || s.TTLMs > 0 && (s.Kind != KindKeyValue || !s.Timestamped) {
		return "only timestamped key-value stores support TTLMs, and it must not be negative"
	}
	return ""
}

func (s Spec) invalidSegmentsReason() string {
	switch {
	case s.SegmentMs < 0, s.Kind == KindKeyValue && s.segmented():
		return "only window and session stores support Held and SegmentMs, and SegmentMs must not be negative"
	default:
		return ""
	}
}

func (s Spec) segmented() bool { return s.Held || s.SegmentMs != 0 }

func (s Spec) invalidVersionedReason() string {
	switch {
	case s.RetentionMs < 0:
		return "history retention is negative"
	case !s.Timestamped, s.Cached, s.RetainDuplicates, s.segmented():
		return "versioned stores must be Timestamped and do not support Cached, RetainDuplicates, Held or SegmentMs"
	default:
		return ""
	}
}
