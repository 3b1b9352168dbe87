package flow

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// outageModel runs a flow against a service that has outages, with clean restarts in between. It keeps the history of all
// attempts, and derives from that alone what the guard may decide.
type outageModel struct {
	t       *testing.T
	seed    uint64
	r       *rand.Rand
	o       Options
	f       *Flow
	now     time.Time
	topics  [][]*modelRecord // by partition
	commits map[int32]Commit
	running []modelAttempt
	workers int
	down    bool

	started     int // number of attempts started; also orders them
	success     int // number of the latest successful attempt
	deadLetters []*modelRecord
}

type modelRecord struct {
	key       byte
	bad, dead bool // bad always fails; dead fails with a non-retriable error
	first     int
	failures  int
	due       time.Time
	done      bool
}

type modelAttempt struct {
	item     *Item
	record   *modelRecord
	tick     Tick
	number   int
	fails    bool
	inOutage bool // the guard had to assume an outage when the attempt started
}

func newOutageModel(t *testing.T, seed uint64) *outageModel {
	r := rand.New(rand.NewPCG(seed, 2))
	m := &outageModel{t: t, seed: seed, r: r, now: time.UnixMilli(1e12), commits: map[int32]Commit{}, workers: 1 + r.IntN(20)}
	m.o = Options{Order: Order(r.IntN(3)), MaxRecords: 1 << 20, MaxBytes: 1 << 30, Transactional: r.IntN(2) == 0}
	for range r.IntN(4) {
		m.o.Retries = append(m.o.Retries, time.Duration(r.IntN(3))*time.Second)
	}
	keys, percent := 1+r.IntN(60), []int{0, 30, 60, 95}[r.IntN(4)]
	m.topics = make([][]*modelRecord, 1+r.IntN(3))
	for p := range m.topics {
		for range r.IntN(50) {
			bad := r.IntN(100) < percent
			m.topics[p] = append(m.topics[p], &modelRecord{key: byte(r.IntN(keys)), bad: bad, dead: bad && r.IntN(10) == 0})
		}
	}
	m.start()
	return m
}

func (m *outageModel) require(ok bool, format string, args ...any) {
	if !ok {
		m.t.Fatalf("seed %d, %+v: %s", m.seed, m.o, fmt.Sprintf(format, args...))
	}
}

func (m *outageModel) start() {
	m.f = New(m.o)
	m.now = m.now.Add(time.Millisecond)
	m.f.Advance(m.now)
	for i, records := range m.topics {
		p := m.f.Assign(TopicPartition{"t", int32(i)}, nil)
		c, ok := m.commits[int32(i)]
		if ok {
			m.f.Restore(p.TopicPartition, c.Next, c.Metadata)
		}
		for offset := c.Next; offset < int64(len(records)); offset++ {
			m.f.Add(p, []*kgo.Record{{Offset: offset, Key: []byte{records[offset].key}}})
		}
	}
}

func (m *outageModel) restart() {
	for _, p := range m.f.Partitions() {
		m.f.Close(p, false)
	}
	for len(m.running) > 0 {
		m.finishAttempt()
	}
	m.commit()
	m.start()
}

func (m *outageModel) commit() {
	commits := m.f.Progress(&TxnBatch{MaxRecords: 1 << 20, BytesLeft: 1 << 30})
	for _, c := range commits {
		m.commits[c.Partition] = c
	}
	m.f.Committed(commits)
}

// unproven counts the dead letters after which no attempt has started and succeeded.
func (m *outageModel) unproven() (n int) {
	for _, r := range m.deadLetters {
		if r.first > m.success {
			n++
		}
	}
	return n
}

// blocked reports whether the order makes a record wait for an earlier one.
func (m *outageModel) blocked(records []*modelRecord, offset int) bool {
	return slices.ContainsFunc(records[:offset], func(r *modelRecord) bool {
		return !r.done && (m.o.Order == PerPartition || m.o.Order == PerKey && r.key == records[offset].key)
	})
}

func (m *outageModel) startAttempt() bool {
	if len(m.running) == m.workers {
		return false
	}
	items := m.f.Take(nil, 1)
	if len(items) == 0 {
		return false
	}
	it := items[0]
	r, failures := m.topics[it.partition.Partition][it.Offset], 0
	if it.History != nil {
		failures = it.History.Failures
	}
	m.require(!r.done && !m.blocked(m.topics[it.partition.Partition], int(it.Offset)), "offset %d starts out of order, or again", it.Offset)
	m.require(failures == r.failures, "offset %d has failed %d times, not %d", it.Offset, r.failures, failures)
	m.require(!m.now.Before(r.due), "offset %d is retried %s early", it.Offset, r.due.Sub(m.now))
	if m.started++; r.first == 0 {
		r.first = m.started
	}
	m.running = append(m.running, modelAttempt{
		item: it, record: r, tick: m.f.Advance(m.now), number: m.started, fails: r.bad || m.down,
		inOutage: m.unproven() == MaxUnproven && r.first > m.success,
	})
	return true
}

