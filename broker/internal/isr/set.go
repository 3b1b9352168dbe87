// Package isr decides what the replicas of one partition have in common: how far all of them have the
// log (the high watermark), which of them keep up (the in-sync set), and where the log of a follower parts
// from its leader's.
//
// Whoever leads a partition has a Set for as long as its epoch lasts:
//
//	s := replica.Lead(self, state, own, highWatermark, rules, now)
//	s.Own(progress)                    // after each append and each sync
//	s.Fetched(id, life, progress, now) // when a follower asks for what lies behind its log
//	ask := s.Review(now, lives)        // now and then: the in-sync set to ask the controller for
//	s.Update(state)                    // when the metadata says something new
//	s.HighWatermark()
//
// One rule carries the rest: a replica that may be in the in-sync set counts, whatever the leader has heard. A
// request for another set may have been granted although its answer was lost. Any member can become the next
// leader, so the high watermark never passes what one of them has.
package isr

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// Progress is how far the log of a replica reaches.
type Progress struct {
	End    int64 // the offset of the next record
	Synced int64 // everything before it is on the replica's disk
}

// Rules are what the configuration says about the replicas of a partition.
type Rules struct {
	// Synced has a replica count for what is on its disk; else it counts for what is in its log.
	Synced bool
	// MinInSync is how many replicas must be in sync before anything is committed. It is never more than
	// there are replicas.
	MinInSync int
	// MaxLag is how long a replica may be behind before it is asked out of the in-sync set.
	MaxLag time.Duration
}

// Set is what a leader knows of the replicas of its partition during one epoch. It is not safe for
// concurrent use.
type Set struct {
	self      int32
	rules     Rules
	state     metadata.Partition // as the metadata has it
	own       Progress
	begin     int64 // the log end when the epoch began: whatever earlier leaders have committed lies before it
	high      int64
	followers []follower
	asked     []int32 // replicas that the controller was asked to have in the set since the last Update
	faults    faults
}

// follower is another replica, as far as it has told in this epoch.
type follower struct {
	id   int32
	life int64 // of the broker, in which it had the progress
	Progress
	caughtUp time.Time // when the leader's log last ended where the follower is now
	next     mark      // that the follower has to reach to have caught up later than that
	keepsUp  bool
	counts   bool      // the high watermark waits for it
	safe     bool      // it has missed no tombstone or marker; see Resume
	lacks    bool      // it has reported a log without all committed records
	movedAt  time.Time // when it last made progress, or was in the ISR
}

// mark is where the leader's log ended at a time.
type mark struct {
	end int64
	at  time.Time
}

// faults are bugs to plant: with one of them set the tests must fail.
type faults struct {
	forgetAsked  bool // a request whose answer is lost counts as refused
	joinEarly    bool // a replica joins before it has caught up
	joinAtHigh   bool // a replica joins at the high watermark that a new leader knows
	countWritten bool // what is written counts as synced
}

// Lead returns the set of a leader whose epoch begins. high is the high watermark that it knows from
// its time as a follower, or from the checkpoint: later ones may have been served.
func Lead(self int32, state metadata.Partition, own Progress, high int64, rules Rules, now time.Time) Set {
	s := Set{self: self, rules: rules, own: own, begin: own.End, high: high}
	s.adopt(state, now)
	return s
}

// Update takes over what the metadata says of the partition in the same epoch. A state that is not newer is ignored.
func (s *Set) Update(state metadata.Partition, now time.Time) {
	if state.PartitionEpoch > s.state.PartitionEpoch {
		s.asked = nil
		s.adopt(state, now)
	}
}

func (s *Set) adopt(state metadata.Partition, now time.Time) {
	s.state = state
	old := s.followers
	s.followers = nil
	for _, id := range state.Replicas {
		if id == s.self {
			continue
		}
		f := follower{id: id, Progress: Progress{-1, -1}}
		if slices.Contains(state.ISR, id) {
			f.caughtUp = now // it is given the time to ask
		}
		if i := slices.IndexFunc(old, func(o follower) bool { return o.id == id }); i >= 0 {
			f = old[i]
		}
		s.followers = append(s.followers, f)
	}
	s.count()
}

// Silent tells whether a replica, or any one for -1, has told nothing since it came into the set.
func (s *Set) Silent(id int32) bool {
	return slices.ContainsFunc(s.followers, func(f follower) bool { return f.End < 0 && (f.id == id || id < 0) })
}

// State is what the set knows of the metadata.
func (s *Set) State() metadata.Partition { return s.state }

// SetRules puts other rules in force.
func (s *Set) SetRules(r Rules) { s.rules = r }

// Own takes the progress of the leader's own log.
func (s *Set) Own(p Progress) { s.own = p }

