package runtime

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/weirstream/weir/streams/internal/host"
)

// A stop that interrupts a commit is still graceful: nothing is reprocessed.
func TestStopInACommit(t *testing.T) {
	inBubble(t, func(b *fixture) {
		b.prog.Hook = func(_ host.Task, m *Message) error {
			if m.Offset == 29 {
				b.log.commitErr = context.Canceled
				b.stop()
				time.Sleep(b.o.CommitInterval) // the commit is due
			}
			return nil
		}
		b.start()
		b.feed(30)
		must(t, <-b.done)
		if n := b.committed(); n != 30 || b.log.left {
			t.Errorf("committed %d, left %v", n, b.log.left)
		}
	})
}

// A commit that the group refuses does not fail a running worker, so it does not fail one that is stopping.
func TestStopWhileACommitIsRefused(t *testing.T) {
	for _, due := range []bool{true, false} { // a regular commit, and the last one
		inBubble(t, func(b *fixture) {
			b.prog.Hook = func(_ host.Task, m *Message) error {
				if m.Offset == 29 {
					b.log.commitErr = fmt.Errorf("%w: generation is over", ErrRetry)
					if b.stop(); due {
						time.Sleep(b.o.CommitInterval)
					}
				}
				return nil
			}
			b.start()
			b.feed(30)
			must(t, <-b.done)
			if n := b.committed(); n == 30 || b.log.left {
				t.Errorf("committed %d, left %v", n, b.log.left)
			}
			b.prog.Hook = nil
			b.start()
			b.settle()
			b.end()
			if n := b.committed(); n != 30 {
				t.Errorf("committed %d after the restart", n)
			}
		})
	}
}

func TestStopWhileAnAbortCannotFinish(t *testing.T) {
	inBubble(t, func(b *fixture) {
		b.prog.Hook = func(_ host.Task, m *Message) error {
			if m.Offset == 29 {
				b.log.commitErr, b.log.leaderless = fmt.Errorf("%w: no leader", ErrRetry), true
				b.stop()
				time.Sleep(b.o.CommitInterval)
			}
			return nil
		}
		b.start()
		b.feed(30)
		if err := <-b.done; !errors.Is(err, context.DeadlineExceeded) || b.committed() == 30 {
			t.Errorf("got %v, committed %d", err, b.committed())
		}
	})
}

// A partition whose committed offset is out of range is read as if it had no committed offset.
func TestCommitsBeyondTheLog(t *testing.T) {
	for toEnd, want := range map[bool]int64{false: 4, true: 1} {
		inBubble(t, func(b *fixture) {
			b.o.ResetToEnd = toEnd
			b.cluster.committed[TopicPartition{Topic: "in", Partition: 0}] = Offset{TopicPartition: TopicPartition{Topic: "in", Partition: 0}, Offset: 10}
			b.feed(3)
			b.start()
			b.feed(1)
			b.settle()
			if tasks, _ := b.w.Status(); tasks[0].Processed != want {
				t.Errorf("to end %v: processed %d, want %d", toEnd, tasks[0].Processed, want)
			}
			b.end()
			if n := b.committed(); n != 4 {
				t.Errorf("committed %d", n)
			}
		})
	}
}

// If a partition is truncated while it is read, the offsets are reused by new records, which must be processed too.
func TestPartitionIsTruncatedWhileItIsRead(t *testing.T) {
	inBubble(t, func(b *fixture) {
		b.feed(3)
		b.start()
		b.settle()
		in := TopicPartition{Topic: "in", Partition: 0}
		b.locked(func() {
			must(t, b.w.enqueue(t.Context(), []Fetched{{TopicPartition: in, Next: 1, End: 1}}))
			b.log.assigned[in] = 1
		})
		b.settle()
		if tasks, _ := b.w.Status(); tasks[0].Processed != 5 {
			t.Errorf("processed %d", tasks[0].Processed)
		}
		b.end()
	})
}
