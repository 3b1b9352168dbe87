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

// Copying is what feeding followers takes.
type Copying struct {
	Clock env.Clock
	// Find returns a partition that this broker holds.
	Find func(id peer.PartitionID) (*partition.Partition, error)
	// Epoch is that of a broker's present life, 0 where it is not registered.
	Epoch func(node int32) int64
	// Level is the metadata.Broker.Level of a broker, 0 where it is not registered.
	Level func(node int32) int16
}

// maxFeed bounds what one answer brings of one partition, in bytes, but for a first batch that is larger.
const maxFeed = 1 << 20

// copyRoute answers peer.KeyCopy: it feeds the followers of another broker, each over a connection of its own.
func copyRoute(c Copying) route.Route {
	var mu sync.Mutex
	sessions := map[uint64]*session{} // by connection
	return route.NewPrivate(peer.KeyCopy, peer.Version, "PeerCopy", func(ctx context.Context, from *route.Session, _ int16, body []byte) (route.Response, *route.Pending, error) {
		mu.Lock()
		s := sessions[from.ConnID]
		if s == nil {
			s = &session{c: &c, feeds: map[peer.PartitionID]*feed{}}
			sessions[from.ConnID] = s
			context.AfterFunc(ctx, func() {
				mu.Lock()
				delete(sessions, from.ConnID)
				mu.Unlock()
				s.end()
			})
		}
		mu.Unlock()
		return s.handle(body)
	})
}

// session is what a leader knows of the followers at the other end of a connection.
type session struct {
	c       *Copying
	request peer.CopyRequest // the reader's

	mu      sync.Mutex
	ended   bool
	node    int32 // whose followers they are
	feeds   map[peer.PartitionID]*feed
	news    []*feed  // what there is something to tell of, each once
	ready   bool     // some of that is not to wait
	waiting *copying // the answer that waits for it
}

// feed is one partition of a session.
type feed struct {
	partition.Watch
	id      peer.PartitionID
	session *session
	from    *partition.Partition // nil where there is none

	// What follows is the session's to guard.
	epoch  int32
	next   int64 // the offset that the follower waits for, -1 while it has not asked
	told   int64 // the last high watermark
	start  int64 // of the log, as it was told last
	queued bool
	parted bool // it has to cut its log first
	again  bool // all of it, without saving anything
	at     isr.Tail
	err    error // why it gets nothing
}

