package apporacle

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/testing/apporacle/network"
)

// The interruptions that have hit a transaction.
const (
	killedInTransaction = "a kill inside a transaction"
	pausedInTransaction = "a pause beyond the session, inside a transaction"
)

// lastRequest returns a request with which an open transaction goes on.
func (r *run) lastRequest() kmsg.Key {
	return []kmsg.Key{kmsg.TxnOffsetCommit, kmsg.EndTxn}[r.rng.IntN(2)]
}

// killInTransaction kills an instance in the first transaction that it makes during some work, or after that. It stays away for a while.
func (r *run) killInTransaction(i *instance, work func()) {
	if i.process == nil {
		return
	}
	l := i.process.link
	l.Trap.Store(&network.Trap{Key: r.lastRequest(), F: func() { l.SetCut(true) }})
	work()
	if r.sleep(500 * time.Millisecond); l.Trap.Swap(nil) == nil {
		r.world.Count(killedInTransaction, 1)
	}
	r.kill(i)
	r.sleep(r.upTo(sessionTimeout))
}

// pauseInTransaction does the same with a pause, in which the connections stay open. The instance then sends what it was about to.
func (r *run) pauseInTransaction(i *instance, work func()) {
	if i.process == nil {
		return
	}
	l, d := i.process.link, sessionTimeout+r.upTo(sessionTimeout)
	r.note("%s is going to pause for %v", i.name, d)
	l.Trap.Store(&network.Trap{Key: r.lastRequest(), F: func() { l.Resumes.Store(time.Now().Add(d).UnixNano()) }})
	work()
	if r.sleep(500 * time.Millisecond); l.Trap.Swap(nil) == nil {
		r.world.Count(pausedInTransaction, 1)
	}
}
