package conformance

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

// quickHeartbeats returns the broker configs with which consumer groups and share groups rebalance quickly. The epochs
// then do not depend on the time between two requests either.
func quickHeartbeats() []string {
	return []string{
		"group.consumer.heartbeat.interval.ms=200", "group.consumer.min.heartbeat.interval.ms=200", "group.consumer.assignment.interval.ms=0",
		"group.share.heartbeat.interval.ms=200", "group.share.min.heartbeat.interval.ms=200", "group.share.assignment.interval.ms=0",
	}
}

func setFlags(configs []string) (flags []string) {
	for _, c := range configs {
		flags = append(flags, "--set", c)
	}
	return flags
}

// TestConsumerAndShareGroups tests the groups of KIP-848 and KIP-932. It compares Weir's responses with Apache Kafka's,
// and differences_groups.txt lists the intended differences. The client programs run on both brokers, which shows that
// they expect what Kafka does.
func TestConsumerAndShareGroups(t *testing.T) {
	libs := kafkaLibs(t)
	configs := append(quickHeartbeats(), "group.share.min.record.lock.duration.ms=1000", "group.consumer.min.session.timeout.ms=1000",
		"node.id=1", "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1")
	weir, kafka := newBroker(t, setFlags(configs)...), newKafka(t, configs...)
	t.Run("responses", func(t *testing.T) { compareGroupResponses(t, kafka, weir.addr) })
	java := func(t *testing.T, addr string) {
		t.Log(runTool(t, "", "", "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", libs+"/*", "testdata/Groups.java", addr))
	}
	t.Run("java on kafka", func(t *testing.T) { java(t, kafka) })
	t.Run("librdkafka", func(t *testing.T) {
		t.Setenv("PYTHONPATH", installFromPyPI(t, "confluent-kafka==2.16.2"))
		for name, addr := range map[string]string{"kafka": kafka, "weir": weir.addr} {
			t.Run(name, func(t *testing.T) { runTool(t, "", "", "python3", "testdata/consumer_protocol.py", addr) })
		}
	})
	t.Run("java on weir", func(t *testing.T) {
		java(t, weir.addr)
		weir.stop()
		expectDecoded(t, libs, filepath.Join(weir.dir, "__consumer_offsets-0"), "--offsets-decoder",
			[]int{1, 2, 3, 5, 6, 7, 8, 10, 11, 12, 13, 14, 15, 16},
			`"instanceId":"static-0"`, `"regularExpression":"java-regex-.*"`, `"classicMemberMetadata":{`, `"topicName":"java-explicit"`)
		expectDecoded(t, libs, filepath.Join(weir.dir, "__share_group_state-0"), "--share-group-state-decoder",
			[]int{0, 1}, `"groupId":"java-explicit"`, `"deliveryState":0,"deliveryCount":1`)
	})
}

func compareGroupResponses(t *testing.T, kafka, weir string) {
	d := &comparison{t: t, kafka: newSide("kafka", kafka), weir: newSide("weir", weir), ranges: map[int16][2]int16{}}
	defer d.as("")
	d.compareRanges()
	d.topic("groups", 2)
	d.awaitGroups()
	d.awaitShareCoordinator("groups")
	intended := rig.ReadDifferences(t, "differences_groups.txt")
	defer func() { // also if a step gives up, because an earlier difference is usually the cause
		for _, line := range d.differences {
			intended.Check(t, line)
		}
		intended.CheckUnused(t)
		t.Logf("%d exchanges, %d fields differ", d.exchanges, len(d.differences))
	}()
	diffGroupConfigs(d)
	diffShareState(d)
	diffConsumerGroups(d)
	diffShareGroups(d)
	diffGroupTypes(d)
}

// expectDecoded runs one of Kafka's decoders on a partition, which must have records of the given types.
func expectDecoded(t *testing.T, libs, dir, decoder string, types []int, want ...string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	text := dump(t, libs, decoder, "--deep-iteration", "--files", strings.Join(files, ","))
	if err := os.WriteFile(filepath.Join(t.ArtifactDir(), filepath.Base(dir)), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, kind := range types {
		want = append(want, fmt.Sprintf(`key: {"type":"%d"`, kind))
	}
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("the dump of %s lacks %s", filepath.Base(dir), w)
		}
	}
	for line := range strings.Lines(text) {
		if strings.Contains(line, "Error at offset") || strings.Contains(line, "Unknown record") {
			t.Fatalf("Kafka cannot decode a record: %s", line)
		}
	}
}
