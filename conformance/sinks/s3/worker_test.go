package s3

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

// TestS3Kills names and rotates objects by the clock, so that no attempt repeats the objects of the one before.
func TestS3Kills(t *testing.T) {
	s := startServer(t)
	name, sent := sinks.Kill(t, sinks.Target{Config: func(name string) map[string]string {
		return s.config(name, "flush.size=500", "rotate.schedule.interval.ms=200", "partitioner.class=TimeBasedPartitioner",
			"partition.duration.ms=1000", "path.format=HHmmss")
	}})
	s.wantOnce(t, name, len(sent))
}

func TestS3QuietTopicIsWrittenWithinItsRetention(t *testing.T) {
	const name = "quiet"
	s, p := startServer(t), sinks.Start(t)
	rig.Eventually(t, "create the topic", func(ctx context.Context) error {
		_, err := kadm.NewClient(rig.NewClient(t, []string{p.Broker})).CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": new("20000")}, name)
		return err
	})
	p.Produce(name, sinks.Record(0), sinks.Record(1))
	config := s.manualConfig(t, name)
	config["topics"] = name
	delete(config, "rotate.schedule.interval.ms")
	p.Create(name, config)
	p.AwaitCommitted(name, name)
	s.wantOnce(t, name, 2)
}

// manualConfig returns the configuration in the manual, pointed at the server.
func (s *server) manualConfig(t *testing.T, dir string, settings ...string) map[string]string {
	page, err := os.ReadFile("../../../docs/connect/s3.md")
	must(t, err)
	_, block, _ := strings.Cut(string(page), "```json\n")
	var connector struct{ Config map[string]string }
	must(t, json.NewDecoder(strings.NewReader(block)).Decode(&connector))
	maps.Copy(connector.Config, s.config(dir, settings...))
	return connector.Config
}

func TestS3ReplayResetAndRecreatedTopic(t *testing.T) {
	const name = "orders"
	s, p := startServer(t), sinks.Start(t)
	p.CreateTopic(name, 1)
	p.Produce(name, sinks.Record(0), &kgo.Record{Key: []byte("tombstone")}, sinks.Record(2))
	p.Create(name, s.manualConfig(t, name, "rotate.schedule.interval.ms=200", "behavior.on.null.values=fail",
		"errors.tolerance=all", "errors.deadletterqueue.topic.name=orders-dlq", "errors.deadletterqueue.topic.replication.factor=1",
		"errors.deadletterqueue.context.headers.enable=true"))
	p.AwaitCommitted(name, name)
	p.Read("orders-dlq", 1)
	dlq := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), rig.Binary(), append([]string{"dlq", args[0], "--brokers", p.Broker}, args[1:]...)...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		must(t, err)
		return strings.TrimSpace(string(out))
	}
	await := func(n int) {
		t.Helper()
		rig.Wait(t, "the records", func() bool { return len(s.ids(t, name)) >= n })
		p.AwaitCommitted(name, name)
		s.wantOnce(t, name, n)
	}
	dlq("replay", dlq("edit", "orders-dlq/0/0", "--value", `{"id":1}`))
	await(3)

	p.ResetOffsets(name)
	p.Produce(name, sinks.Record(3))
	await(4)

	p.CreateTopic(name, 1)
	p.Produce(name, sinks.Record(4), sinks.Record(5))
	await(6)
}

// TestS3OnKafka checks that the ledgers follow the topic ids of Apache Kafka.
func TestS3OnKafka(t *testing.T) {
	const name = "orders"
	s, p := startServer(t), sinks.StartOn(t, rig.StartSecureKafka(t))
	write := func(id int) {
		t.Helper()
		p.Produce(name, sinks.Record(id))
		rig.Wait(t, "the record", func() bool { return len(s.ids(t, name)) > id })
		p.AwaitCommitted(name, name)
		s.wantOnce(t, name, id+1)
	}
	p.CreateTopic(name, 1)
	p.Create(name, s.manualConfig(t, name, "rotate.schedule.interval.ms=200"))
	write(0)
	p.ResetOffsets(name)
	write(1)
	p.CreateTopic(name, 1)
	write(2)
}
