package peers

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// Replication holds the dependencies of the replication handlers.
type Replication struct {
	Clock env.Clock
	// Find returns a partition that this broker hosts.
	Find func(id peer.PartitionID) (*partition.Partition, error)
	// Epoch returns a broker's current epoch, or 0 if it is not registered.
	Epoch func(node int32) int64
	// Level returns a broker's metadata.Broker.Level, or 0 if it is not registered.
	Level func(node int32) int16
}

// maxPartitionBytes limits the bytes of one partition in one response. The first batch may exceed it.
const maxPartitionBytes = 1 << 20

// fetchRoute handles replica fetches. Each connection from a follower broker has its own session.
func fetchRoute(c Replication) route.Route {
	var mu sync.Mutex
	sessions := map[uint64]*session{} // by connection
	return route.NewPrivate(peer.KeyReplicaFetch, peer.Version, "PeerCopy", func(ctx context.Context, from *route.Session, _ int16, body []byte) (route.Response, *route.Pending, error) {
		mu.Lock()
		s := sessions[from.ConnID]
		if s == nil {
			s = &session{c: &c, partitions: map[peer.PartitionID]*sessionPartition{}}
			sessions[from.ConnID] = s
			context.AfterFunc(ctx, func() {
				mu.Lock()
				delete(sessions, from.ConnID)
				mu.Unlock()
				s.close()
			})
		}
		mu.Unlock()
		return s.handle(body)
	})
}

// session is the leader's fetch state for one follower connection.
type session struct {
	c       *Replication
	request peer.ReplicaFetchRequest // used only by the connection's reader

	mu         sync.Mutex
	closed     bool
	node       int32 // the follower broker
	partitions map[peer.PartitionID]*sessionPartition
	queue      []*sessionPartition // partitions for the next response, without duplicates
	ready      bool                // at least one of them needs an immediate response
	waiting    *fetchResponse      // the response that is long-polling
}

// sessionPartition is the state of one partition in a session.
type sessionPartition struct {
	partition.Watch
	id        peer.PartitionID
	session   *session
	partition *partition.Partition // nil if this broker does not host it

	// The fields below are guarded by session.mu.
	epoch             int32
	next              int64 // the follower's fetch offset; -1 while it has no fetch outstanding
	sentHighWatermark int64 // the high watermark last sent
	sentLogStart      int64 // the log start offset last sent
	queued            bool
	diverged          bool // the follower must truncate first
	resync            bool // it must truncate its whole log, without saving any records
	at                isr.Tail
	err               error // the error to return for this partition
}

