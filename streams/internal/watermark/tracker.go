package watermark

import (
	"maps"
	"slices"
	"time"
)

// Tracker derives frontiers from what the brokers know. Its driver repeats a round of three steps:
//
//  1. [Tracker.Begin] fixes the highest timestamp that the application has read, in each scope.
//  2. The driver lists the end offsets of all partitions, and after that fetches the group's commits.
//  3. [Tracker.Finish] turns each end offset into a frontier.
//
// A partition of the user's gets the timestamp of step 1. Whoever has processed it up to that end offset has seen every record
// that existed when the application read that timestamp. So a quiet partition holds nothing back, and no clocks are compared.
//
// A repartition topic gets the time that all its writers had passed in the round before. They commit only after their records
// are acknowledged, so those records are below the end offsets of this round. Time thus crosses one repartition topic per round.
type Tracker struct {
	plan       *Plan
	idle       time.Duration
	bounded    bool
	partitions map[TopicPartition]*partition
	bySource   map[*source][]*partition
	tops       []EventTime         // by scope
	written    map[*source][]bound // by scope: the time that the writers of a repartition topic have passed
	delivered  map[*source]int64   // the [Frontier.round] that they have passed
	rounds     int64
	news       bool // tops has changed since Begin
	legacy     bool // see [Round.Legacy]
}

// partition is what the tracker knows of one partition.
type partition struct {
	TopicPartition
	end       int64
	commit    Commit
	activeAt  time.Time // when it last had unprocessed records
	frontiers frontiers
}

// Commit is the group's last commit for a partition.
type Commit struct {
	Offset   int64     // -1 if there is none
	Progress *Progress // nil if there is none
}

// position returns the offset up to which the partition has been processed, and the output sent.
func (p *partition) position() int64 {
	if p.commit.Progress == nil {
		return max(0, p.commit.Offset)
	}
	return p.commit.Offset + p.commit.Progress.Ahead
}

// NewTracker returns a tracker. If idle is positive, time follows the wall clock once the input has been quiet for that long. In
// a bounded run, the end offsets of the user's topics are those at which it stops.
func NewTracker(p *Plan, idle time.Duration, bounded bool) *Tracker {
	t := &Tracker{plan: p, idle: idle, bounded: bounded, written: map[*source][]bound{}, delivered: map[*source]int64{}}
	for range p.scopes {
		t.tops = append(t.tops, NoEventTime())
	}
	return t
}

// SetTopics sets the partition counts of the topics that the application reads. It returns the partitions that a round needs.
func (t *Tracker) SetTopics(counts map[string]int32) (sources, repartitions []TopicPartition) {
	known := t.partitions
	t.partitions, t.bySource = map[TopicPartition]*partition{}, map[*source][]*partition{}
	clear(t.written) // it says nothing about new partitions
	for _, topic := range slices.Sorted(maps.Keys(counts)) {
		s := t.plan.source(topic)
		for i := int32(0); s != nil && s.needed && i < counts[topic]; i++ {
			tp := TopicPartition{Topic: topic, Partition: i}
			p := known[tp]
			if p == nil {
				p = &partition{TopicPartition: tp, end: -1}
			}
			t.partitions[tp], t.bySource[s] = p, append(t.bySource[s], p)
			if s.topic == "" {
				sources = append(sources, tp)
			} else {
				repartitions = append(repartitions, tp)
			}
		}
	}
	return sources, repartitions
}

// note records that the application has read records up to a time.
func (t *Tracker) note(scope int, e EventTime) {
	top := t.tops[scope].merge(e)
	top.Futures = max(t.tops[scope].Futures, e.Futures) // the same records are noted again and again
	t.tops[scope], t.news = top, t.news || top != t.tops[scope]
}

// HasNews reports whether the application has read newer records since the last round began.
func (t *Tracker) HasNews() bool { return t.news }

// Round is a round in progress. The driver fills in the exported fields.
type Round struct {
	Ends    map[TopicPartition]int64 // readable ends of the user's topics, high watermarks of repartition topics
	Commits map[TopicPartition]Commit
	Legacy  bool // the group has an instance of a release without watermarks

	tops  []EventTime
	began time.Time
}

