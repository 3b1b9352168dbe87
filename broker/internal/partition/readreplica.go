package partition

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A consumer with a rack reads from a follower in that rack (KIP-392). The leader redirects it, and the follower serves it
// up to the high watermark that it has learned.
//
// The invariant: a follower returns committed records or sends the consumer back. It never reports that an offset is out
// of range. For example, each replica applies retention on its own, so a follower's log may start at 100 and the leader's
// at 80. A consumer at 90 that got OFFSET_OUT_OF_RANGE might reset its position, although its records exist.
//
// The leader must not redirect that consumer again immediately. So the follower reports that it has declined a read, and
// the leader suspends redirects to it. Reporting the log start instead, as Kafka does, would cover only this example, and
// not a follower with a damaged segment, stale metadata or no lease.

const (
	// redirectBackoff is how long a leader sends no consumers to a follower that has declined a read.
	redirectBackoff = 10 * time.Second
	// readerTimeout is how long after its last read a follower still asks for every new high watermark.
	readerTimeout = 30 * time.Second
)

// Rack is the location of a consumer.
type Rack interface {
	// Near reports whether the consumer should prefer a broker for this partition. It must not block.
	Near(p *Partition, broker int32) bool
}

// Link tracks whether replication between two brokers works. All partitions that they replicate share it, so that an idle
// partition costs nothing. The ISR cannot replace it: an idle follower that is cut off from its leader stays in the ISR,
// even if it has missed the last high watermark. The zero value is down.
type Link struct {
	mu    sync.Mutex
	until time.Time
}

// SetDeadline makes the link count as up until the given time.
func (l *Link) SetDeadline(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = until
}

func (l *Link) up(now time.Time) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Before(l.until)
}

// readReplica is the leader's state for redirecting consumers to one follower, during one leader epoch.
type readReplica struct {
	id             int32
	link           *Link
	suspendedUntil time.Time
	used           bool // a consumer was redirected to it
}

// SetFollowerLink records the link over which a follower fetches in the current leader epoch, and whether the follower has
// just declined a read.
func (p *Partition) SetFollowerLink(follower int32, link *Link, declined bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.readReplicas, func(r readReplica) bool { return r.id == follower })
	if i < 0 {
		i = len(p.readReplicas)
		p.readReplicas = append(p.readReplicas, readReplica{id: follower})
	}
	p.readReplicas[i].link = link
	if declined {
		p.readReplicas[i].suspendedUntil = p.env.Clock.Now().Add(redirectBackoff)
	}
}

// selectReplica returns the follower that a consumer should read from, or false if the leader serves it. Like Kafka's
// RackAwareReplicaSelector, it prefers the leader, and then the longest log in the consumer's rack.
func (p *Partition) selectReplica(rack Rack, offset int64) (int32, bool) {
	if offset < p.log.StartOffset() || offset > p.hw.Load() || rack.Near(p, p.nodeID) {
		return -1, false
	}
	now := p.env.Clock.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	var best *readReplica
	longest := offset - 1
	for i := range p.readReplicas {
		r := &p.readReplicas[i]
		if end := p.replicas.ReadableEnd(r.id); end > longest && !now.Before(r.suspendedUntil) && rack.Near(p, r.id) && r.link.up(now) {
			best, longest = r, end
		}
	}
	if best == nil || p.leaseExpired() {
		return -1, false
	}
	best.used = true
	return best.id, true
}

// hasStrandedReaders reports whether consumers were redirected to a follower that has since left the ISR. The leader then
// requests a new leader epoch: a dead follower cannot send them back, and franz-go retries it for 30 minutes unless the
// epoch changes. A new epoch whenever an ISR shrinks would be simpler, but would interrupt the clients of all the other
// partitions too. The caller holds the mutex.
func (p *Partition) hasStrandedReaders() bool {
	return slices.ContainsFunc(p.readReplicas, func(r readReplica) bool {
		return r.used && !slices.Contains(p.replicas.State().ISR, r.id)
	})
}

// followerReads is a follower's state for serving consumers.
type followerReads struct {
	link        atomic.Pointer[Link] // to the leader
	lastRead    atomic.Int64         // in Unix nanoseconds; 0 for never
	reported    atomic.Bool          // the last report said that there are readers
	declined    atomic.Bool          // a read was declined since the last report
	reportDue   atomic.Bool
	truncations atomic.Uint32 // incremented under the partition's mutex, before each truncation
}

// SetLeaderLink sets the link over which this follower fetches.
func (p *Partition) SetLeaderLink(link *Link) { p.reads.link.Store(link) }

// ReadReportDue reports whether a follower should send TakeReadReport to its leader even if its log has not changed.
func (p *Partition) ReadReportDue() bool { return p.reads.reportDue.Load() }

// TakeReadReport reports whether consumers read from this follower, and whether it has declined a read since the last call.
func (p *Partition) TakeReadReport() (hasReaders, declined bool) {
	p.reads.reportDue.Store(false)
	p.reads.reported.Store(false) // first, so that a concurrent read is either seen below or requests another report
	if last := p.reads.lastRead.Load(); last != 0 {
		hasReaders = p.watchers.count.Load() > 0 || p.env.Clock.Now().Sub(time.Unix(0, last)) < readerTimeout
		p.reads.reported.Store(hasReaders)
	}
	return hasReaders, p.reads.declined.Swap(false)
}

// requestReadReport wakes the replica fetcher.
func (p *Partition) requestReadReport() {
	if !p.reads.reportDue.Swap(true) {
		p.replicaWatchers.notify(p)
	}
}

// readAsFollower serves a consumer, or returns NOT_LEADER_OR_FOLLOWER to send it back to the leader.
func (p *Partition) readAsFollower(epoch int32, r ReadRequest) (ReadResult, error) {
	now, truncations := p.env.Clock.Now(), p.reads.truncations.Load()
	if p.servesReads(epoch, now) {
		res, err := p.readLog(r)
		if err == nil && p.reads.truncations.Load() == truncations { // otherwise the offsets may not match the records
			p.reads.lastRead.Store(now.UnixNano())
			if !p.reads.reported.Load() {
				p.requestReadReport()
			}
			return res, nil
		}
		if err == nil {
			res.Range.Release()
		}
	}
	p.reads.declined.Store(true)
	p.requestReadReport()
	return ReadResult{HighWatermark: -1, LastStable: -1, LogStart: -1}, p.notLeading()
}

// servesReads reports whether this follower is intact and current. Without a lease it may have left the ISR unknowingly.
func (p *Partition) servesReads(epoch int32, now time.Time) bool {
	if _, gap := p.log.Gap(); gap || !p.reads.link.Load().up(now) || p.hasLease != nil && !p.hasLease() {
		return false
	}
	if p.Tiered() && p.remote.Load().End < p.log.StartOffset() { // it has learned the local start before the head, and lacks the log start
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.checkFollowing(epoch) == nil && p.followerState.InISR && !p.stateLost.Load()
}