// Fetched takes the progress of a follower whose log does not part from the leader's (see Parting), and the epoch of its
// broker's life. UNKNOWN_LEADER_EPOCH says that the broker is no replica yet, as far as the leader knows.
func (s *Set) Fetched(id int32, life int64, p Progress, now time.Time) error {
	i := slices.IndexFunc(s.followers, func(f follower) bool { return f.id == id })
	if i < 0 {
		return fmt.Errorf("broker %d holds no replica: %w", id, kerr.UnknownLeaderEpoch)
	}
	f := &s.followers[i]
	f.life, f.Progress = life, Progress{End: p.End, Synced: min(p.Synced, p.End)}
	if s.reach(f.Progress) >= f.next.end {
		if f.next.at.After(f.caughtUp) {
			f.caughtUp = f.next.at
		}
		f.next = mark{s.own.End, now}
	}
	if s.reach(f.Progress) >= s.own.End {
		f.caughtUp = now
	}
	f.keepsUp = s.near(f, now)
	s.count()
	return nil
}

// near tells whether a replica is so close to the leader that it can soon join. The high watermark waits for it then, and with it all
// producers and consumers, so it must not lack seconds.
func (s *Set) near(f *follower, now time.Time) bool {
	return now.Sub(f.caughtUp) <= min(s.rules.MaxLag, time.Second)
}

// reach is how far a replica counts.
func (s *Set) reach(p Progress) int64 {
	if s.rules.Synced && !s.faults.countWritten {
		return p.Synced
	}
	return p.End
}

// count decides for whom the high watermark waits: for all that may be in the in-sync set, and for others
// that keep up. Without those a busy partition would always be ahead of a replica that wants to join.
func (s *Set) count() {
	for i := range s.followers {
		f := &s.followers[i]
		f.counts = f.keepsUp || slices.Contains(s.state.ISR, f.id) || slices.Contains(s.asked, f.id)
	}
}

// HighWatermark is the offset before which every record is committed: whoever may become the next leader has it.
func (s *Set) HighWatermark() int64 {
	if len(s.state.ISR) < s.least() {
		return s.high
	}
	to := s.reach(s.own)
	for i := range s.followers {
		if f := &s.followers[i]; f.counts {
			to = min(to, s.reach(f.Progress))
		}
	}
	s.high = max(s.high, to)
	return s.high
}

// Complete tells whether the high watermark has passed all that earlier leaders may have committed. A new leader may know an old one.
func (s *Set) Complete() bool { return s.high >= s.begin }

func (s *Set) least() int { return min(s.rules.MinInSync, len(s.state.Replicas)) }

// Enough tells whether so many replicas are in sync that a producer may ask for the acknowledgement of all.
func (s *Set) Enough() bool { return len(s.state.ISR) >= s.least() }

// Review returns the in-sync set that the controller is to be asked for, with the partition epoch that the
// leader knows, or nil where the present one is right. lives tells the epoch of a broker's life, 0 while it is not in
// service. It is called now and then, so that a request that was refused or lost is repeated.
//
// There is no way to take a request back. When the controller refuses one, an earlier one may still be on its way
// to it. Only a later partition epoch, which Update brings, ends all of them.
func (s *Set) Review(now time.Time, lives func(id int32) int64) []int32 {
	if len(s.followers) == 0 {
		return nil
	}
	var want []int32
	for _, id := range s.state.Replicas {
		i := slices.IndexFunc(s.followers, func(f follower) bool { return f.id == id })
		if i < 0 || s.belongs(&s.followers[i], now, lives(id)) {
			want = append(want, id)
		}
	}
	if same(want, s.state.ISR) && len(s.asked) == 0 {
		want = nil
	}
	if !s.faults.forgetAsked {
		s.asked = append(s.asked, want...)
		slices.Sort(s.asked)
		s.asked = slices.Compact(s.asked)
	}
	s.count()
	return want
}

// belongs tells whether a follower is to be in the in-sync set. To join it needs everything that this
// leader or an earlier one has committed: a new leader may know an old high watermark, but all that was
// committed before lies in the log that it began with. What it had in an earlier life counts for nothing: its disk may
// have been replaced since (KIP-903).
func (s *Set) belongs(f *follower, now time.Time, life int64) bool {
	live := life > 0
	if s.reach(f.Progress) >= s.own.End {
		f.caughtUp = now // it has nothing to report while nothing is written
	}
	behind := now.Sub(f.caughtUp) > s.rules.MaxLag
	f.keepsUp = live && s.near(f, now) && f.End >= 0
	if slices.Contains(s.state.ISR, f.id) {
		f.movedAt = now
	}
	switch {
	case !live || behind || f.lacks:
		return false
	case slices.Contains(s.state.ISR, f.id) || s.faults.joinEarly:
		return true
	case f.life != life:
		return false
	case s.faults.joinAtHigh:
		return s.reach(f.Progress) >= s.high
	}
	return s.reach(f.Progress) >= max(s.HighWatermark(), s.begin)
}

// same tells whether two sets without duplicates are equal.
func same(a, b []int32) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id int32) bool { return !slices.Contains(b, id) })
}