// Begin starts a round.
func (t *Tracker) Begin(now time.Time) *Round {
	t.news = false
	t.rounds++
	return &Round{tops: slices.Clone(t.tops), began: now}
}

// Finish ends a round, and reports whether it found any change.
func (t *Tracker) Finish(r *Round) (changed bool) {
	changed = t.record(r)
	if !r.Legacy {
		t.EndLegacy()
	}
	t.legacy = r.Legacy && !t.bounded
	bounds := t.sourceBounds(r)
	for _, s := range t.plan.sources {
		t.addFrontiers(s, r, bounds)
	}
	for scope, roots := range t.plan.scopes {
		for _, s := range roots {
			for _, p := range t.bySource[s] {
				if p.commit.Progress != nil {
					t.note(scope, p.commit.Progress.Sent)
				}
			}
		}
	}
	for _, s := range t.plan.sources {
		if s.topic != "" && s.needed {
			written := t.passed(s)
			changed = changed || t.idle == 0 && !slices.Equal(written, t.written[s])
			t.written[s], t.delivered[s] = written, t.passedRound(s)
		}
	}
	return changed || t.news
}

// Legacy reports whether the frontiers set no limit, because the last round found an instance of a release without watermarks.
func (t *Tracker) Legacy() bool { return t.legacy }

// EndLegacy withdraws the frontiers that set no limit, until a round finds such an instance again.
func (t *Tracker) EndLegacy() {
	if !t.legacy {
		return
	}
	for _, p := range t.partitions {
		p.frontiers = frontiers{{bounds: noBounds(len(t.plan.scopes))}}
	}
	clear(t.written)
	t.legacy = false
}

// sourceBounds returns the bounds for the user's topics, by scope.
func (t *Tracker) sourceBounds(r *Round) []bound {
	bounds := make([]bound, len(t.plan.scopes))
	for scope, top := range r.tops {
		bounds[scope] = bound{time: top.value(), top: top.value(), idle: None}
		switch b := &bounds[scope]; {
		case t.bounded, r.Legacy: // an old instance reports nothing, so time advances with the records, as it does there
			b.time = Max
		case t.allQuiet(t.plan.scopes[scope], r.began):
			b.idle = r.began.UnixMilli()
			b.time = max(b.time, b.idle)
		}
	}
	return bounds
}

// record stores the offsets of a round, and reports whether any has changed.
func (t *Tracker) record(r *Round) (changed bool) {
	for tp, p := range t.partitions {
		end, before := r.Ends[tp], p.position()
		if p.commit = r.Commits[tp]; end != p.end || p.position() < end {
			p.activeAt = r.began
		}
		changed = changed || end != p.end || p.position() != before
		p.end = end
	}
	return changed
}

func (t *Tracker) isQuiet(p *partition, now time.Time) bool {
	return t.idle > 0 && now.Sub(p.activeAt) >= t.idle
}

func (t *Tracker) allQuiet(sources set, now time.Time) bool {
	return !slices.ContainsFunc(sources, func(s *source) bool {
		return slices.ContainsFunc(t.bySource[s], func(p *partition) bool { return !t.isQuiet(p, now) })
	}) && t.idle > 0
}

// addFrontiers adds a frontier to each partition of a source. bounds are those for the user's topics.
func (t *Tracker) addFrontiers(s *source, r *Round, bounds []bound) {
	legacy, final, round := t.legacy, t.bounded, t.rounds
	if s.topic != "" && !legacy {
		written := t.written[s]
		if written == nil {
			return
		}
		bounds, round = slices.Clone(bounds), t.delivered[s]
		for scope := range bounds {
			bounds[scope].time, bounds[scope].by, bounds[scope].read = written[scope].time, written[scope].by, written[scope].read
			final = final && written[scope].time == Max
		}
	}
	for _, p := range t.bySource[s] {
		if legacy {
			p.frontiers = frontiers{{bounds: bounds}}
			continue
		}
		p.frontiers.add(Frontier{end: p.end, bounds: bounds, round: round, quiet: t.isQuiet(p, r.began), final: final})
		p.frontiers.trim(p.commit.Offset)
	}
}

