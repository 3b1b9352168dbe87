package streams_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
)

func joinPlus(_, l, r string) string { return l + "+" + r }

// firstLetter is the foreign key of a row, unless it is "-".
func firstLetter(_, v string) (string, bool) { return v[:1], v[0] != '-' }

func batchDriverOf(t *testing.T, build func(b *builder) *textTable) *batchDriver {
	t.Helper()
	return newBatchDriver(t, topologyShowing(t, build))
}

// topologyShowing returns a topology that writes a table to the topic "out".
func topologyShowing(t *testing.T, build func(b *builder) *textTable) *streams.Topology {
	t.Helper()
	b := streams.NewBuilder()
	show(build(b), str)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return topology
}

// settle commits and delivers until nothing is in flight.
func (d *batchDriver) settle() {
	d.t.Helper()
	for range 20 {
		if d.commit(); len(d.sent) == 0 {
			return
		}
		d.deliver()
	}
	d.t.Fatalf("still in flight: %v", d.sent)
}

// play runs a script, and then settles.
func (d *batchDriver) play(script string) {
	d.t.Helper()
	d.run(script + " settle")
}

// run runs the steps "commit", "deliver", "settle" and "topic:key=value", where an empty value deletes.
func (d *batchDriver) run(script string) {
	d.t.Helper()
	for at, step := range strings.Fields(script) {
		if f := map[string]func(){"commit": d.commit, "deliver": d.deliver, "settle": d.settle}[step]; f != nil {
			f()
			continue
		}
		topic, row, _ := strings.Cut(step, ":")
		key, value, _ := strings.Cut(row, "=")
		m := processor.Message{Topic: topic, Key: []byte(key), Timestamp: int64(at)}
		if value != "" {
			m.Value = []byte(value)
		}
		d.process(m)
	}
}

func uncachedForeignJoin(b *builder) *textTable {
	l := streams.TableFrom(b, "l", str, str, store("l"), streams.NoCache())
	return streams.JoinForeign(l, streams.TableFrom(b, "r", str, str, store("r"), streams.NoCache()), firstLetter, joinPlus)
}

func TestJoinForeignRetractsDespiteStaleResponses(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"deleted, then no match":       "l:a= l:a=y1",
		"deleted, then no foreign key": "l:a= l:a=-",
		"moved, then updated":          "l:a=y1 l:a=y2",
		"no foreign key, then deleted": "l:a=- l:a=",
		"no foreign key twice":         "l:a=-1 l:a=-2",
		"right deleted, left updated":  "r:x= l:a=x2",
		"updated while asking again":   "r:x= l:a=x2 deliver l:a=x3 deliver l:a=x4",
	} {
		t.Run(name, func(t *testing.T) {
			d := batchDriverOf(t, uncachedForeignJoin)
			if d.play("r:x=R l:a=x1"); d.out["a"] != "x1+R" {
				t.Fatalf("before: %v", d.out)
			}
			if d.play(script); len(d.out) > 0 {
				t.Errorf("the old result stays: %v", d.out)
			}
		})
	}
}

// A new task has the rows and the responses of its predecessor, but not its memory.
func TestJoinForeignRetractsAfterARestart(t *testing.T) {
	t.Parallel()
	before, after := batchDriverOf(t, uncachedForeignJoin), batchDriverOf(t, uncachedForeignJoin)
	before.play("r:x=R l:a=x1")
	before.process(processor.Message{Topic: "l", Key: []byte("a")})
	before.deliver()
	after.play("l:a=y1")
	after.out, after.sent = before.out, before.sent
	if after.settle(); len(after.out) > 0 {
		t.Errorf("the old result stays: %v", after.out)
	}
}

func TestJoinForeignBoundsRepeatedSubscriptions(t *testing.T) {
	t.Parallel()
	d := batchDriverOf(t, uncachedForeignJoin)
	for i := range 100 {
		d.process(processor.Message{Topic: "l", Key: []byte("a"), Value: fmt.Append(nil, i%7, i)})
		if d.deliver(); len(d.sent) > 4 {
			t.Fatalf("%d records are in flight after %d updates", len(d.sent), i)
		}
	}

	// Every response to these rows is stale: their values change with each read, or with each round trip.
	for _, readsPerValue := range []int{1, 2, 3} {
		n := 0
		clock := func(_, v string) string { n++; return fmt.Sprint(v, n/readsPerValue) }
		batchDriverOf(t, func(b *builder) *textTable {
			l := streams.MapTableValues(streams.TableFrom(b, "l", str, str, store("l")), clock, streams.ValueSerde(str))
			return streams.JoinForeign(l, streams.TableFrom(b, "r", str, str), firstLetter, joinPlus)
		}).play("l:a=x settle l:a=y")
	}
}

