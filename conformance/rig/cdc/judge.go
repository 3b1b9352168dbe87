package cdc

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// Judge is a plugin of Kafka Connect that one of Weir's connectors is compared with.
type Judge struct {
	Name string // in messages and in the names of subtests
	Libs string // the environment variable that names the directory of its jars
}

// Debezium returns the judge of the connectors for PostgreSQL and MySQL. scripts/debezium-libs downloads it.
func Debezium() Judge { return Judge{"debezium", "DEBEZIUM_LIBS"} }

// StartDebezium calls [Judge.Start] for [Debezium].
func StartDebezium(t *testing.T, more ...string) (w *Worker, pid int) {
	t.Helper()
	return Debezium().Start(t, more...)
}

// Start runs Kafka Connect with the plugin on a new broker, with additional key=value settings. It skips the test unless the jars
// of both are available; scripts/kafka-libs downloads Kafka's. The group and the internal topics are those of [StartWorker].
func (j Judge) Start(t *testing.T, more ...string) (w *Worker, pid int) {
	t.Helper()
	kafka, plugin := os.Getenv("KAFKA_LIBS"), os.Getenv(j.Libs)
	if kafka == "" || plugin == "" {
		testkit.SkipMissing(t, "KAFKA_LIBS and %s are not set to directories of jars", j.Libs)
	}
	port, err := env.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	dir, cluster := testkit.Dir(t), rig.StartWeir(t, "message.max.bytes=67108864")
	w = &Worker{&rig.Worker{Cluster: cluster, Broker: cluster.Addr(), URL: "http://127.0.0.1:" + port}, t}
	write := func(name string, lines ...string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	if err := os.Mkdir(filepath.Join(dir, "plugins"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(plugin, filepath.Join(dir, "plugins", j.Name)); err != nil {
		t.Fatal(err)
	}
	properties := write("worker.properties", append([]string{
		"bootstrap.servers=" + w.Broker, "listeners=" + w.URL, "group.id=cdc", "plugin.path=" + filepath.Join(dir, "plugins"),
		"config.storage.topic=cdc-configs", "offset.storage.topic=cdc-offsets", "status.storage.topic=cdc-status", "offset.storage.partitions=1", "status.storage.partitions=1",
		"config.storage.replication.factor=1", "offset.storage.replication.factor=1", "status.storage.replication.factor=1",
		"key.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter=org.apache.kafka.connect.json.JsonConverter",
	}, more...)...)
	log := write("log4j2.properties", "rootLogger.level=warn", "rootLogger.appenderRef.out.ref=out", "appender.out.type=Console", "appender.out.name=out", "appender.out.layout.type=PatternLayout", "appender.out.layout.pattern=%p %c{1} %m%n")
	output, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	cmd := exec.Command("java", "-Xmx512m", "-Dlog4j2.configurationFile="+log, "-cp", kafka+"/*", "org.apache.kafka.connect.cli.ConnectDistributed", properties)
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			text, _ := os.ReadFile(output.Name())
			t.Logf("output of %s:\n%s", j.Name, text[max(0, len(text)-8000):])
		}
	})
	rig.Wait(t, "response from Kafka Connect", func() bool {
		status, _ := w.Request("GET", "/connectors", nil)
		return status == http.StatusOK
	})
	return w, cmd.Process.Pid
}

// Topics is the records of topics, by the topics' names.
type Topics = map[string][]*kgo.Record

// AllRecords waits for a record in each of lastTopics, and returns the records of all topics that have a dot in their name.
func (w *Worker) AllRecords(lastTopics ...string) Topics {
	w.t.Helper()
	return w.RecordsUntil(`^[^_].*\..*`, func(all Topics) []string {
		return slices.DeleteFunc(slices.Clone(lastTopics), func(topic string) bool { return all[topic] != nil })
	})
}

// RecordsUntil reads the topics that match a regular expression, until missing returns nothing and they are quiet.
func (w *Worker) RecordsUntil(pattern string, missing func(Topics) []string) Topics {
	w.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(w.Broker), kgo.ConsumeRegex(), kgo.ConsumeTopics(pattern), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(200*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))
	if err != nil {
		w.t.Fatal(err)
	}
	defer cl.Close()
	all, end := Topics{}, time.Now().Add(time.Minute)
	for quiet := time.Now(); len(missing(all)) > 0 || time.Since(quiet) < 2*time.Second; {
		if time.Now().After(end) {
			w.t.Log(w.Request("GET", "/connectors?expand=status", nil))
			w.t.Errorf("no last record in %v after a minute", missing(all))
			return all
		}
		ctx, stop := context.WithTimeout(w.t.Context(), 300*time.Millisecond)
		for _, r := range cl.PollFetches(ctx).Records() {
			all[r.Topic] = append(all[r.Topic], r)
			quiet = time.Now()
		}
		stop()
	}
	return all
}
