package partition_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// txnState is the coordinator's decision on a transaction.
type txnState int

const (
	txnOpen       txnState = iota
	txnCommitting          // the commit marker was sent
	txnAborting
)

// crashTxn is one transaction of the workload.
type crashTxn struct {
	producer record.Producer // Sequence is the next sequence number
	state    txnState
	ended    bool // the marker was acknowledged
	values   map[int64]string
}

// txnGuarantees holds the records that a read_committed consumer has seen, and the state of each transaction.
type txnGuarantees struct {
	txns       []crashTxn
	txnByValue map[string]int // index of the transaction by value
	read       map[int64]string
}

// txnCrashImage is the disk after a power loss.
type txnCrashImage struct {
	fs         *env.MemFS
	lost       env.Lost
	guaranteed txnGuarantees
}

// txnWorkload runs transactions of a few producers, some with transaction version 2, and a read_committed consumer, on a
// disk that loses unsynced data.
type txnWorkload struct {
	t          testing.TB
	rng        *rand.Rand
	fixture    *fixture
	fs         *env.MemFS
	guaranteed txnGuarantees
	open       [4]int   // index of each producer's open transaction, or -1
	epochs     [4]int16 // by producer; odd producers use version 2 and bump the epoch with each marker
	next       [4]int32
	from       int64 // the consumer's position
	images     []txnCrashImage
	broken     []error
	serial     int
	mu         sync.Mutex // several files are synced concurrently
}

func (w *txnWorkload) produce() {
	id := w.rng.IntN(len(w.open))
	if w.open[id] < 0 {
		w.open[id] = len(w.guaranteed.txns)
		w.guaranteed.txns = append(w.guaranteed.txns, crashTxn{producer: record.Producer{ID: int64(id), Epoch: w.epochs[id]}, values: map[int64]string{}})
	}
	at := w.open[id]
	w.serial++
	value := fmt.Sprintf("value-%d-%s", w.serial, strings.Repeat("x", w.rng.IntN(400)))
	w.guaranteed.txnByValue[value] = at
	prod := record.Producer{ID: int64(id), Epoch: w.epochs[id], Sequence: w.next[id]}
	w.next[id]++
	done := appendedAt(func(offset int64, err error) {
		if err != nil {
			w.t.Fatalf("append: %v", err)
		}
		w.guaranteed.txns[at].values[offset] = value
	})
	verification := w.fixture.p.AppendVerified(inTxnOf(prod, value), partition.AppendRequest{Acks: 1, CurrentEpoch: -1}, done)
	if verification != nil {
		verification.Complete(nil)
	}
}

type appendedAt func(offset int64, err error)

func (f appendedAt) Appended(_ int, r partition.AppendResult, err error) { f(r.BaseOffset, err) }

func inTxnOf(prod record.Producer, value string) []byte {
	b := record.NewBuilder(record.Options{Producer: &prod, Transactional: true})
	b.Append(1, []byte("k"), []byte(value), nil)
	return b.Build()
}

// end writes the marker for a random producer's open transaction, as a coordinator would.
func (w *txnWorkload) end() {
	id := w.rng.IntN(len(w.open))
	at := w.open[id]
	if at < 0 {
		return
	}
	w.open[id] = -1
	kind := record.Abort
	if w.guaranteed.txns[at].state = txnAborting; w.rng.IntN(2) == 0 {
		kind, w.guaranteed.txns[at].state = record.Commit, txnCommitting
	}
	bumped := id%2 == 1
	if bumped {
		w.epochs[id]++
		w.next[id] = 0
	}
	done := appendedAt(func(_ int64, err error) {
		if err == nil {
			w.guaranteed.txns[at].ended = true
		}
	})
	marker := record.NewEndTxn(int64(id), w.epochs[id], record.Control{Type: kind}, 1)
	w.fixture.p.Append(marker, partition.AppendRequest{Acks: -1, Timeout: time.Hour, Internal: true, Bumped: bumped, CurrentEpoch: -1}, done)
}

// readCommitted reads like a read_committed consumer: it skips the transactions that the response lists as aborted.
func readCommitted(t testing.TB, p *partition.Partition, from int64, each func(offset int64, value string)) (next int64) {
	t.Helper()
	for {
		res, err := p.Read(partition.ReadRequest{Offset: from, MaxBytes: 1000, MinOne: true, ReadCommitted: true, CurrentEpoch: -1})
		if err != nil {
			t.Fatal(err)
		}
		batches := contents(t, res.Range)
		if len(batches) == 0 {
			return from
		}
		aborted, upcoming := map[int64]bool{}, slices.SortedFunc(slices.Values(res.Aborted), func(a, b commitlog.AbortedTxn) int { return int(a.First - b.First) })
		for _, b := range batches {
			for len(upcoming) > 0 && upcoming[0].First <= b.LastOffset() {
				aborted[upcoming[0].ProducerID] = true
				upcoming = upcoming[1:]
			}
			from = b.NextOffset()
			if b.IsControl() {
				delete(aborted, b.ProducerID())
				continue
			}
			if aborted[b.ProducerID()] {
				continue
			}
			for r, err := range b.Records(1 << 20) {
				if err != nil {
					t.Fatal(err)
				}
				each(r.Offset, string(r.Value))
			}
		}
	}
}

func (w *txnWorkload) read() {
	w.from = readCommitted(w.t, w.fixture.p, w.from, func(offset int64, value string) {
		w.guaranteed.read[offset] = value
		w.broken = append(w.broken, w.guaranteed.checkVisible(offset, value)...)
	})
}

