package joins

import (
	"fmt"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// In an inner join, an update without a match gets no response, so dropping a stale response can lose a retraction. If the right
// row is deleted while its left row is updated, the deletion's response is stale and the update has none: the old result stays.
//
// So when [Resolve] drops a response without a right row, it subscribes again and requires a response. That needs no state, and
// therefore holds across restarts. Forwarding the stale retraction instead could delete a newer result from another partition.

// maxAwaited limits the memory of [Retractions] in a backlog.
const maxAwaited = 1 << 16

// rowHash identifies the version of a left row, or its absence, that a subscription or a response belongs to.
type rowHash struct {
	hash   hash128
	exists bool
}

// awaited is a response that is due.
type awaited struct {
	rowHash

	repeated bool // [Resolve] has asked for it, and the row has had no update since
}

// Retractions tracks the left rows of one task that await a response which may retract their result. The updates of such a row
// require a response too, and it need not subscribe again until the last one arrives. This only saves repeated subscriptions,
// which a row that keeps changing would pile up. It is kept in memory: after a restart, a result may be emitted twice.
type Retractions[K any] struct {
	key     serde.Serde[K]
	topic   string
	buf     []byte
	awaited map[string]awaited // by serialized key
}

// NewRetractions returns the state that [Subscribe] and [Resolve] share in a task.
func (f *Foreign[K, L, KF, R]) NewRetractions(e *op.Env) *Retractions[K] {
	return &Retractions[K]{
		key: op.Retrying(e, apart(f.Key, "pk")), topic: op.Changelog(e.ApplicationID(), f.Store), awaited: map[string]awaited{},
	}
}

// find returns the response that a row awaits, if any, and selects the row for await and forget. Unless mayAwait is set, it does
// not serialize the key while no row awaits a response.
func (t *Retractions[K]) find(key K, mayAwait bool) (h awaited, ok bool, err error) {
	if !mayAwait && len(t.awaited) == 0 {
		return h, false, nil
	}
	if t.buf, err = t.key.Append(t.buf[:0], t.topic, key); err != nil {
		return h, false, fmt.Errorf("subscription key: %w", err)
	}
	h, ok = t.awaited[string(t.buf)]
	return h, ok, nil
}

func (t *Retractions[K]) await(h awaited) { t.awaited[string(t.buf)] = h }

func (t *Retractions[K]) forget() { delete(t.awaited, string(t.buf)) }

// prepare selects a row that has changed. It reports whether the row awaits a response, and whether to track its next one.
func (t *Retractions[K]) prepare(key K, moved, outer bool) (awaits, track bool, err error) {
	retracts := moved && !outer
	_, awaits, err = t.find(key, retracts)
	return awaits, awaits || retracts && len(t.awaited) < maxAwaited, err
}

// sendTracked sends a subscription of the selected row. If track is set, the row then awaits the response.
func sendTracked[K, KF any](
	t *Retractions[K], track bool, next op.Next[KF, Subscription[K]], r processor.Record[KF, Subscription[K]],
) error {
	err := next(r)
	if err == nil && track && r.Value.instruction != unsubscribe {
		t.await(awaited{rowHash: rowHash{r.Value.hash, r.Value.hasHash}})
	}
	return err
}

// Resubscriber is what [Resolve] needs to subscribe again in an inner join.
type Resubscriber[K, L, KF any] struct {
	*Retractions[K]
	Extract func(K, L) (KF, bool)
	Next    op.Next[KF, Subscription[K]] // the output of [Subscribe]
}

// observe notes a response whose hash differs from the row's or not. It reports whether the response is stale, and whether dropping
// it may lose a retraction.
//
// The hash of a row can change without an update, if its value is computed from the clock, for example. Every response would be
// stale, and the row would subscribe forever. So a retraction that answers a repeated subscription counts, unless an update followed.
func (t *Retractions[K]) observe(key K, response rowHash, differs, matched bool) (stale, lost bool, err error) {
	retracts := differs && !matched
	h, awaits, err := t.find(key, retracts)
	if err != nil || !awaits {
		return differs, retracts, err
	}
	if differs && h.rowHash != response {
		return true, false, nil
	}
	t.forget()
	if h.repeated {
		return differs && matched, false, nil
	}
	return differs, differs, nil
}

// subscribe requests a response for the row that was last observed.
func (s Resubscriber[K, L, KF]) subscribe(r processor.Record[KF, Subscription[K]], h rowHash) error {
	r.Value.hash, r.Value.hasHash, r.Value.instruction = h.hash, h.exists, respondAlways
	err := s.Next(r)
	if err == nil {
		s.await(awaited{h, true})
	}
	return err
}
