package conformance

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// TestStreamsOnBrokers runs the tests of streams that need a broker, for which theirs is
// in the same process, on a Weir process and on Apache Kafka.
func TestStreamsOnBrokers(t *testing.T) {
	t.Parallel()
	t.Run("weir", func(t *testing.T) { streamsOn(t, "Weir's broker", newBroker(t).addr, "") })
	t.Run("kafka", func(t *testing.T) {
		streamsOn(t, "Apache Kafka 4.3.1", newKafka(t), "TestConformanceOnBroker/(at_least_once|restarts|moves)")
	})
}

func streamsOn(t *testing.T, name, addr, skip string) {
	t.Helper()
	onCard(t, "Weir's streams on "+name, does("every streams case; word counts over kills, three instances that come and go, topics by pattern, records that are refused one by one"))
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-timeout", "20m", "-run", "OnBroker", "-skip", skip,
		"-vet=off", "-parallel", "4", fmt.Sprint("-short=", testing.Short()),
		"./streams", "./streams/internal/client", "./streams/streamstest") // the others have no such test, and would be linked in vain
	cmd.Dir = ".."
	cmd.Env = append(os.Environ(), "WEIR_TEST_BROKERS="+addr)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