// checkVisible returns an error if a read_committed consumer must not see a value.
func (g *txnGuarantees) checkVisible(offset int64, value string) []error {
	switch g.txns[g.txnByValue[value]].state {
	case txnOpen:
		return []error{fmt.Errorf("open-seen: offset %d", offset)}
	case txnAborting:
		return []error{fmt.Errorf("aborted-seen: offset %d", offset)}
	case txnCommitting:
	}
	return nil
}

func (g *txnGuarantees) clone() txnGuarantees {
	c := txnGuarantees{txnByValue: maps.Clone(g.txnByValue), read: maps.Clone(g.read)}
	for _, t := range g.txns {
		t.values = maps.Clone(t.values)
		c.txns = append(c.txns, t)
	}
	return c
}

func (w *txnWorkload) crash() {
	policy := env.Policies()[w.rng.IntN(len(env.Policies()))]
	fs, lost := w.fs.Crash(policy, w.rng.Uint64())
	w.images = append(w.images, txnCrashImage{fs, lost, w.guaranteed.clone()})
}

func runTxnCrashes(t testing.TB, seed uint64, faults partition.Faults) (broken []error, lossy []uint64) {
	t.Helper()
	w := &txnWorkload{
		t: t, rng: rand.New(rand.NewPCG(seed, 7)), fs: env.NewMemFS(), open: [4]int{-1, -1, -1, -1},
		guaranteed: txnGuarantees{txnByValue: map[string]int{}, read: map[int64]string{}},
	}
	w.fixture = openFixture(t, w.fs, func(o *partition.Options) { o.Faults = faults })
	w.fs.OnOp(func(op env.Op) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if op.Kind.Changes() && w.rng.IntN(6) == 0 {
			w.crash()
		}
		return nil
	})
	for range 120 {
		switch w.rng.IntN(8) {
		case 0, 1, 2:
			w.produce()
		case 3, 4:
			w.end()
		case 5:
			w.fixture.sync()
		default:
			w.read()
		}
	}
	w.fs.OnOp(nil)
	w.fixture.close()
	broken = w.broken
	for _, image := range w.images {
		if image.lost.Bytes > 0 {
			lossy = append(lossy, image.fs.Fingerprint())
		}
		broken = append(broken, image.verify(t)...)
	}
	return broken, lossy
}

// verify restarts the partition and reads it. It then ends the open transactions, as the coordinator would, and reads
// again.
func (c txnCrashImage) verify(t testing.TB) (broken []error) {
	t.Helper()
	r := openFixture(t, c.fs, nil)
	defer r.close()
	check := func() {
		seen, stable := map[int64]string{}, r.p.LastStable()
		readCommitted(t, r.p, r.p.Status().Start, func(offset int64, value string) {
			seen[offset] = value
			broken = append(broken, c.guaranteed.checkVisible(offset, value)...)
		})
		for offset, value := range c.guaranteed.read {
			if seen[offset] != value {
				broken = append(broken, fmt.Errorf("read-then-lost: offset %d", offset))
			}
		}
		for _, txn := range c.guaranteed.txns {
			for offset, value := range txn.values {
				if txn.state == txnCommitting && txn.ended && offset < stable && seen[offset] != value {
					broken = append(broken, fmt.Errorf("commit-lost: offset %d", offset))
				}
			}
		}
	}
	check()
	for _, i := range r.p.Producers() {
		if i.TxnFirst < 0 {
			continue
		}
		kind := record.Abort
		for _, txn := range c.guaranteed.txns {
			if txn.producer.ID == i.ID && txn.producer.Epoch == i.Epoch && txn.state == txnCommitting && txn.values[i.TxnFirst] != "" {
				kind = record.Commit
			}
		}
		r.end(record.NewEndTxn(i.ID, i.Epoch, record.Control{Type: kind}, 1))
	}
	r.sync()
	if s := r.p.Status(); s.LastStable != s.End {
		broken = append(broken, fmt.Errorf("held-back: offset %d of %d with no transaction open", s.LastStable, s.End))
	}
	check()
	return broken
}

// TestTransactionsSurvivePowerLoss checks that committed records survive, and that a read_committed consumer never sees
// records of open or aborted transactions, before or after a power loss.
func TestTransactionsSurvivePowerLoss(t *testing.T) {
	faults := plant(t)
	seeds, minStates := testkit.Size[uint64](10, 400), testkit.Size(50, 2000)
	states := map[uint64]bool{}
	for seed := range seeds {
		broken, lossy := runTxnCrashes(t, seed, faults)
		if len(broken) > 0 {
			t.Fatalf("seed %d: %v", seed, firstOfEach(broken))
		}
		for _, l := range lossy {
			states[l] = true
		}
	}
	t.Logf("%d distinct crash states lost unsynced bytes", len(states))
	if len(states) < minStates {
		t.Fatalf("%d crash states of %d seeds: the workload hardly ever loses anything", len(states), seeds)
	}
}

func TestPlantedTransactionBugsAreFound(t *testing.T) {
	for want, faults := range map[string]partition.Faults{
		"commit-lost: offset ": {MarkerBeforeSync: true},
		"open-seen: offset ":   {StableAtWatermark: true},
	} {
		t.Run(strings.Fields(want)[0], func(t *testing.T) {
			for seed := range uint64(30) {
				broken, _ := runTxnCrashes(t, seed, faults)
				if err := errors.Join(broken...); err != nil && strings.Contains(err.Error(), want) {
					return
				}
			}
			t.Fatalf("no seed broke %q", want)
		})
	}
}
