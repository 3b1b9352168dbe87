package conformance

import (
	"os"
	"os/exec"
	"testing"
)

// TestStreamsOnBrokers runs the streams tests that need a broker, which normally use an in-process one, against a Weir
// process and against Apache Kafka.
func TestStreamsOnBrokers(t *testing.T) {
	t.Parallel()
	t.Run("weir", func(t *testing.T) { runStreamsTests(t, newBroker(t).addr, "") })
	t.Run("kafka", func(t *testing.T) {
		runStreamsTests(t, newKafka(t), "TestConformanceOnBroker/(at_least_once|restarts|moves)")
	})
}

func runStreamsTests(t *testing.T, addr, skip string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-timeout", "20m", "-run", "OnBroker", "-skip", skip,
		"-vet=off", "-parallel", "4",
		"./streams", "./streams/internal/client", "./streams/internal/deploytest", "./streams/streamstest") // the only packages with such tests
	cmd.Dir = ".."
	cmd.Env = append(os.Environ(), "WEIR_TEST_BROKERS="+addr)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
