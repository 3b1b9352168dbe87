package consumer

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Members come and go while records fail and lead to others: with ExactlyOnce each output counts once, and at least once
// none is missing.
func TestMembersComeAndGo(t *testing.T) {
	t.Parallel()
	for _, exactly := range []bool{false, true} {
		t.Run(fmt.Sprintf("exactly=%t", exactly), func(t *testing.T) {
			c := newCluster(t)
			c.topic(6, "in", "out")
			const n = 6000
			config := c.config("in")
			config.ExactlyOnce = exactly
			handle := func(ctx context.Context, r *Record, out *Output) error {
				out.Send(&Record{Topic: "out", Key: r.Key, Value: r.Value})
				if len(r.Value) > 2 && strings.HasSuffix(string(r.Value), "33") && Attempt(ctx) == 1 {
					return errFlaky
				}
				if string(r.Value) == "1234" {
					return Dead(errFlaky)
				}
				return nil
			}
			members := []*running{c.run(config, handle), c.run(config, handle)}
			for i := range 6 {
				c.fill(6, 30, n/6)
				fresh := c.run(config, handle)
				c.until("the new member has partitions", func() bool { return fresh.Stats().Partitions > 0 })
				members[i%2].end()
				members[i%2] = fresh
			}
			c.caughtUp("in")
			for _, m := range members {
				m.end()
			}
			count := map[string]int{}
			outs := c.read("out")
			for _, r := range outs {
				count[string(r.Value)]++
			}
			for i := range n / 6 {
				if got := count[fmt.Sprint(i)]; got < 6 || exactly && got > 6 {
					t.Fatalf("%d came %d times, want 6", i, got)
				}
			}
			t.Logf("%d outputs of %d records", len(outs), n)
		})
	}
}

// A transaction has to end in time, so much that is to be sent takes several.
func TestLargeOutputsTakeSeveralTransactions(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in", "out")
	const n = 1500
	c.fill(1, n, n)
	config := c.config("in")
	config.ExactlyOnce, config.CommitInterval = true, time.Hour
	r := c.run(config, func(_ context.Context, _ *Record, out *Output) error {
		out.Send(&Record{Topic: "out", Value: noise(6000)})
		return nil
	})
	c.until("all are handled", func() bool { return r.Stats().Handled == n })
	r.end()
	ends, err := c.adm.ListCommittedOffsets(t.Context(), "out")
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := ends.Lookup("out", 0); o.Offset != n+3 { // each ends with a marker
		t.Errorf("the topic ends at %d, want %d and 3 transactions", o.Offset, n)
	}
}

// What waits for a transaction counts in MaxBytes, however small the records are that led to it.
func TestOutputsCountInMemory(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in", "out")
	const n = 3000
	c.fill(1, n, n)
	g := &gate{held: make(chan bool), open: make(chan bool)}
	config := c.config("in")
	config.ExactlyOnce, config.MaxBytes, config.ClientOptions = true, 1<<20, []kgo.Opt{kgo.WithHooks(g)}
	r := c.run(config, func(_ context.Context, _ *Record, out *Output) error {
		out.Send(&Record{Topic: "out", Value: noise(6000)})
		return nil
	})
	<-g.held
	s := r.inside()
	c.until("records wait for room", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.flow.Stopped()
	})
	if handled := r.Stats().Handled; handled > 1000 {
		t.Errorf("the outputs of %d records are in memory", handled)
	}
	close(g.open)
	c.caughtUp("in")
	r.end()
	if outs := c.read("out"); len(outs) != n {
		t.Errorf("%d outputs, want %d", len(outs), n)
	}
}

func TestOutputsOfFailedTriesDoNotCount(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in", "out")
	c.fill(1, 10, 100)
	config := c.config("in")
	config.ExactlyOnce = true
	r := c.run(config, func(ctx context.Context, r *Record, out *Output) error {
		out.Send(r)
		out.Send(&Record{Topic: "out", Key: r.Key, Value: r.Value})
		if Attempt(ctx) == 1 {
			return errFlaky
		}
		out.take()
		out.Send(&Record{Topic: "out", Key: r.Key, Value: r.Value})
		return nil
	})
	c.caughtUp("in")
	r.end()
	if outs := c.read("out"); len(outs) != 100 {
		t.Errorf("%d outputs, want 100", len(outs))
	}
	if in := c.read("in"); len(in) != 100 {
		t.Errorf("%d inputs, want 100", len(in))
	}
}