func noBounds(scopes int) []bound {
	return slices.Repeat([]bound{{time: None, top: None, idle: None}}, scopes)
}

// passed returns, for each scope, the time that all writers of a repartition topic have passed.
func (t *Tracker) passed(s *source) []bound {
	bounds := make([]bound, len(t.plan.scopes))
	for scope := range bounds {
		lowest := &bounds[scope]
		lowest.time = Max
		for _, feed := range s.feeds {
			for _, p := range t.bySource[feed] {
				if b := t.passedBy(p, feed, s, scope); b.time < lowest.time || b.time == lowest.time && lowest.read && !b.read {
					*lowest = b
				}
			}
		}
		if len(s.feeds) == 0 || lowest.time == Max && !t.bounded { // no partition feeds it
			lowest.time = t.tops[scope].value()
		}
	}
	return bounds
}

// passedRound returns the last round whose frontiers all writers of a repartition topic have reached.
func (t *Tracker) passedRound(s *source) int64 {
	round := t.rounds
	for _, feed := range s.feeds {
		for _, p := range t.bySource[feed] {
			m, _ := p.frontiers.reached(p.position())
			round = min(round, m.round)
		}
	}
	return round
}

// passedBy returns the time before which a partition of feed causes no more records in the topic of s.
func (t *Tracker) passedBy(p *partition, feed, s *source, scope int) bound {
	progress := p.commit.Progress
	held, reported := progress.held(s)
	if !reported && (p.end > 0 || p.commit.Offset >= 0) { // its task may hold anything
		return bound{time: None, by: feed.cause(p.TopicPartition, Unreported)}
	}
	b := bound{time: None}
	if m, ok := p.frontiers.reached(p.position()); ok {
		b.time, b.by, b.read = m.bounds[scope].time, m.bounds[scope].by, m.bounds[scope].read
	}
	if progress == nil {
		return b
	}
	if sent := progress.Sent.within(t.tops[scope]); feed.topic == "" && sent > b.time {
		b.time, b.read = sent, true
	}
	if b.by.Reason == "" && p.position() < p.end {
		b.by = feed.cause(p.TopicPartition, Unread)
	}
	if held < b.time {
		b.time, b.by = held, feed.cause(p.TopicPartition, HeldBack)
	}
	return b
}

// Advance tells an input what follows after a position in its partition.
func (t *Tracker) Advance(in *Input, position int64) {
	if m, ok := t.Frontier(in.tp, position); ok {
		in.Reach(m)
	}
	in.confirm(t.rounds)
	in.time.Present = in.time.Present || t.tops[in.scope].Present
}

// Frontier returns the last frontier that a position in a partition has reached.
func (t *Tracker) Frontier(tp TopicPartition, position int64) (Frontier, bool) {
	if p := t.partitions[tp]; p != nil {
		return p.frontiers.reached(position)
	}
	return Frontier{}, false
}

// Settled reports whether time has advanced as far as it can without new records, and all that it closed is committed. The
// caller has checked that every partition is committed up to its end. With bounded, all windows must have been closed.
func (p *Plan) Settled(commits map[TopicPartition]Commit, bounded bool) bool {
	bySource := map[*source][]*Progress{}
	for tp, c := range commits {
		switch s := p.source(tp.Topic); {
		case s == nil || !s.needed:
		case bounded && (c.Progress == nil || !c.Progress.Ended):
			return false
		case c.Progress != nil:
			bySource[s] = append(bySource[s], c.Progress)
		}
	}
	held := map[*source]int64{}
	for _, s := range p.sources {
		held[s] = Max
		for _, feed := range s.feeds {
			held[s] = min(held[s], held[feed])
			for _, progress := range bySource[feed] {
				at, _ := progress.held(s)
				held[s] = min(held[s], at)
			}
		}
		if slices.ContainsFunc(bySource[s], func(progress *Progress) bool { return progress.Waiting < held[s] }) {
			return false
		}
	}
	return true
}
