package search

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

// testKills gives each key about four records that are close together, so that a loss at any kill shows in a last value.
func testKills(f *fixture) {
	_, sent := sinks.Kill(f.t, sinks.Target{
		Config: func(name string) map[string]string { return f.config("topic.index.map=" + name + ":" + f.name) },
		Record: func(i int) *kgo.Record {
			r := &kgo.Record{Key: fmt.Append(nil, i/4+i%5)}
			if i%7 != 0 {
				r.Value = fmt.Appendf(nil, `{"v":%d}`, i)
			}
			return r
		},
	})
	want := map[string]string{}
	for _, r := range sent {
		if want[string(r.Key)] = string(r.Value); r.Value == nil {
			delete(want, string(r.Key))
		}
	}
	if got := f.documents(f.t, f.name); !maps.Equal(got, want) {
		f.t.Errorf("the %d documents are not the last values of the %d keys", len(got), len(want))
	}
	f.t.Logf("%d records, %d documents", len(sent), len(want))
}

func testSweep(f *fixture) {
	sinks.MoveAndSweep(f.t, sinks.Copy{
		Config: func(name string) map[string]string { return f.config("topic.index.map=" + name + ":" + f.name) },
		Rows: func(string) map[string]string {
			rows := f.documents(f.t, f.name)
			for key, document := range rows {
				rows[key] = sinks.FieldV(document)
			}
			return rows
		},
	})
}

func record(key, v string) *kgo.Record {
	return &kgo.Record{Key: []byte(key), Value: []byte(`{"v":` + v + "}")}
}

// testRestore gives a key a lower offset than the one that its document has from the lost history. Two partitions store their anchors
// in one request.
func testRestore(f *fixture) {
	p := sinks.Start(f.t)
	want := func(contents string) {
		f.t.Helper()
		if got := f.contents(); got != contents {
			f.t.Fatalf("got the documents %s, want %s", got, contents)
		}
	}
	p.CreateTopic(f.name, 2)
	p.Produce(f.name, record("a", "1"), record("d", "1"))
	p.Create(f.name, f.config())
	p.AwaitCommitted(f.name, f.name)
	saved := p.Snapshot()
	p.Produce(f.name, record("a", "2"), record("a", "3"))
	p.AwaitCommitted(f.name, f.name)
	p.Restore(saved, f.name, record("a", "4"), record("b", "1"), record("b", "2"))
	p.AwaitStatus(f.name, "delete the index")
	want("a:3 d:1")

	f.do(f.t, "DELETE /"+f.name, "")
	p.ResetOffsets(f.name)
	p.AwaitCommitted(f.name, f.name)
	want("a:4 b:2 d:1")
}

// testUpgrade lets the last release write two indexes behind a router. One sink's offsets are then reset, and the other's last records lost.
func testUpgrade(f *fixture) {
	p, released := sinks.Start(f.t), rig.ReleasedBinary(f.t, rig.LastRelease)
	reset := &fixture{server: f.server, t: f.t, name: f.name + "-reset"}
	write := func(f *fixture, records ...*kgo.Record) {
		p.Produce("in-"+f.name, records...)
		p.AwaitCommitted("in-"+f.name, "in-"+f.name)
	}
	p.Program = released
	p.Snapshot() // restarts the worker
	for _, f := range []*fixture{f, reset} {
		p.CreateTopic("in-"+f.name, 2)
		p.Create("in-"+f.name, f.config(router...))
		write(f, record("a", "1"), record("d", "1"))
	}
	p.Snapshot() // changes the leader
	write(reset, record("a", "2"), record("d", "2"))
	p.StopAndReset("in-" + reset.name)
	saved := p.Snapshot()
	write(f, record("a", "2"), record("a", "3"))

	p.Program = ""
	p.Restore(saved, "in-"+f.name, record("a", "4"), record("b", "1"), record("b", "2"))
	p.Resume("in-" + reset.name)
	write(reset, record("b", "1"))
	p.AwaitStatus("in-"+f.name, "delete the index")
	stopped := f.contents()
	f.do(f.t, "DELETE /"+f.name, "")
	p.ResetOffsets("in-" + f.name)
	write(f)
	if got, want := []string{reset.contents(), stopped, f.contents()}, []string{"a:2 b:1 d:2", "a:3 d:1", "a:4 b:2 d:1"}; !slices.Equal(got, want) {
		f.t.Errorf("got the documents %q, want %q", got, want)
	}
}