// handle takes what a follower tells, and answers when there are records or it has waited long enough.
func (s *session) handle(body []byte) (route.Response, *route.Pending, error) {
	if err := s.request.Read(body); err != nil {
		return nil, nil, err
	}
	s.finish(nil)
	r := &s.request
	s.mu.Lock()
	s.node = r.Node
	s.mu.Unlock()
	a := &copying{session: s, left: max(int(r.MaxBytes), 1), level: s.c.Level(r.Node)}
	if now := s.c.Epoch(r.Node); now != r.Epoch {
		a.err = kerr.StaleBrokerEpoch
		return a, nil, nil
	}
	for i := range r.Parts {
		s.take(&r.Parts[i])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ready || r.MaxWait <= 0 || s.ended {
		return a, nil, nil
	}
	s.waiting = a
	a.timer = s.c.Clock.AfterFunc(time.Duration(r.MaxWait)*time.Millisecond, func() { s.finish(a) })
	return a, &a.pending, nil
}

// take brings one partition up to date with its follower.
func (s *session) take(ask *peer.CopyAsk) {
	f := s.find(ask)
	if f == nil {
		return
	}
	var at isr.Tail
	parted, err := false, f.err
	if err == nil {
		at, parted, err = f.from.Followed(s.request.Node, s.request.Epoch, ask.LeaderEpoch, ask.Tail, ask.Synced)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.again = errors.Is(err, partition.ErrCopyAgain); f.again {
		err = nil
	}
	f.epoch, f.at, f.parted, f.err = ask.LeaderEpoch, at, parted, err
	if ask.Wants {
		f.next = ask.Tail.End
	}
	if wake := parted || err != nil || f.due(); wake || f.behind() {
		s.tell(f, wake)
	}
}

// find returns the feed of a partition, or nil where the follower leaves it.
func (s *session) find(ask *peer.CopyAsk) *feed {
	s.mu.Lock()
	f := s.feeds[ask.PartitionID]
	if f != nil && (ask.Leave || f.err != nil) {
		delete(s.feeds, ask.PartitionID)
	}
	s.mu.Unlock()
	if f != nil && (ask.Leave || f.err != nil) {
		f.Cancel()
		f = nil
	}
	if f != nil || ask.Leave {
		return f
	}
	f = &feed{id: ask.PartitionID, session: s, next: -1}
	f.Watcher = f
	if f.from, f.err = s.c.Find(ask.PartitionID); f.err == nil {
		f.from.WatchEnd(&f.Watch)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended { // nobody else would cancel the watch
		f.Cancel()
		return nil
	}
	s.feeds[ask.PartitionID] = f
	return f
}

// due tells whether there are records for the follower, or an end to its waiting. The caller holds the session's mutex.
func (f *feed) due() bool {
	return f.next >= 0 && (f.from.EndOffset() > f.next || !f.from.Leads(f.epoch))
}

// behind tells whether the follower does not know yet how far the log is committed, or where it begins. The caller holds the
// session's mutex.
func (f *feed) behind() bool {
	return f.from.HighWatermark() > f.told || f.from.DeletedOffset() > f.start
}

// Advanced looks at the partition after an append, a commit, a deletion of records or a change of its leader. Nobody waits
// for a high watermark or the start of a log: they are told with the next answer.
func (f *feed) Advanced(*partition.Partition) {
	s := f.session
	s.mu.Lock()
	silent := f.err == nil && f.next >= 0 && f.from.Leads(f.epoch) && f.from.Silent(s.node)
	if silent {
		f.err = kerr.UnknownLeaderEpoch // has it come again
	}
	wake := silent || f.due()
	var a *copying
	if wake || f.behind() {
		a = s.tell(f, wake)
	}
	s.mu.Unlock()
	if a != nil {
		s.finish(a)
	}
}

// tell puts a feed on the list for the next answer, and returns the one that need not wait any longer. The caller holds
// the mutex.
func (s *session) tell(f *feed, wake bool) *copying {
	if !f.queued {
		f.queued = true
		s.news = append(s.news, f)
	}
	if !wake {
		return nil
	}
	s.ready = true
	return s.waiting
}

// finish ends the wait of an answer, nil for whichever waits.
func (s *session) finish(a *copying) {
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

// end lets go of all partitions.
func (s *session) end() {
	s.mu.Lock()
	feeds := s.feeds
	s.feeds, s.ended = map[peer.PartitionID]*feed{}, true
	s.mu.Unlock()
	for _, f := range feeds {
		f.Cancel()
	}
	s.finish(nil)
}

// copying is one answer.
type copying struct {
	session *session
	left    int   // bytes that it may still bring
	level   int16 // of the follower
	brings  bool  // it has some already
	err     error
	pending route.Pending
	timer   env.Timer
}

var _ route.Poll = (*copying)(nil)

// Hurry ends the wait.
func (a *copying) Hurry() { a.session.finish(a) }

// Respond appends what there is to tell.
func (a *copying) Respond(out *wire.Out) error {
	if r := peer.Refused(a.err); r != nil {
		out.Buf = append(binary.BigEndian.AppendUint16(out.Buf, uint16(r.Code)), r.Detail...)
		return nil
	}
	out.Buf = append(out.Buf, 0, 0)
	s := a.session
	s.mu.Lock()
	news := s.news
	s.news, s.ready = nil, false
	s.mu.Unlock()
	for i, f := range news {
		if a.left <= 0 || !a.append(out, f) {
			s.postpone(news[i:])
			break
		}
	}
	return nil
}

// postpone has the next answer begin with these partitions.
func (s *session) postpone(rest []*feed) {
	s.mu.Lock()
	rest[0].queued = true
	others := slices.DeleteFunc(s.news, func(f *feed) bool { return f == rest[0] }) // it may have been put there meanwhile
	s.news, s.ready = append(slices.Clip(rest), others...), true
	next := s.waiting // it was begun before these came back
	s.mu.Unlock()
	s.finish(next)
}

// append tells of one partition. It returns false, and tells nothing, where the next batch does not fit into this answer
// any more. The first one always does: else a large batch would never leave.
func (a *copying) append(out *wire.Out, f *feed) bool {
	s := a.session
	s.mu.Lock()
	f.queued = false
	next, err, node := f.next, f.err, s.node
	part := peer.CopyPart{PartitionID: f.id, LeaderEpoch: f.epoch, Parted: f.parted, At: f.at, HighWatermark: -1, LogStart: -1, Records: -1}
	part.Again = f.again
	if f.parted = false; part.Parted || err != nil {
		f.next = -1
	}
	s.mu.Unlock()
	var got partition.Feed
	if err == nil && !part.Parted {
		got, err = f.from.FeedTo(node, part.LeaderEpoch, next, min(maxFeed, a.left), !a.brings)
		part.HighWatermark, part.LogStart = got.HighWatermark, got.LogStart
	}
	s.mu.Lock()
	asked, nothing := next >= 0 && f.next == next, got.Range.Len() == 0 && got.LogStart <= next
	if asked && nothing && a.brings && f.due() {
		s.mu.Unlock()
		return false
	}
	a.extend(&part, f)
	f.told, f.start = part.HighWatermark, part.LogStart
	if asked && (err != nil || !nothing) {
		f.next, part.Records, part.At.End = -1, got.Range.Len(), next
	}
	s.mu.Unlock()
	part.Code = codeOf(err)
	out.Buf = part.Append(out.Buf)
	if part.Records <= 0 {
		got.Range.Release()
		return true
	}
	a.left, a.brings = a.left-part.Records, true
	out.Splice(got.Range)
	return true
}

// extend completes a part with what only later versions read. The caller holds the session's mutex.
func (a *copying) extend(part *peer.CopyPart, f *feed) {
	if a.level >= peer.KnowsCheckpoint && f.from != nil {
		part.Again, part.Purged = part.Again && part.Parted, f.from.PurgedOffset()
	} else {
		part.Again = false
	}
}

// codeOf is the code of an error that a follower gets. Whatever it does not know makes it come again.
func codeOf(err error) int16 {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Code
	}
	return kerr.KafkaStorageError.Code
}
