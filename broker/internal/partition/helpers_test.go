package partition_test

import (
	"slices"
	"sync"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
)

// singleReplica returns a partition with one replica.
func singleReplica(epoch int32) metadata.Partition { return withISR(epoch, 0) }

// withISR returns a partition that broker 0 leads, with all the given replicas in the ISR.
func withISR(epoch int32, inSync ...int32) metadata.Partition {
	return metadata.Partition{LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: inSync, ISR: inSync}
}

type outcome struct {
	token int
	r     partition.AppendResult
	err   error
}

// outcomes is a Completion that records every result.
type outcomes struct {
	mu  sync.Mutex
	got []outcome
}

func (o *outcomes) Appended(token int, r partition.AppendResult, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.got = append(o.got, outcome{token, r, err})
}

func (o *outcomes) all() []outcome {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.got)
}

func (o *outcomes) len() int          { return len(o.all()) }
func (o *outcomes) missing(n int) int { return n - o.len() }

func (o *outcomes) tokens() []int {
	var out []int
	for _, got := range o.all() {
		out = append(out, got.token)
	}
	return out
}

func (o *outcomes) only(t testing.TB) outcome {
	t.Helper()
	if got := o.all(); len(got) == 1 {
		return got[0]
	}
	t.Fatalf("%d completions, want 1", o.len())
	return outcome{}
}

// contents reads a range, releases it, and splits it into batches.
func contents(t testing.TB, r commitlog.Range) []record.Batch {
	t.Helper()
	if r.Len() == 0 {
		return nil
	}
	defer r.Release()
	buf := make([]byte, r.Len())
	if _, err := r.ReadAt(buf, 0); err != nil {
		t.Fatal(err)
	}
	var out []record.Batch
	for len(buf) > 0 {
		b, rest, err := record.Split(buf)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, b)
		buf = rest
	}
	return out
}