// testScan loses one record after many, whose documents are in several shards and not refreshed.
func testScan(f *fixture) {
	const documents = 30_000
	p := sinks.Start(f.t)
	f.do(f.t, "PUT /"+f.name, `{"settings":{"number_of_shards":3,"refresh_interval":-1}}`)
	p.CreateTopic(f.name, 1)
	var records []*kgo.Record
	for i := range documents {
		records = append(records, record(fmt.Sprint(i), "1"))
	}
	p.Produce(f.name, records...)
	p.Program = rig.ReleasedBinary(f.t, rig.LastRelease)
	saved := p.Snapshot()
	p.Produce(f.name, record("lost", "1"))
	p.Create(f.name, f.config())
	p.AwaitCommitted(f.name, f.name)

	p.Program = ""
	p.Restore(saved, f.name, record("new", "1"))
	p.Create(f.name, f.config())
	p.AwaitStatus(f.name, "delete the index")
}

// testRoutedUpgrade lets the last release write an index for each year. It loses the only record of one year.
func testRoutedUpgrade(f *fixture) {
	p := sinks.Start(f.t)
	inYear := func(year int, r *kgo.Record) *kgo.Record {
		r.Timestamp = time.Date(year, 6, 1, 0, 0, 0, 0, time.UTC)
		return r
	}
	p.Program = rig.ReleasedBinary(f.t, rig.LastRelease)
	p.Snapshot() // restarts the worker
	kept := f.name + "-kept"
	for _, name := range []string{f.name, kept} {
		p.CreateTopic(name, 1)
		p.Create(name, f.config("transforms=route", "transforms.route.type=org.apache.kafka.connect.transforms.TimestampRouter",
			"transforms.route.timestamp.format=yyyy"))
		p.Produce(name, record("a", "1"))
		p.AwaitCommitted(name, name)
	}
	saved := p.Snapshot()
	p.Produce(f.name, inYear(2020, record("lost", "1")))
	p.AwaitCommitted(f.name, f.name)
	f.documents(f.t, f.name+"-2020") // refreshes it

	p.Program = ""
	p.Restore(saved, f.name, record("new", "1"))
	p.AwaitStatus(f.name, "delete the index")
	p.Produce(kept, record("b", "1"))
	p.AwaitCommitted(kept, kept)
}

// testRestoreModes has the connectors without versions from offsets. Their index for the anchors does not exist yet.
func testRestoreModes(f *fixture) {
	p := sinks.Start(f.t)
	f.do(f.t, "PUT /_index_template/"+f.name, `{"index_patterns":["logs-app-`+f.name+`"],"data_stream":{}}`)
	modes := map[string][]string{
		"timestamp": {"external.version.source=timestamp"}, "upsert": {"write.method=upsert"}, "keyless": {"key.ignore=true"},
		"stream": {"data.stream.type=LOGS", "data.stream.dataset=app", "behavior.on.null.values=ignore"},
	}
	p.CreateTopic(f.name, 1)
	for name, settings := range modes {
		if name != "stream" {
			settings = append(settings, "topic.index.map="+f.name+":"+f.name+name)
		}
		p.Create(name, f.config(append(settings, "topics="+f.name, "external.version.index="+f.name+"-anchors")...))
	}
	write := func(r *kgo.Record) {
		p.Produce(f.name, r)
		for name := range modes {
			p.AwaitCommitted(name, f.name)
		}
	}
	write(record("a", "1"))
	saved := p.Snapshot()
	write(record("lost", "1"))
	p.Restore(saved, f.name, record("b", "1"), record("c", "1"))
	for name := range modes {
		p.AwaitStatus(name, "offsets_reused")
	}
}

