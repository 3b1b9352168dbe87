package conformance

import (
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// TestConfluentAdmin runs every admin call of the newest confluent-kafka for Python.
func TestConfluentAdmin(t *testing.T) {
	testkit.Soak(t, "the gate runs Debian's version only")
	t.Setenv("PYTHONPATH", installFromPyPI(t, "confluent-kafka==2.16.2"))
	b := newBroker(t,
		"--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "--set", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
		"--set", "listener.name.plaintext.plain.sasl.jaas.config="+
			`org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret";`,
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "--set", "super.users=User:admin",
		"--set", "offsets.topic.num.partitions=1")
	runTool(t, "", "", "python3", "testdata/admin.py", b.addr)
}
