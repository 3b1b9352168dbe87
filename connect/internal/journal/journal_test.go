package journal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// cluster has a journal's topic and its checkpoint.
type cluster struct {
	partitions [][]*kgo.Record // nil for a marker, or a record that is aborted or deleted
	retention  time.Duration   // 0 for an hour
	id         string
	checkpoint map[string]any
	failure    error // of reads

	reads, checkpoints int
}

func (c *cluster) Prepare(_ context.Context, _ time.Duration, mayCreate bool) (s State, _ error) {
	if c.partitions == nil && mayCreate {
		c.partitions = make([][]*kgo.Record, Partitions)
	}
	for _, p := range c.partitions {
		s.Ends = append(s.Ends, int64(len(p)))
	}
	s.Lineage.ID = kafka.LogID{Cluster: "c", Topic: cmp.Or(c.id, "first")}
	return s, nil
}

func (c *cluster) Read(_ context.Context, partition int32, from, to int64, since time.Time, visit func(*kgo.Record)) error {
	for _, r := range c.partitions[partition][from:to] {
		if r != nil && !r.Timestamp.Before(since) {
			c.reads++
			visit(r)
		}
	}
	return c.failure
}

func (c *cluster) write(positions []plugin.Position, commits bool) {
	for _, p := range positions {
		if r := RecordOf(p); r != nil {
			r.Offset = int64(len(c.partitions[r.Partition]))
			if c.partitions[r.Partition] = append(c.partitions[r.Partition], nil, nil); commits {
				c.partitions[r.Partition][r.Offset] = &kgo.Record{Value: bytes.Clone(r.Value), Headers: r.Headers, Timestamp: time.Now()}
			}
		} else if commits {
			c.checkpoint = p.Offset
			c.checkpoints++
		}
	}
}

func (c *cluster) open(ctx context.Context) (j *Journal, entries []byte, err error) {
	j, c.reads = &Journal{Topic: "keys", Log: c, Position: func(map[string]any) map[string]any { return c.checkpoint }}, 0
	err = j.Replay(ctx, cmp.Or(c.retention, time.Hour), func(more []byte) { entries = append(entries, more...) })
	return j, entries, err
}

func TestAReplayEqualsWhatWasCommitted(t *testing.T) {
	const commits, maxBytes = 3000, 400
	noise := testkit.Noise(1 << 16)
	for seed := range uint64(4) {
		random, c := rand.New(rand.NewPCG(seed, 0)), &cluster{}
		var j *Journal
		var want []byte
		for n := range commits {
			if n == commits/2 { // a reset
				j, want, c.checkpoint = nil, nil, nil
			}
			if j == nil {
				opened, got, err := c.open(t.Context())
				if j = opened; err != nil || !bytes.Equal(got, want) || c.reads > 4*packBytes/maxBytes {
					t.Fatalf("seed %d, commit %d: %d records give %d bytes, want %d: %v", seed, n, c.reads, len(got), len(want), err)
				}
			}
			entries := noise[random.IntN(60000):][:max(random.IntN(maxBytes+40)-40, 0)]
			commits, crashes := random.IntN(5) > 0, random.IntN(30) == 0
			if c.write(j.Append(entries), commits); commits {
				want = append(want, entries...)
				j.Committed()
			}
			if crashes {
				j = nil
			}
		}
		if c.checkpoints > commits*maxBytes/packBytes {
			t.Errorf("seed %d: %d checkpoints", seed, c.checkpoints)
		}
	}
}

func TestAnUnusableTopicIsAnError(t *testing.T) {
	for _, test := range []struct {
		want   string
		damage func(*cluster)
	}{
		{"has lost", func(c *cluster) { c.partitions = nil }},
		{"has lost", func(c *cluster) { c.partitions = make([][]*kgo.Record, Partitions) }},
		{"in package ingest, a new ID", func(c *cluster) { c.id = "second" }},
		{"has lost", func(c *cluster) {
			c.partitions[tail] = []*kgo.Record{nil, nil, {Value: []byte("after a purge"), Timestamp: time.Now()}}
		}},
		{"create it with 2 partitions", func(c *cluster) { c.partitions, c.checkpoint = c.partitions[:1], nil }},
		{"no broker", func(c *cluster) { c.failure = errors.New("no broker") }},
	} {
		c := &cluster{}
		j, _, _ := c.open(t.Context())
		c.write(j.Append([]byte("a")), true)
		test.damage(c)
		if _, _, err := c.open(t.Context()); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}

// A start must fail if a purge has taken entries of the window, and must not for what the topic's retention deletes, whatever the windows were.
func TestAReplayIsCompleteOrFails(t *testing.T) {
	type commit struct {
		entries []byte
		until   time.Time
	}
	for seed := range uint64(400) {
		synctest.Test(t, func(t *testing.T) {
			random, c, isPurged := rand.New(rand.NewPCG(seed, 0)), &cluster{}, false
			var all []commit
			for range 12 {
				if random.IntN(4) == 0 {
					c.retention = time.Duration(random.IntN(300)) * time.Minute
					for i := range all {
						all[i].until = time.Time{} // a change of the window promises nothing for them
					}
				}
				j, got, err := c.open(t.Context())
				if err != nil {
					if !isPurged {
						t.Fatalf("seed %d: %v", seed, err)
					}
					return
				}
				for i, old := range all {
					if time.Now().Before(old.until) && !bytes.Contains(got, old.entries[:8]) {
						t.Fatalf("seed %d: commit %d of %d is missing", seed, i, len(all))
					}
				}
				for range 1 + random.IntN(6) {
					entries := append(fmt.Appendf(nil, "<%6d>", len(all)), make([]byte, random.IntN(2)*random.IntN(packBytes))...)
					c.write(j.Append(entries), true)
					j.Committed()
					all = append(all, commit{entries, time.Now().Add(j.retention)})
					time.Sleep(time.Duration(random.IntN(1<<random.IntN(9))) * time.Minute)
				}
				for _, p := range c.partitions {
					for i, r := range p {
						if r != nil && time.Since(r.Timestamp) > j.retention+time.Hour {
							p[i] = nil
						}
					}
					if random.IntN(10) == 0 {
						clear(p[:random.IntN(len(p)+1)])
						isPurged = true
					}
				}
			}
		})
	}
}

func TestEachConnectorHasItsOwnTopic(t *testing.T) {
	seen, long := map[string]bool{}, strings.Repeat("x", 300)
	for _, c := range [][2]string{{"a", "b.c"}, {"a.b", "c"}, {"a", "b c"}, {"a", "béc"}, {"a", long}, {"a", long + "y"}} {
		name := TopicName(c[0], c[1])
		if err := kafka.CheckTopic(name); err != nil || seen[name] || !strings.HasPrefix(name, "__connect."+c[0]+".") {
			t.Errorf("%.20q gives %s: %v", c, name, err)
		}
		seen[name] = true
	}
}