// handle records the follower's progress, and responds once there are records or MaxWait has passed.
func (s *session) handle(body []byte) (route.Response, *route.Pending, error) {
	if err := s.request.Read(body); err != nil {
		return nil, nil, err
	}
	s.finish(nil)
	r := &s.request
	s.mu.Lock()
	s.node = r.Node
	s.mu.Unlock()
	a := &fetchResponse{session: s, remaining: max(int(r.MaxBytes), 1), level: s.c.Level(r.Node)}
	if current := s.c.Epoch(r.Node); current != r.Epoch {
		a.err = kerr.StaleBrokerEpoch
		return a, nil, nil
	}
	for i := range r.Partitions {
		s.updatePartition(&r.Partitions[i])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ready || r.MaxWait <= 0 || s.closed {
		return a, nil, nil
	}
	s.waiting = a
	a.timer = s.c.Clock.AfterFunc(time.Duration(r.MaxWait)*time.Millisecond, func() { s.finish(a) })
	return a, &a.pending, nil
}

// updatePartition applies the follower's request for one partition.
func (s *session) updatePartition(entry *peer.ReplicaFetchPartition) {
	f := s.findPartition(entry)
	if f == nil {
		return
	}
	var at isr.Tail
	diverged, err := false, f.err
	if err == nil {
		at, diverged, err = f.partition.RecordFollowerFetch(s.request.Node, s.request.Epoch, entry.LeaderEpoch, entry.Tail, entry.Synced)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.resync = errors.Is(err, partition.ErrResync); f.resync {
		err = nil
	}
	f.epoch, f.at, f.diverged, f.err = entry.LeaderEpoch, at, diverged, err
	if entry.WantRecords {
		f.next = entry.Tail.End
	}
	if wake := diverged || err != nil || f.needsResponse(); wake || f.offsetsStale() {
		s.enqueue(f, wake)
	}
}

// findPartition returns the session state of a partition, creating it if needed, or nil if the follower removes it.
func (s *session) findPartition(entry *peer.ReplicaFetchPartition) *sessionPartition {
	s.mu.Lock()
	f := s.partitions[entry.PartitionID]
	if f != nil && (entry.Remove || f.err != nil) {
		delete(s.partitions, entry.PartitionID)
	}
	s.mu.Unlock()
	if f != nil && (entry.Remove || f.err != nil) {
		f.Cancel()
		f = nil
	}
	if f != nil || entry.Remove {
		return f
	}
	f = &sessionPartition{id: entry.PartitionID, session: s, next: -1}
	f.Watcher = f
	if f.partition, f.err = s.c.Find(entry.PartitionID); f.err == nil {
		f.partition.WatchEnd(&f.Watch)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed { // nothing else would cancel the watch
		f.Cancel()
		return nil
	}
	s.partitions[entry.PartitionID] = f
	return f
}

// needsResponse reports whether an outstanding fetch has records or lost its leader. The caller holds session.mu.
func (f *sessionPartition) needsResponse() bool {
	return f.next >= 0 && (f.partition.EndOffset() > f.next || !f.partition.Leads(f.epoch))
}

// offsetsStale reports whether the high watermark or log start offset has advanced since it was last sent. The caller
// holds session.mu.
func (f *sessionPartition) offsetsStale() bool {
	return f.partition.HighWatermark() > f.sentHighWatermark || f.partition.DeletedOffset() > f.sentLogStart
}

// Advanced checks the partition after an append, a commit, a deletion of records or a leader change. A new high
// watermark or log start offset does not end a long poll; it is sent with the next response.
func (f *sessionPartition) Advanced(*partition.Partition) {
	s := f.session
	s.mu.Lock()
	awaitsFetch := f.err == nil && f.next >= 0 && f.partition.Leads(f.epoch) && f.partition.AwaitsFetch(s.node)
	if awaitsFetch {
		f.err = kerr.UnknownLeaderEpoch // makes the follower fetch again
	}
	wake := awaitsFetch || f.needsResponse()
	var a *fetchResponse
	if wake || f.offsetsStale() {
		a = s.enqueue(f, wake)
	}
	s.mu.Unlock()
	if a != nil {
		s.finish(a)
	}
}

// enqueue adds a partition to the next response. If wake is set, it returns the waiting response, if any, which should
// be completed now. The caller holds the mutex.
func (s *session) enqueue(f *sessionPartition, wake bool) *fetchResponse {
	if !f.queued {
		f.queued = true
		s.queue = append(s.queue, f)
	}
	if !wake {
		return nil
	}
	s.ready = true
	return s.waiting
}

// finish ends the long poll of a response, or of whichever response is waiting if none is given.
func (s *session) finish(a *fetchResponse) {
	s.mu.Lock()
	if a == nil {
		a = s.waiting
	}
	if a == nil || s.waiting != a {
		s.mu.Unlock()
		return
	}
	s.waiting = nil
	s.mu.Unlock()
	a.timer.Stop()
	a.pending.Complete()
}

// close cancels the watches on all partitions.
func (s *session) close() {
	s.mu.Lock()
	partitions := s.partitions
	s.partitions, s.closed = map[peer.PartitionID]*sessionPartition{}, true
	s.mu.Unlock()
	for _, f := range partitions {
		f.Cancel()
	}
	s.finish(nil)
}

// fetchResponse is the response to one replica fetch.
type fetchResponse struct {
	session    *session
	remaining  int   // remaining byte budget
	level      int16 // of the follower
	hasRecords bool  // records have been added already
	err        error
	pending    route.Pending
	timer      env.Timer
}

var _ route.LongPoll = (*fetchResponse)(nil)

// ForceComplete ends the long poll.
func (a *fetchResponse) ForceComplete() { a.session.finish(a) }

// Respond encodes the queued partitions.
func (a *fetchResponse) Respond(out *wire.Out) error {
	if r := peer.NewRefusal(a.err); r != nil {
		out.Buf = append(binary.BigEndian.AppendUint16(out.Buf, uint16(r.Code)), r.Detail...)
		return nil
	}
	out.Buf = append(out.Buf, 0, 0)
	s := a.session
	s.mu.Lock()
	queue := s.queue
	s.queue, s.ready = nil, false
	s.mu.Unlock()
	for i, f := range queue {
		if a.remaining <= 0 || !a.appendPartition(out, f) {
			s.postpone(queue[i:])
			break
		}
	}
	return nil
}

// postpone puts these partitions first in the next response.
func (s *session) postpone(rest []*sessionPartition) {
	s.mu.Lock()
	rest[0].queued = true
	others := slices.DeleteFunc(s.queue, func(f *sessionPartition) bool { return f == rest[0] }) // it may have been requeued
	s.queue, s.ready = append(slices.Clip(rest), others...), true
	next := s.waiting // it started waiting before these were requeued
	s.mu.Unlock()
	s.finish(next)
}

// appendPartition encodes one partition. If its next batch does not fit in this response, it encodes nothing and returns
// false. The first batch of a response always fits; otherwise an oversized batch could never be replicated.
func (a *fetchResponse) appendPartition(out *wire.Out, f *sessionPartition) bool {
	s := a.session
	s.mu.Lock()
	f.queued = false
	next, err, node := f.next, f.err, s.node
	part := peer.ReplicaFetchResult{PartitionID: f.id, LeaderEpoch: f.epoch, Diverged: f.diverged, At: f.at, HighWatermark: -1, LogStart: -1, Records: -1}
	part.Refetch = f.resync
	if f.diverged = false; part.Diverged || err != nil {
		f.next = -1
	}
	s.mu.Unlock()
	var got partition.FollowerRead
	if err == nil && !part.Diverged {
		got, err = f.partition.ReadForFollowerChecked(node, part.LeaderEpoch, next, min(maxPartitionBytes, a.remaining), !a.hasRecords)
		part.HighWatermark, part.LogStart = got.HighWatermark, got.LogStart
	}
	s.mu.Lock()
	fetching, empty := next >= 0 && f.next == next, got.Range.Len() == 0 && got.LogStart <= next
	if fetching && empty && a.hasRecords && f.needsResponse() {
		s.mu.Unlock()
		return false
	}
	a.addNewerFields(&part, f)
	f.sentHighWatermark, f.sentLogStart = part.HighWatermark, part.LogStart
	if fetching && (err != nil || !empty) {
		f.next, part.Records, part.At.End = -1, got.Range.Len(), next
	}
	s.mu.Unlock()
	part.Code = codeOf(err)
	out.Buf = part.Append(out.Buf)
	if part.Records <= 0 {
		got.Range.Release()
		return true
	}
	a.remaining, a.hasRecords = a.remaining-part.Records, true
	out.Splice(got.Range)
	return true
}

// addNewerFields sets the fields that only newer followers can read. The caller holds session.mu.
func (a *fetchResponse) addNewerFields(part *peer.ReplicaFetchResult, f *sessionPartition) {
	if a.level >= peer.CheckpointLevel && f.partition != nil {
		part.Refetch, part.Purged = part.Refetch && part.Diverged, f.partition.PurgedOffset()
	} else {
		part.Refetch = false
	}
}

// codeOf returns the error code to send to a follower. Non-Kafka errors become KAFKA_STORAGE_ERROR, which it retries.
func codeOf(err error) int16 {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Code
	}
	return kerr.KafkaStorageError.Code
}
