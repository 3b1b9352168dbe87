package client

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams/internal/runtime"
)

// The timeout of a transaction runs from the first record that reaches a broker, and a commit cannot interrupt
// the work on a record, a punctuation or a flush. So records wait in an outbox until the commit: however long that
// work takes, the transaction is open only while they are written.
//
// A worker that produces quickly would lose the overlap of processing and writing, so its records leave early.
// If such a transaction times out, the outbox becomes strict, and nothing leaves early for many commits.
const (
	burstRecords   = 256 // this many records within burstTime leave early
	burstTime      = 25 * time.Millisecond
	burstBytes     = 4 << 20                // and so do this many bytes
	idleHold       = 200 * time.Millisecond // records leave after this time if the worker has nothing to do
	recordOverhead = 192                    // bytes that a held record takes beside its key, value and headers
	strictCommits  = 6000                   // 10 minutes at the default commit interval
)

// outbox holds the records of one transaction. The zero value holds nothing back.
type outbox struct {
	holding bool
	strict  bool
	records []heldRecord
	bytes   int
	started time.Time // when the first record was added
	burst   time.Time // when the count of burstRecords started
	opened  time.Time // when the first record left; zero before
	waits   ackWaits  // measured only if strict
}

type heldRecord struct {
	record *kgo.Record
	done   func(*kgo.Record, error)
}

// begin prepares for a new transaction.
func (b *outbox) begin(strict bool, now time.Time) {
	b.holding, b.strict = true, strict
	b.started, b.burst, b.opened = now, now, time.Time{}
	b.waits.reset()
}

// add holds a record, and reports whether all that are held should leave now.
func (b *outbox) add(r heldRecord, size int) bool {
	b.records = append(b.records, r)
	b.bytes += size + recordOverhead
	switch {
	case b.strict:
		return false
	case b.bytes >= burstBytes:
		return true
	case len(b.records)%burstRecords != 0:
		return false
	}
	last := b.burst
	b.burst = time.Now()
	return b.burst.Sub(last) < burstTime
}

// empty forgets the records, and the memory of an unusual number of them.
func (b *outbox) empty() {
	clear(b.records)
	b.records, b.bytes = b.records[:0], 0
	if cap(b.records) > 16*burstRecords {
		b.records = nil
	}
}

// produce sends a record or puts it into the outbox.
func (s *sender) produce(r *kgo.Record, size int, done func(*kgo.Record, error)) error {
	if !s.outbox.holding {
		s.cl.Produce(s.cl.Context(), r, done)
		return nil
	}
	if s.outbox.add(heldRecord{r, done}, size) {
		s.release()
	}
	return s.cl.Context().Err() // Kill ends a long flush, although nothing waits for a broker
}

// release sends what the outbox holds, which opens the transaction on the brokers.
func (s *sender) release() {
	b := &s.outbox
	if !b.holding {
		return
	}
	now := time.Now()
	if b.opened.IsZero() {
		b.opened = now
		if n := s.ended.Load(); n > 0 {
			s.expedite(n, firstRefresh)
		}
	}
	b.holding = b.strict
	b.waits.start(now)
	for _, h := range b.records {
		done := h.done
		if b.strict {
			done = func(r *kgo.Record, err error) {
				b.waits.answered(time.Now())
				h.done(r, err)
			}
		}
		s.cl.Produce(s.cl.Context(), h.record, done)
	}
	b.empty()
}

// The waits between the refreshes of expedite.
const (
	firstRefresh = 200 * time.Millisecond
	lastRefresh  = 2 * time.Second
)

// expedite refreshes the client's metadata a few times while records of the transaction after the nth are on their way.
// Apache Kafka refuses them while it still completes the transaction before (CONCURRENT_TRANSACTIONS, KIP-890), and the
// client retries only after its next refresh, which may be 5 s away: half the default timeout. A lower MetadataMinAge
// would also use up the retries for a topic that was just created.
func (s *sender) expedite(n int64, wait time.Duration) {
	time.AfterFunc(wait, func() {
		if s.ended.Load() != n {
			return
		}
		if s.cl.BufferedProduceRecords() > 0 {
			s.cl.ForceMetadataRefresh()
		}
		if 2*wait <= lastRefresh {
			s.expedite(n, 2*wait)
		}
	})
}

// ackWaits measures the longest wait for an answer of the brokers, which tells an outage from too much work.
type ackWaits struct {
	mu      sync.Mutex
	since   time.Time
	longest time.Duration
}

func (a *ackWaits) reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.since, a.longest = time.Time{}, 0
}

// start begins a wait.
func (a *ackWaits) start(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.since = now
}

// answered ends a wait and begins the next one. It returns the longest so far.
func (a *ackWaits) answered(now time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.since.IsZero() {
		a.longest, a.since = max(a.longest, now.Sub(a.since)), now
	}
	return a.longest
}

// Held implements runtime.Log.
func (w *Worker) Held() int {
	if !w.open {
		return 0
	}
	return w.sender.outbox.bytes
}

// releaseIdle lets records leave that would wait through a long commit interval for nothing.
func (w *Worker) releaseIdle() {
	if w.open && !w.sender.outbox.strict && time.Since(w.sender.outbox.started) >= idleHold {
		w.sender.release()
	}
}

// countCommit counts a transaction towards the end of strictness, unless strictness may have saved it.
func (w *Worker) countCommit() {
	if w.strict > 0 && time.Since(w.sender.outbox.started) < w.o.TransactionTimeout/2 {
		w.strict--
	} else if w.strict > 0 {
		w.strict = strictCommits
	}
}

// timedOut turns the failure of a transaction that was open for too long into a [*runtime.TimeoutError].
// The brokers do not report a timeout: they abort the transaction and fence its producer.
func (w *Worker) timedOut(err error) error {
	if !w.open || !errors.Is(err, runtime.ErrRetry) {
		return err
	}
	b, now := &w.sender.outbox, time.Now()
	if b.opened.IsZero() || now.Sub(b.opened) < w.o.TransactionTimeout {
		return err
	}
	w.strict = strictCommits
	timeout := &runtime.TimeoutError{Open: now.Sub(b.opened), Timeout: w.o.TransactionTimeout, Cause: err}
	for _, fenced := range []error{kerr.InvalidProducerEpoch, kerr.ProducerFenced, kerr.InvalidTxnState, kerr.TransactionAbortable} {
		if errors.Is(err, fenced) {
			timeout.Cause = nil
			timeout.Responsive = b.strict && b.waits.answered(now) < w.o.TransactionTimeout/4
		}
	}
	return timeout
}
