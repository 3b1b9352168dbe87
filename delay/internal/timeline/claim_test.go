package timeline

import (
	"math/rand/v2"
	"testing"
)

// partitions is the model of several timelines that exchange claims through one log, in any interleaving.
type partitions struct {
	t      *testing.T
	rng    *rand.Rand
	sims   []*simulation // only their logs, state and disks are used
	claims []claimBatch
}

type claimBatch struct {
	from int32
	data []byte
}

// commit commits a step of partition n, or aborts it; the owner may die before or after.
func (p *partitions) commit(n int, s *Step) {
	p.sims[n].commit(s, false, func() {
		if len(s.Claims) > 0 {
			p.claims = append(p.claims, claimBatch{int32(n), AppendClaims(nil, s.Claims)})
		}
	})
}

// ingest reads some records from a log. If old is set, it acts like the version that had no claims.
func (p *partitions) ingest(n int, log uint32, old bool) {
	sim := p.sims[n]
	from := sim.tl.Next(log)
	to := min(from+1+p.rng.Int64N(4), int64(len(sim.logs[log])))
	var entries []Entry
	for _, r := range sim.logs[log][from:to] {
		entries = append(entries, r.e)
	}
	s, err := sim.tl.Ingest(sim.now, entries, map[uint32]Log{log: {"", to}})
	sim.must(err)
	if old {
		s.Claims, s.Progress.Claimed, s.mustCommit = nil, false, true
		s.next[commandLog], s.Progress.Logs[commandLog] = Log{"", int64(len(p.claims))}, Log{"", int64(len(p.claims))} // it skips them
	}
	p.commit(n, s)
}

// resolve applies the next batch of claims, if there is one.
func (p *partitions) resolve(n int) {
	sim := p.sims[n]
	at := sim.tl.Next(commandLog)
	if at == int64(len(p.claims)) {
		return
	}
	s, err := sim.tl.Execute(sim.now, ParseClaims(p.claims[at].data, p.claims[at].from, int32(n)), map[uint32]Log{commandLog: {"", at + 1}})
	sim.must(err)
	p.commit(n, s)
}

// work performs one random action of the owner of partition n.
func (p *partitions) work(n int) {
	sim := p.sims[n]
	sim.must(sim.tl.Announce(sim.now, func(s *Step) error { p.commit(n, s); return nil }))
	if p.rng.IntN(2) == 0 {
		p.ingest(n, uint32(p.rng.IntN(len(sim.logs))), false)
	} else {
		p.resolve(n)
	}
}

func (p *partitions) converged() bool {
	for _, sim := range p.sims {
		if sim.hasUnread() || sim.tl.Next(commandLog) < int64(len(p.claims)) || !sim.tl.Progress().Claimed {
			return false
		}
	}
	return true
}

// TestOnlyTheNewestRecordOfAnIDWaits writes a few ids to random tiers of three partitions, while owners crash, lose their indexes
// and are replaced by the version without claims. Once all claims are applied, only the newest record of each id is pending.
func TestOnlyTheNewestRecordOfAnIDWaits(t *testing.T) {
	t.Parallel()
	for seed := range seeds(*firstSeed, *runs/8) {
		p := &partitions{t: t, rng: rand.New(rand.NewPCG(seed, 2))}
		p.sims = []*simulation{newSimulation(t, seed), newSimulation(t, seed), newSimulation(t, seed)}
		newest, written := map[ID]int64{}, int64(1)
		for range 200 {
			n := p.rng.IntN(len(p.sims))
			sim, log := p.sims[n], uint32(p.rng.IntN(3))
			switch choice := p.rng.IntN(100); {
			case choice < 30:
				written += p.rng.Int64N(2) // some share a millisecond
				key := Key{Due: sim.now + 1 + p.rng.Int64N(100), Log: log, Offset: int64(len(sim.logs[log]))}
				e := Entry{Key: key, Written: written, ID: ID{1 + byte(p.rng.IntN(12))}}
				sim.logs[log], newest[e.ID] = append(sim.logs[log], &record{e: e}), written
			case choice < 40:
				p.ingest(n, log, true)
			case choice < 44:
				sim.disk = newDisk(t)
				sim.open()
			default:
				p.work(n)
			}
		}
		for !p.converged() {
			p.work(p.rng.IntN(len(p.sims)))
		}
		for _, sim := range p.sims {
			for e, err := range Between(sim.disk, Key{}, 1<<60) {
				if sim.must(err); e.Written != newest[e.ID] {
					t.Fatalf("seed %d: id %d is pending with write time %d, want %d (0 for no second one)", seed, e.ID[0], e.Written, newest[e.ID])
				}
				delete(newest, e.ID)
			}
		}
		if len(newest) > 0 {
			t.Fatalf("seed %d: lost: %v", seed, newest)
		}
	}
}

// TestAClockThatGoesBackLosesNoID writes a replacement with an earlier timestamp than its predecessor, whose claim has
// dropped a record in another partition. The claim of that record must not drop the replacement.
func TestAClockThatGoesBackLosesNoID(t *testing.T) {
	t.Parallel()
	sim, id := newSimulation(t, 1), ID{1}
	for offset, written := range []int64{10, 8} {
		s, err := sim.tl.Ingest(1, []Entry{{Key: Key{Due: 100, Offset: int64(offset)}, Written: written, ID: id}}, nil)
		sim.must(err)
		sim.must(sim.tl.Apply(s, 1))
	}
	s, err := sim.tl.Execute(1, ParseClaims(AppendClaims(nil, []Claim{{id, 9}}), 1, 0), nil)
	sim.must(err)
	sim.must(sim.tl.Apply(s, 1))
	if e, err := Find(sim.disk, id); e == nil || e.Offset != 1 {
		t.Errorf("%+v waits, %v", e, err)
	}
}

// TestAnInvalidRecordIsSentOnce uses a record whose key is due decades from now.
func TestAnInvalidRecordIsSentOnce(t *testing.T) {
	t.Parallel()
	sim := newSimulation(t, 1)
	e := Entry{Key: Key{Due: 1 << 42}, Invalid: true}
	sim.logs[0] = []*record{{e: e}}
	for committed := false; !committed; {
		s, err := sim.tl.Ingest(sim.now, []Entry{e}, map[uint32]Log{0: {"", 1}})
		if err != nil || len(s.Send) != 1 {
			t.Fatal(s, err)
		}
		committed = sim.commit(s, false, func() {})
	}
	sim.disk = newDisk(t)
	sim.open()
	if n, _ := sim.tl.Waiting(0); n != 0 {
		t.Error("it is pending in a rebuilt index")
	}
}
