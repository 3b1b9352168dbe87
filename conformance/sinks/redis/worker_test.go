package redis

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

// TestKilledWorkers overwrites and deletes hashes. Their final state would hide a record that was lost or repeated, so
// the test also checks how many commands Redis has run: EXPIRE once for each write, and DEL once for each tombstone.
func TestKilledWorkers(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	name, sent := sinks.Kill(t, sinks.Target{
		Config: func(string) map[string]string { return s.config("redis.type=hash", "redis.key.ttl=86400") },
		Record: func(i int) *kgo.Record {
			r := sinks.Record(i)
			if r.Key = fmt.Append(nil, i%997); i%7 == 0 {
				r.Value = nil
			}
			return r
		},
	})
	got, want, calls := map[string]string{}, map[string]string{}, map[string]int{}
	for i, r := range sent {
		if key := name + ":" + string(r.Key); r.Value == nil {
			delete(want, key)
			calls["del"]++
		} else {
			want[key] = strconv.Itoa(i)
			calls["expire"]++
		}
	}
	for _, key := range s.Keys(t.Context(), name+":*").Val() {
		got[key] = s.run("HGET " + key + " id")
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for command, n := range calls {
		if stats := s.run("INFO commandstats"); !strings.Contains(stats, fmt.Sprintf("cmdstat_%s:calls=%d,", command, n)) {
			t.Errorf("want %d calls of %s:\n%s", n, command, stats)
		}
	}
}

func TestKilledWorkersWithStream(t *testing.T) {
	testkit.Soak(t, "TestKilledWorkers covers the same script")
	t.Parallel()
	s := startServer(t)
	name, sent := sinks.Kill(t, sinks.Target{Config: func(string) map[string]string { return s.config() }})
	s.expect("XLEN "+name, strconv.Itoa(len(sent)))
	entries, err := s.XRange(t.Context(), name, "-", "+").Result()
	must(t, err)
	var next [sinks.Partitions]int64
	for _, e := range entries {
		i, _ := strconv.Atoi(fmt.Sprint(e.Values["id"]))
		r := sent[i]
		if r.Offset != next[r.Partition] {
			t.Fatalf("partition %d: got offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
		}
		next[r.Partition]++
	}
}

func TestWorker(t *testing.T) {
	t.Parallel()
	testWorker(t, sinks.Start(t))
}

func TestWorkerOnKafka(t *testing.T) {
	testWorker(t, sinks.StartOn(t, rig.StartSecureKafka(t)))
}

func testWorker(t *testing.T, p *sinks.Pipeline) {
	produce := func(topic string, keys ...string) {
		for _, key := range keys {
			p.Produce(topic, kgo.KeyStringRecord(key, `{"a":1}`))
		}
	}
	s := startServer(t)
	awaitKeys := func(keys ...string) {
		t.Helper()
		rig.Wait(t, fmt.Sprint(keys), func() bool { return s.Exists(t.Context(), keys...).Val() == int64(len(keys)) })
	}

	t.Log("a key of another type and a record without a key become dead letters")
	s.run("SET bad:taken text")
	p.CreateTopic("bad", 1)
	p.Produce("bad", kgo.StringRecord(`{"a":1}`))
	produce("bad", "a", "taken", "b")
	p.Create("bad", s.config("redis.type=HASH", "errors.tolerance=all", "errors.tolerance.percent=100", "errors.deadletterqueue.topic.name=dlq"))
	awaitKeys("bad:a", "bad:b")
	if dead := p.Read("dlq", 2); dead[0].Key != nil || string(dead[1].Key) != "taken" {
		t.Errorf("dead letters with the keys %q and %q", dead[0].Key, dead[1].Key)
	}

	t.Log("a batch that is too large for one script is split")
	p.CreateTopic("large", 1)
	for i := range 24 {
		p.Produce("large", kgo.KeyStringRecord(strconv.Itoa(i), `{"a":"`+strings.Repeat("x", 800_000)+`"}`))
	}
	p.Create("large", s.config("consumer.override.max.partition.fetch.bytes=50000000"))
	p.AwaitCommitted("large", "large")
	s.expect("XLEN large", "24")

	t.Log("Custenborder's class writes bare keys to database 1")
	p.CreateTopic("t", 1)
	produce("t", "a")
	other := startServer(t)
	p.Create("java", map[string]string{
		"connector.class": "com.github.jcustenborder.kafka.connect.redis.RedisSinkConnector", "redis.hosts": other.addr,
		"topics": "t", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
	})
	p.AwaitCommitted("java", "t")
	other.run("SWAPDB 0 1")
	other.expect("GET a", `{"a":1}`)
	other.run("SWAPDB 0 1")

	t.Log("after FLUSHDB the task stops, and a reset of the offsets repairs it")
	p.Create("t", s.config("redis.type=hash", "redis.keyspace="))
	awaitKeys("a")
	s.run("FLUSHDB")
	produce("t", "b")
	p.AwaitStatus("t", "Set redis.offset.behavior")
	p.ResetOffsets("t")
	awaitKeys("a", "b")

	t.Log("with earliest, it refills Redis")
	s.run("FLUSHDB")
	p.Create("t", s.config("redis.type=hash", "redis.keyspace=", "redis.offset.behavior=earliest"))
	awaitKeys("a", "b")

	t.Log("a re-created topic is read from its start")
	p.CreateTopic("t", 1)
	produce("t", "c", "d", "e")
	awaitKeys("c", "d", "e")
}

func TestMovesAndSweeps(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"hash", "string"} {
		s := startServer(t)
		s.run("SET other 1")
		sinks.MoveAndSweep(t, sinks.Copy{
			Config: func(string) map[string]string { return s.config("redis.type=" + kind) },
			Rows: func(name string) map[string]string {
				rows := map[string]string{}
				for _, key := range s.Keys(t.Context(), name+":*").Val() {
					v := s.HGet(t.Context(), key, "v").Val()
					if kind == "string" {
						v = sinks.FieldV(s.Get(t.Context(), key).Val())
					}
					rows[strings.TrimPrefix(key, name+":")] = v
				}
				return rows
			},
		})
		s.expect("GET other", "1")
	}
}
