package source

import (
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

func TestWorkerWarnsOfACompactedTopicOnKafka(t *testing.T) {
	testkit.Soak(t, "it runs Apache Kafka")
	f := newFixture(t)
	p := sinks.StartOn(t, rig.StartSecureKafka(t))
	f.insert("c", `{_id: 1}`)
	p.Create("shop", map[string]string{
		"connector.class": "mongodb-cdc", "connection.uri": f.server.URI(), "database": f.Name(), "startup.mode": "copy_existing",
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1", "topic.creation.default.cleanup.policy": "compact",
	})
	p.Read(f.Name()+".c", 1)
	f.update("c", "1", `{$set: {n: 1}}`)
	p.AwaitStatus("shop", "the topic "+f.Name()+".c has cleanup.policy=compact")
}
