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
	for name, packages := range map[string][]string{ // the only packages with such tests
		"apps": {"./streams"}, "deploys": {"./streams/internal/deploytest"}, "cases": {"./streams/internal/client", "./streams/streamstest"},
	} {
		t.Run("weir/"+name, func(t *testing.T) { runStreamsTests(t, packages, newBroker(t).addr, "") })
		t.Run("kafka/"+name, func(t *testing.T) {
			runStreamsTests(t, packages, newKafka(t), "TestConformanceOnBroker/(at_least_once|restarts|moves)")
		})
	}
}

func runStreamsTests(t *testing.T, packages []string, addr, skip string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-timeout", "20m", "-run", "OnBroker", "-skip", skip, "-vet=off", "-parallel", "4")
	cmd.Args = append(cmd.Args, packages...)
	cmd.Dir = ".."
	cmd.Env = append(os.Environ(), "WEIR_TEST_BROKERS="+addr)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