// testFailover writes a record after the mirror has ended.
func testFailover(f *fixture) {
	source, target := sinks.Start(f.t), sinks.Start(f.t)
	mirror := func(args ...string) *exec.Cmd {
		return exec.CommandContext(f.t.Context(), rig.Binary(), slices.Concat([]string{"mirror"}, args, []string{"-b", target.Broker})...)
	}
	run := func(args ...string) {
		if out, err := mirror(args...).CombinedOutput(); err != nil {
			f.t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	source.CreateTopic(f.name, 1)
	source.Produce(f.name, record("a", "1"))
	run("create", "m", "--source", source.Broker, "--topics", f.name)
	stop := sinks.Server(f.t, mirror("run"), func() bool { return true })
	target.Read(f.name, 1)
	stop()
	source.Produce(f.name, record("lost", "1"))
	source.Create(f.name, f.config())
	source.AwaitCommitted(f.name, f.name)
	source.Stop()
	run("promote", "m", "--failover", "--until", "end")

	target.Produce(f.name, record("b", "1"), record("c", "1"))
	target.Create(f.name, f.config())
	target.AwaitStatus(f.name, "delete the index")
	stopped := f.contents()
	f.do(f.t, "DELETE /"+f.name, "")
	target.ResetOffsets(f.name)
	target.AwaitCommitted(f.name, f.name)
	if got, want := []string{stopped, f.contents()}, []string{"a:1 lost:1", "a:1 b:1 c:1"}; !slices.Equal(got, want) {
		f.t.Errorf("got the documents %q, want %q", got, want)
	}
}

// router writes the topic in-NAME to the index NAME.
var router = []string{
	"transforms=route", "transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter",
	"transforms.route.regex=in-(.*)", "transforms.route.replacement=$1",
}

// testWorker edits and replays a dead letter behind a router, resets the offsets, and re-creates the topic.
func testWorker(f *fixture) {
	p, topic := sinks.Start(f.t), "in-"+f.name
	await := func(want string) {
		f.t.Helper()
		rig.Wait(f.t, want, func() bool { return f.contents() == want })
	}
	dlq := func(args ...string) string {
		out, err := exec.Command(rig.Binary(), append([]string{"dlq", args[0], "-b", p.Broker}, args[1:]...)...).Output()
		if err != nil {
			f.t.Fatalf("%v: %v", args, err)
		}
		return strings.TrimSpace(string(out))
	}
	p.CreateTopic(topic, 1)
	p.Produce(topic, record("a", "1"), record("a", `"two"`), record("b", "1"))
	p.Create(topic, f.config(slices.Concat(router, []string{"errors.tolerance=all", "errors.deadletterqueue.topic.name=failed"})...))
	p.Read("failed", 1)
	await("a:1 b:1")
	dlq("replay", dlq("edit", "failed/0/0", "--value", `{"v":2}`))
	await("a:2 b:1")
	p.ResetOffsets(topic)
	p.Produce(topic, record("c", "1"))
	await("a:2 b:1 c:1")
	p.CreateTopic(topic, 1)
	p.Produce(topic, record("c", "2"))
	await("a:2 b:1 c:2")
}

func BenchmarkSink(b *testing.B) {
	s := startServer(b)
	sinks.Compare(b, sinks.Comparison{
		Target: sinks.Target{Config: func(name string) map[string]string {
			return s.config("topic.index.map=" + sinks.BenchTopic + ":" + name)
		}},
		Records: 40_000,
		Plain: func(name string) func(context.Context, []*kgo.Record) error {
			return func(_ context.Context, records []*kgo.Record) error {
				for batch := range slices.Chunk(records, 2000) {
					var body strings.Builder
					for _, r := range batch {
						fmt.Fprintf(&body, `{"index":{"_index":"%s","_id":"%s","version_type":"external_gte","version":%d}}`+"\n%s\n", name, r.Key, 1<<60+r.Offset, r.Value)
					}
					if _, err := s.try("POST /_bulk?filter_path=errors,items.*.status,items.*.error", body.String()); err != nil {
						return err
					}
				}
				return nil
			}
		},
		Verify: func(name string, records int) {
			s.do(b, "POST /"+name+"/_refresh", "")
			if got := s.do(b, "GET /"+name+"/_count", ""); !strings.Contains(got, fmt.Sprintf(`"count":%d,`, records)) {
				b.Fatalf("%s, want %d", got, records)
			}
			s.do(b, "DELETE /"+name, "")
		},
	})
}
