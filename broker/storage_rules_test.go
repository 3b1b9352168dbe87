package broker_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// fixture is a node with an in-memory disk and a client, for use in a synctest bubble.
type fixture struct {
	t    *testing.T
	disk *env.MemFS
	node *memNode
	*wireClient
}

func newFixture(t *testing.T, disk *env.MemFS) *fixture {
	t.Helper()
	node, err := powerOn(disk, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.cancel)
	client, err := node.connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.close)
	return &fixture{t: t, disk: disk, node: node, wireClient: client}
}

func (s *fixture) shutdown() {
	s.t.Helper()
	s.close()
	if err := s.node.shutdown(); err != nil {
		s.t.Fatal(err)
	}
}

// stoppedCleanly reports whether the node has left the clean shutdown marker.
func (s *fixture) stoppedCleanly() bool {
	s.t.Helper()
	_, err := s.disk.Stat("/data/.kafka_cleanshutdown")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.t.Fatal(err)
	}
	return err == nil
}

func (s *fixture) create(topic string, partitions int32) {
	s.t.Helper()
	if _, err := s.createTopic(topic, partitions, nil); err != nil {
		s.t.Fatal(err)
	}
}

func (s *fixture) write(at tp, value string) {
	s.t.Helper()
	if _, err := s.produce(at, -1, batchOf(nil, []string{value})); err != nil {
		s.t.Fatalf("produce to %s: %v", at, err)
	}
}

// wantValues checks that a partition holds exactly these values.
func (s *fixture) wantValues(at tp, want ...string) {
	s.t.Helper()
	records, _, err := s.fetch(at, 0)
	if err != nil {
		s.t.Fatalf("fetch from %s: %v", at, err)
	}
	var got []string
	for _, r := range records {
		got = append(got, r.value)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("%s holds %q, want %q", at, got, want)
	}
}

func (s *fixture) leaders(topic string) string {
	s.t.Helper()
	topics, err := s.topics()
	if err != nil {
		s.t.Fatal(err)
	}
	return fmt.Sprint(topics[topic].leaders)
}

// TestAPartitionServesOnceItsLogOpens makes opening a log fail transiently at startup. Until it opens, its partition has
// no leader, the others are served, and no shutdown counts as clean, so that the next start still runs crash recovery
// on that log.
func TestAPartitionServesOnceItsLogOpens(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.ENOSPC, syscall.EIO} {
		t.Run(cause.Error(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newFixture(t, env.NewMemFS())
				s.create("orders", 2)
				s.write(tp{"orders", 0}, "a")
				s.write(tp{"orders", 1}, "b")
				disk, _ := s.disk.Crash(env.KeepNothing, 1)
				s.shutdown()

				fail := func(op env.Op) error {
					if op.Kind == env.OpOpen && strings.Contains(op.Name, "/orders-1/") {
						return cause
					}
					return nil
				}
				disk.OnOp(fail)
				s = newFixture(t, disk)
				if got := s.leaders("orders"); got != "[1 -1]" {
					t.Errorf("led by %s", got)
				}
				s.wantValues(tp{"orders", 0}, "a")
				s.shutdown()
				if s.stoppedCleanly() {
					t.Error("a log that was never recovered counts as stopped cleanly")
				}

				s = newFixture(t, disk)
				disk.OnOp(nil)
				time.Sleep(15 * time.Second)
				synctest.Wait()
				if got := s.leaders("orders"); got != "[1 1]" {
					t.Fatalf("once the log can be opened, led by %s", got)
				}
				s.write(tp{"orders", 1}, "c")
				s.wantValues(tp{"orders", 1}, "b", "c")
				s.shutdown()
				if !s.stoppedCleanly() {
					t.Error("no clean shutdown marker once everything was recovered")
				}
			})
		})
	}
}

// TestRecoveryFromAFullDisk checks that reads and metadata keep working, and that producers resume once there is space.
func TestRecoveryFromAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, env.NewMemFS())
		at := tp{"orders", 0}
		s.create("orders", 1)
		s.write(at, "a")
		s.disk.SetCapacity(1)
		for range 3 {
			if _, err := s.produce(at, -1, batchOf(nil, []string{"lost"})); err == nil {
				t.Fatal("acknowledged on a full disk")
			}
			time.Sleep(time.Second)
		}
		s.wantValues(at, "a")
		if got := s.leaders("orders"); got != "[1]" {
			t.Errorf("led by %s", got)
		}
		s.disk.SetCapacity(0)
		s.wantWritable(at, "b")
		s.wantValues(at, "a", "b")
		if err := eventually(func() error { _, err := s.createTopic("later", 1, nil); return err }); err != nil {
			t.Errorf("create a topic once there is space: %v", err)
		}
		s.shutdown()
	})
}

// TestUnusualBatchesAreServedUnchanged checks that batches which pass shallow validation are served byte for byte, even
// after a switch to compaction and a restart.
func TestUnusualBatchesAreServedUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, env.NewMemFS())
		at := tp{"odd", 0}
		if _, err := s.createTopic(at.topic, 1, map[string]string{"segment.bytes": "1024", "min.cleanable.dirty.ratio": "0"}); err != nil {
			t.Fatal(err)
		}
		k := []byte("k")
		var sent []byte
		for _, b := range []record.Batch{
			batchFrom(record.Options{}, rec{-5, k, k}, rec{-7, k, k}),
			batchFrom(record.Options{}, rec{math.MinInt64 / 2, k, k}),
			mutated(plain("no gzip"), withAttributes(1)), mutated(plain("no snappy"), withAttributes(2)), mutated(plain("no lz4"), withAttributes(3)), mutated(plain("no zstd"), withAttributes(4)),
			plain(strings.Repeat("a", 700)), plain(strings.Repeat("b", 700)), plain("c"),
		} {
			base, err := s.produce(at, -1, b)
			if err != nil {
				t.Fatalf("%x: %v", b, err)
			}
			b.SetBaseOffset(base)
			sent = append(sent, b...)
		}
		wantServed := func(when string) {
			t.Helper()
			var got []byte
			for next := int64(0); len(got) < len(sent); {
				fetched, err := s.fetchPartition(at, next, 0)
				if err != nil || len(fetched.RecordBatches) == 0 {
					t.Fatalf("%s: fetch at %d: %v", when, next, err)
				}
				got = append(got, fetched.RecordBatches...)
				all := batches(t, got)
				next = all[len(all)-1].NextOffset()
			}
			if !bytes.Equal(got, sent) {
				t.Errorf("%s: what was sent is not what is read", when)
			}
			if first, err := s.listOffset(at, 0); err != nil || first != 3 {
				t.Errorf("%s: the first record with a time is at %d, want 3: %v", when, first, err)
			}
		}
		wantServed("at first")
		if err := s.setConfig(at.topic, "cleanup.policy", "compact"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		wantServed("compacted")
		s.shutdown()
		s = newFixture(t, s.disk)
		wantServed("after a restart")
		s.shutdown()
	})
}
