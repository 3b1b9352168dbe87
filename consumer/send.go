package consumer

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// parcel is what a record leads to, on its way at least once: outputs, the copy that is tried again, or the dead
// letter.
type parcel struct {
	s      *session
	item   *flow.Item
	left   atomic.Int32 // records without an answer, and one for the sender itself
	failed atomic.Pointer[error]
}

// send sends what a record leads to. It is on its way until the caller, too, has called arrived.
func (s *session) send(it *flow.Item) *parcel {
	p := &parcel{s: s, item: it}
	results := it.Past.Results
	s.mu.Lock()
	if it.Part().Gone() { // whoever has it now sends it
		results = nil
	}
	s.mu.Unlock()
	p.left.Store(int32(len(results)) + 1)
	for _, r := range results {
		s.cl.Produce(s.life, r, p.arrived)
	}
	return p
}

// arrived takes an answer. The client calls it from one goroutine, which must not wait.
func (p *parcel) arrived(r *Record, err error) {
	if err != nil {
		err = fmt.Errorf("send to %s: %w", r.Topic, err)
		p.failed.CompareAndSwap(nil, &err)
	}
	if p.left.Add(-1) > 0 {
		return
	}
	if err := p.failed.Load(); err != nil {
		go p.s.undelivered(p.item, *err)
		return
	}
	p.s.settle(p.item)
}

func (s *session) settle(it *flow.Item) {
	s.mu.Lock()
	s.flow.Settle(it)
	s.after()
}

// sending has a client that sends records one by one.
type sending struct {
	mu    sync.Mutex
	alone *kgo.Client
}

func (s *sending) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.alone != nil {
		s.alone.Close()
	}
}

// undelivered deals with records that were not taken. A broker refuses a batch whole, so only a record that is sent alone
// tells whether it is the one. Those that were taken may come twice then, and later than others of their key.
func (s *session) undelivered(it *flow.Item, err error) {
	backoff := env.Backoff{Min: 100 * time.Millisecond, Max: 10 * time.Second}
	for attempt := 1; ; attempt++ {
		switch {
		case s.life.Err() != nil:
			return
		case hopeless(it, err):
			s.giveUp(it, err)
			return
		}
		err = s.sendAlone(it.Past.Results)
		if err == nil {
			s.settle(it)
			return
		}
		if kafka.IsRecordRejected(err) && !hopeless(it, err) || it.Past.Outcome == flow.Retried && final(err) {
			waits, failed := s.refused(it, err)
			if failed != nil {
				s.giveUp(it, failed)
				return
			}
			if waits {
				return
			}
			continue
		}
		s.c.Logger.Warn("cannot send for now", slog.Any("error", err))
		if !backoff.Wait(s.life, env.RealClock(), attempt) {
			return
		}
	}
}

// giveUp ends the run for a record that stays undone.
func (s *session) giveUp(it *flow.Item, err error) {
	s.fail(err)
	s.mu.Lock()
	s.flow.Wait(it, time.Now().Add(time.Hour))
	s.after()
}

// hopeless says that the error of a delivery has nothing to do with the record: a topic or a right is missing. A record that
// cannot get to the delay topics is tried again from memory.
func hopeless(it *flow.Item, err error) bool {
	return it.Past.Outcome != flow.Retried && final(err) && (!kafka.IsRecordRejected(err) || errors.Is(err, kerr.TopicAuthorizationFailed))
}

func (s *session) sendAlone(records []*Record) error {
	s.sending.mu.Lock()
	defer s.sending.mu.Unlock()
	if s.sending.alone == nil {
		cl, err := s.c.cluster().Client(s.life, kgo.MaxBufferedRecords(1), kgo.ProducerBatchMaxBytesFn(s.topics.batch))
		if err != nil {
			return err
		}
		s.sending.alone = cl
	}
	for _, r := range records {
		if err := s.sending.alone.ProduceSync(s.life, r).FirstErr(); err != nil {
			return fmt.Errorf("send to %s: %w", r.Topic, err)
		}
	}
	return nil
}

// refused decides about a record that was handled and leads to something that no broker takes. waits says that it is
// tried again from memory; else its results are others.
func (s *session) refused(it *flow.Item, err error) (waits bool, _ error) {
	past := it.Past
	switch past.Outcome {
	case flow.Retried:
		s.c.Logger.Warn("a record cannot wait in the delay topics; it waits in memory", slog.String("record", place(it.Record)), slog.Any("error", err))
		past.Results = nil
		s.mu.Lock()
		s.flow.Wait(it, past.Due)
		s.after()
		return true, nil
	case flow.Buried:
		letter := past.Results[0]
		short := slices.DeleteFunc(slices.Clone(letter.Headers), func(h kgo.RecordHeader) bool { return h.Key == "dlq.error.stack" })
		if len(short) == len(letter.Headers) {
			return false, fmt.Errorf("there is no room for the dead letter of %s; raise max.message.bytes of the topic: %w", place(it.Record), err)
		}
		letter.Headers = short
		return false, nil
	case flow.Handled:
	}
	why, _ := failure(err)
	why.Message = "an output was refused: " + why.Message
	s.mu.Lock() // a commit reads them
	if past.Failures++; past.FirstFailed.IsZero() {
		past.FirstFailed = time.Now()
	}
	s.mu.Unlock()
	s.tell(slog.LevelWarn, "an output was refused; its record goes to the dead letters", it, &why, time.Now())
	past.Outcome, past.Results = flow.Buried, []*Record{s.letter(it, why)}
	s.mu.Lock()
	s.count(flow.Buried)
	s.mu.Unlock()
	return false, nil
}