// The stale response is not the only one here, so it must not add a tombstone to those of Kafka Streams.
func TestJoinForeignDeletesARowThatRefersToItselfOnce(t *testing.T) {
	t.Parallel()
	d := start(t, func(b *builder) {
		rows := streams.TableFrom(b, "in", str, str)
		show(streams.JoinForeign(rows, rows, firstLetter, joinPlus), str)
	})
	if got, want := pipe(t, d, "in a=a@1 a=~@2", new([]string)), "out a=a+a@1\nout a=~@2\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// deliverSome delivers the oldest record of a random partition. Each foreign key has its own, so responses overtake each other.
func (d *batchDriver) deliverSome(random *rand.Rand, partitions map[string][]processor.Message) {
	for _, m := range d.sent {
		partitions["r"+string(m.Key)] = append(partitions["r"+string(m.Key)], m)
	}
	d.sent = nil
	key := string(rune('x' + random.IntN(3)))
	from := []string{"r", "l"}[random.IntN(2)] + key
	if queue := partitions[from]; len(queue) > 0 {
		partitions[from] = queue[1:]
		if d.process(queue[0]); from[0] == 'r' {
			partitions["l"+key], d.sent = append(partitions["l"+key], d.sent...), nil
		}
	}
}

func TestJoinForeignAgainstModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		d, random := batchDriverOf(t, uncachedForeignJoin), rand.New(rand.NewPCG(seed, 0))
		rows, partitions := map[string]string{}, map[string][]processor.Message{}
		for i := range 25 {
			m := processor.Message{Topic: "l", Key: []byte("a"), Value: fmt.Appendf(nil, "%c%d", "xxyz-"[random.IntN(5)], i)}
			if random.IntN(3) == 0 {
				m.Topic, m.Key = "r", []byte{'x' + byte(random.IntN(2))}
			}
			if random.IntN(3) == 0 {
				m.Value = nil
			}
			rows[string(m.Key)] = string(m.Value)
			if d.process(m); m.Topic == "r" {
				partitions["l"+string(m.Key)], d.sent = append(partitions["l"+string(m.Key)], d.sent...), nil
			}
			for range 1 + random.IntN(20) {
				d.deliverSome(random, partitions)
			}
		}
		for range 500 {
			d.deliverSome(random, partitions)
		}
		want := map[string]string{}
		if l := rows["a"]; l != "" && rows[l[:1]] != "" {
			want["a"] = joinPlus("", l, rows[l[:1]])
		}
		if diff := cmp.Diff(want, d.out); diff != "" {
			t.Fatalf("seed %d (-want +got):\n%s", seed, diff)
		}
	}
}

// Stores are flushed in the order a, b, c.
func TestJoinTablesIgnoresRowsThatAFlushDoesNotForward(t *testing.T) {
	t.Parallel()
	table := func(b *builder, topic string, o ...streams.Option) *textTable {
		return streams.TableFrom(b, topic, str, str, append(o, store(topic))...)
	}
	stored := []streams.Option{store("j"), streams.ValueSerde(str)}
	for name, test := range map[string]struct {
		other  func(b *builder) *textTable
		script string
	}{
		"stored join": {func(b *builder) *textTable {
			return streams.JoinTables(table(b, "a", streams.NoCache()), table(b, "c"), joinPlus, stored...)
		}, "c:k=1 commit c:k= a:k=1 b:k=1"},
		"stored filter of a join": {func(b *builder) *textTable {
			return streams.JoinTables(table(b, "a"), table(b, "c"), joinPlus).Filter(yes, stored...).Filter(yes)
		}, "c:k=1 commit c:k= a:k=1 b:k=1"},
		"suppressed": {func(b *builder) *textTable {
			return table(b, "c").Suppress(streams.UntilTimeLimit(1e9, streams.Unbounded()))
		}, "b:k=1 c:k=1 commit b:k="},
	} {
		t.Run(name, func(t *testing.T) {
			d := batchDriverOf(t, func(b *builder) *textTable { return streams.JoinTables(table(b, "b"), test.other(b), joinPlus) })
			if d.play(test.script); len(d.out) > 0 {
				t.Errorf("a result stays: %v", d.out)
			}
		})
	}
}

// An operator upstream of one side looks up the other side's rows, but does not pass on their changes.
func TestJoinWithALookedUpTableEmitsNoRedundantTombstones(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]func(b *builder, rows *textTable) *textTable{
		"stream-table join": func(b *builder, rows *textTable) *textTable {
			return streams.JoinTable(from(b, "other"), rows, joinPlus).ToTable(streams.ValueSerde(str))
		},
		"foreign-key join": func(b *builder, rows *textTable) *textTable {
			return streams.JoinForeign(rows, streams.TableFrom(b, "other", str, str), firstLetter, joinPlus, streams.ValueSerde(str), store("j"))
		},
	} {
		d := start(t, func(b *builder) {
			rows := streams.TableFrom(b, "in", str, str)
			show(streams.JoinTables(other(b, rows), rows, joinPlus), str)
		})
		if got := pipe(t, d, "in a=x@1 a=~@2", new([]string)); got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