func (m *outageModel) finishAttempt() {
	i := m.r.IntN(len(m.running))
	a := m.running[i]
	m.running = slices.Delete(m.running, i, i+1)
	r := a.record
	if !a.fails {
		m.success, r.done = max(m.success, a.number), true
		m.f.Succeeded(a.tick)
		m.f.Finish([]*Item{a.item})
		return
	}
	attempt := Attempt{Started: a.tick, Dead: r.dead}
	if m.r.IntN(10) == 0 {
		attempt.HasBackoff, attempt.Backoff = true, time.Duration(1+m.r.IntN(3))*time.Second
	}
	decision := m.f.Fail(a.item, attempt, m.now)
	r.failures++
	m.check(a, decision)
	switch {
	case decision == DeadLetter:
		r.done = true
		m.f.Finish([]*Item{a.item})
		return
	case attempt.HasBackoff:
		r.due = m.now.Add(attempt.Backoff)
	case r.failures <= len(m.o.Retries):
		r.due = m.now.Add(m.o.Retries[r.failures-1])
	}
	m.f.Wait(a.item, a.item.History.Due)
}

func (m *outageModel) check(a modelAttempt, decision Decision) {
	r := a.record
	proven, full := m.success > r.first, m.unproven() == MaxUnproven
	switch {
	case r.dead:
		m.require(decision == DeadLetter, "Dead leads to %d", decision)
	case r.failures <= len(m.o.Retries):
		m.require(decision == Retry, "attempt %d leads to %d", r.failures, decision)
	case !proven && full:
		m.require(decision == Suspend, "the 11th record without evidence leads to %d", decision)
	case a.inOutage && !full:
		m.require(decision == Retry, "an attempt that started before the outage ended leads to %d", decision)
	case decision == DeadLetter:
		m.deadLetters = append(m.deadLetters, r)
	default: // the outage started and ended during the attempt
		m.require(decision == Retry && m.success > 0 && len(m.deadLetters) >= MaxUnproven, "a bad record leads to %d", decision)
	}
}

func (m *outageModel) advanceTime(d time.Duration) {
	m.now = m.now.Add(d)
	m.f.Wake(m.now)
}

func (m *outageModel) step() {
	switch n := m.r.IntN(100); {
	case n < 45:
		m.startAttempt()
	case n < 80:
		if len(m.running) > 0 {
			m.finishAttempt()
		}
	case n < 93:
		m.advanceTime(500 * time.Millisecond)
	case n < 96:
		m.commit()
	case n < 98:
		m.restart()
	default:
		m.down = !m.down
	}
}

// settled reports whether all remaining records must wait: unproven bad records, and the records that they block.
func (m *outageModel) settled() bool {
	for _, records := range m.topics {
		for offset, r := range records {
			waits := r.bad && r.failures > len(m.o.Retries) && r.first > m.success && m.unproven() == MaxUnproven
			if !r.done && !waits && !m.blocked(records, offset) {
				return false
			}
		}
	}
	return true
}

func TestGuardAgainstAModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(100, 20000)) {
		m := newOutageModel(t, seed)
		for range 600 {
			m.step()
		}
		m.down = false
		for rounds := 0; len(m.running) > 0 || !m.settled(); rounds++ {
			m.require(rounds < 2000, "records wait although the outage is over")
			m.advanceTime(time.Second)
			for m.startAttempt() {
			}
			for len(m.running) > 0 {
				m.finishAttempt()
			}
		}
	}
}

// During an outage each suspended record is retried about once a minute. After it, all are retried immediately.
func TestSuspendedRecordsAreProbedInTurn(t *testing.T) {
	t.Parallel()
	f, now := New(Options{Order: Unordered, MaxRecords: 1 << 20, MaxBytes: 1 << 30}), time.UnixMilli(1e12)
	f.Add(f.Assign(TopicPartition{}, nil), keyless(0, 600+MaxUnproven))
	attempts := map[int64]int{}
	failAll := func() (n int) {
		for items := f.Take(nil, 1); len(items) > 0; items = f.Take(nil, 1) {
			attempts[items[0].Offset]++
			if n++; f.Fail(items[0], Attempt{Started: f.Advance(now)}, now) == DeadLetter {
				f.Finish(items)
			} else {
				f.Wait(items[0], items[0].History.Due)
			}
		}
		return n
	}
	failAll()
	for range probeRounds {
		now = now.Add(probeInterval)
		f.Wake(now)
		if n := failAll(); n != 10 {
			t.Fatalf("%d attempts in a round, want 10", n)
		}
	}
	for offset, n := range attempts {
		if offset >= MaxUnproven && n != 2 {
			t.Fatalf("offset %d had %d attempts, want 2", offset, n)
		}
	}
	if failing, suspended := f.Failing(); failing != 600 || suspended != 600 {
		t.Errorf("%d records fail and %d are suspended, want 600", failing, suspended)
	}
	f.Succeeded(f.Advance(now))
	f.Wake(now)
	if n := failAll(); n != 600 || f.Records() != 0 {
		t.Errorf("after a success %d are retried and %d are left", n, f.Records())
	}
}

func TestProbesDoNotStarveNewRecords(t *testing.T) {
	t.Parallel()
	f, now := New(Options{Order: Unordered, MaxRecords: 100, MaxBytes: 1 << 20}), time.UnixMilli(1e12)
	f.Add(f.Assign(TopicPartition{}, nil), keyless(0, 30))
	for offset := range int64(30) { // one worker, whose attempts take a minute
		it := f.Take(nil, 1)[0]
		if it.Offset != offset {
			t.Fatalf("offset %d is retried before %d was tried", it.Offset, offset)
		}
		now = now.Add(time.Minute)
		f.Wake(now)
		if f.Fail(it, Attempt{Started: f.Advance(now)}, now) == DeadLetter {
			f.Finish([]*Item{it})
		} else {
			f.Wait(it, it.History.Due)
		}
	}
}