// An output that no broker takes makes a dead letter of its record, and the others go on.
func TestRefusedOutputs(t *testing.T) {
	t.Parallel()
	for _, exactly := range []bool{false, true} {
		t.Run(fmt.Sprintf("exactly=%t", exactly), func(t *testing.T) {
			c := newCluster(t)
			c.topic(1, "in")
			small := "2000"
			if _, err := c.adm.CreateTopic(t.Context(), 1, 1, map[string]*string{"max.message.bytes": &small}, "out"); err != nil {
				t.Fatal(err)
			}
			c.fill(1, 200, 200)
			config := c.config("in")
			config.ExactlyOnce = exactly
			r := c.run(config, func(_ context.Context, r *Record, out *Output) error {
				value := r.Value
				if string(value) == "77" {
					value = noise(5000)
				}
				out.Send(&Record{Topic: "out", Key: r.Key, Value: value})
				return nil
			})
			c.caughtUp("in")
			r.end()
			seen := map[string]int{}
			for _, r := range c.read("out") {
				seen[string(r.Value)]++
			}
			if len(seen) != 199 || exactly && seen["1"] != 1 {
				t.Errorf("%d outputs, want 199", len(seen))
			}
			letters := c.read("dlq.group")
			if len(letters) != 1 || string(letters[0].Value) != "77" {
				t.Fatalf("letters: %v", letters)
			}
			if l := letterOf(t, letters[0]); !strings.Contains(l.Error.Message, "MESSAGE_TOO_LARGE") || l.Error.Code != 10 {
				t.Errorf("the letter says %+v", l.Error)
			}
		})
	}
}

// A record of the largest size that a topic takes has a letter, too.
func TestLettersOfLargeRecords(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in")
	large, err := kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.ProducerBatchMaxBytes(1_048_588))
	if err != nil {
		t.Fatal(err)
	}
	defer large.Close()
	value := noise(1_048_588 - 100)
	if err := large.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: value}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	r := c.run(c.config("in"), func(context.Context, *Record, *Output) error { panic("too large for me") })
	c.caughtUp("in")
	r.end()
	if letters := c.read("dlq.group"); len(letters) != 1 || !bytes.Equal(letters[0].Value, value) {
		t.Errorf("%d letters", len(letters))
	}
}

// noise is bytes that do not get fewer when they are compressed.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return b
}

func TestMissingOutputTopicEndsRun(t *testing.T) {
	t.Parallel()
	for _, exactly := range []bool{false, true} {
		t.Run(fmt.Sprintf("exactly=%t", exactly), func(t *testing.T) {
			c := newCluster(t)
			c.topic(1, "in")
			c.fill(1, 1, 1)
			config := c.config("in")
			config.ExactlyOnce = exactly
			r := c.run(config, func(_ context.Context, _ *Record, out *Output) error {
				out.Send(&Record{Topic: "nowhere"})
				return nil
			})
			if err := r.wait(); err == nil || !strings.Contains(err.Error(), "nowhere") {
				t.Errorf("Run returned %v", err)
			}
			if offsets, err := c.adm.FetchOffsets(t.Context(), "group"); err != nil || len(offsets) > 0 {
				t.Errorf("offsets %v, %v", offsets, err)
			}
		})
	}
}

// A member that gives up a partition lets its handlers finish; one that takes too long is told, and what it was at
// comes again elsewhere.
func TestHandlersFinishBeforePartitionsMove(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in")
	c.fill(1, 3, 3)
	config := c.config("in")
	config.StopTimeout = 300 * time.Millisecond
	var once sync.Once
	began, ended := make(chan bool), make(chan error, 1)
	handle := func(ctx context.Context, r *Record, _ *Output) error {
		stuck := false
		if string(r.Value) == "1" {
			once.Do(func() { stuck = true })
		}
		if stuck {
			close(began)
			<-ctx.Done()
			ended <- context.Cause(ctx)
			return ctx.Err()
		}
		return nil
	}
	r := c.run(config, handle)
	<-began
	r.end()
	if err := <-ended; err == nil {
		t.Error("the handler was not told")
	}
	b := newBook()
	r = c.run(config, func(ctx context.Context, r *Record, out *Output) error {
		b.note(r)
		return handle(ctx, r, out)
	})
	c.caughtUp("in")
	r.end()
	if b.count["0"] != 0 || b.count["1"] != 1 {
		t.Errorf("again: %v", b.count)
	}
	if letters := c.read("dlq.group"); len(letters) != 0 {
		t.Errorf("%d dead letters of a record that was not tried", len(letters))
	}
}
