package s3

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
)

var (
	seeds    = flag.Int("seeds", testkit.Size(60, 300), "number of histories in TestEachRecordOnce")
	errCrash = errors.New("crash")
)

// model plays the worker and the consumer group of one partition.
type model struct {
	t           *testing.T
	random      *rand.Rand
	bucket      *memory
	log         []*plugin.Record
	committed   int64
	generation  int
	deadLetters map[int64]bool // those that are committed
}

// TestEachRecordOnce runs tasks with random configurations and clocks. They crash or stall at any request, or before a commit.
// In between, the log is compacted, uploads expire and the offsets are rewound.
func TestEachRecordOnce(t *testing.T) {
	for seed := range *seeds {
		m := &model{t: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), bucket: newMemory(), deadLetters: map[int64]bool{}}
		for id := range int64(80) {
			value := map[string]any{"id": id, "kind": m.random.Int64N(3)}
			if m.random.IntN(6) == 0 {
				delete(value, "kind") // a bad record, but only for FieldPartitioner
			}
			m.log = append(m.log, record(id, value))
			m.log[id].Time = time.UnixMilli(id + m.random.Int64N(20))
		}
		for range 10 {
			m.runTask(true)
			m.disturb()
		}
		m.runTask(false)
		written := map[int64]bool{}
		for name, o := range m.bucket.objects {
			if strings.Contains(name, ".keys.") {
				continue
			}
			for line := range strings.Lines(string(o.Data)) {
				var row struct{ ID int64 }
				if err := json.Unmarshal([]byte(line), &row); err != nil || written[row.ID] {
					t.Fatalf("seed %d: %s repeats %s (%v)", seed, name, line, err)
				}
				written[row.ID] = true
			}
		}
		for _, r := range m.log {
			if !written[r.Offset] && !m.deadLetters[r.Offset] {
				t.Fatalf("seed %d: record %d is lost", seed, r.Offset)
			}
		}
	}
}

func (m *model) disturb() {
	switch m.random.IntN(6) {
	case 0:
		m.log = slices.DeleteFunc(slices.Clone(m.log), func(*plugin.Record) bool { return m.random.IntN(8) == 0 })
	case 1:
		clear(m.bucket.uploads)
	case 2:
		m.committed = m.random.Int64N(m.committed + 1)
	}
}

// injectFault makes a task crash before or after a request, or stall there while another task takes over.
func (m *model) injectFault(c *client) {
	remaining, kind := m.random.IntN(50), m.random.IntN(4)
	c.intercept = func(_ string, apply func() error) error {
		switch remaining--; {
		case remaining == -1 && kind == 0:
			m.runTask(true)
		case remaining == -1 && kind <= 2: // the response is lost; with kind 1 the task can still clean up
			return errors.Join(apply(), errCrash)
		case remaining < 0 && kind >= 2:
			return errCrash
		}
		return apply()
	}
}

func (m *model) runTask(faulty bool) {
	m.generation++
	generation := m.generation
	x := startTask(m.t, m.bucket,
		"partitioner.class="+[]string{"DefaultPartitioner", "FieldPartitioner", "HourlyPartitioner"}[m.random.IntN(3)],
		"partition.field.name=kind", "rotate.schedule.interval.ms=7200000",
		fmt.Sprint("flush.size=", 1+m.random.IntN(12)), fmt.Sprint("store.kafka.keys=", m.random.IntN(3) == 0))
	if faulty {
		m.injectFault(x.client)
	}
	if _, err := x.Anchors(m.t.Context(), map[plugin.Place]string{orders: "cluster/first"}); err != nil {
		if !faulty {
			m.t.Error(err)
		}
		return
	}
	rest := slices.DeleteFunc(slices.Clone(m.log), func(r *plugin.Record) bool { return r.Offset < m.committed })
	var rejected []int64
	for len(rest) > 0 {
		x.clock = x.clock.Add(time.Duration(m.random.IntN(60)) * time.Minute)
		n := min(1+m.random.IntN(8), len(rest))
		batch, next := rest[:n], rest[n-1].Offset+1
		rest = rest[n:]
		err := x.Write(m.t.Context(), batch)
		if bad := plugin.BadRecords(err); bad != nil {
			for i := range bad {
				rejected = append(rejected, batch[i].Offset)
			}
			err = x.Write(m.t.Context(), slices.DeleteFunc(batch, func(r *plugin.Record) bool { return slices.Contains(rejected, r.Offset) }))
		}
		var pending map[plugin.Place]int64
		if err == nil {
			pending, err = x.Flush(m.t.Context(), len(rest) == 0 || m.random.IntN(10) == 0)
		}
		if err != nil && !faulty {
			m.t.Error(err)
		}
		if err != nil || generation != m.generation || faulty && m.random.IntN(6) == 0 {
			return
		}
		if m.committed = next; len(pending) > 0 {
			m.committed = pending[orders]
		}
		for _, offset := range rejected {
			m.deadLetters[offset] = m.deadLetters[offset] || offset < m.committed
		}
	}
}
