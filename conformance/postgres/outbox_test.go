package postgres

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// example builds examples/outbox, and returns a function that starts it on a database.
func example(t *testing.T, db *database) func(args ...string) (*exec.Cmd, *bytes.Buffer) {
	t.Helper()
	program := rig.Program(t, "./examples/outbox")
	return func(args ...string) (*exec.Cmd, *bytes.Buffer) {
		cmd, output := exec.CommandContext(t.Context(), program, append([]string{"-dsn", server.DSN(server.Admin, db.name)}, args...)...), &bytes.Buffer{}
		cmd.Stdout, cmd.Stderr = output, output
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd, output
	}
}

// TestOutboxExample runs the example as a new user would. It must leave nothing behind in the database.
func TestOutboxExample(t *testing.T) {
	db := open(t)
	cmd, output := example(t, db)("-orders", "20")
	if err := cmd.Wait(); err != nil || !strings.HasSuffix(output.String(), "20 orders, 60 events, each processed once and in order\n") {
		t.Fatalf("%v\n%s", err, output)
	}
	const left = "SELECT slot_name FROM pg_replication_slots WHERE slot_name = 'outbox_example' UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT nspname FROM pg_namespace WHERE nspname = 'outbox_example'"
	if got := db.list(left); len(got) > 0 {
		t.Errorf("the example leaves %q", got)
	}
}

// TestOutboxKilled kills the example and the worker with SIGKILL while orders are placed. In the end, each event of each
// order must have been received once and in order.
func TestOutboxKilled(t *testing.T) {
	db, w := open(t), cdc.StartWorker(t)
	run := example(t, db)
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 1))
	t.Logf("seed %d", seed)
	received := func() string { return strings.Join(db.list("SELECT count(*) FROM outbox_example.heard"), "") }
	kills := testkit.Size(2, 6)
	for kill := range kills {
		cmd, output := run("-orders", "100000", "-brokers", w.Broker, "-connect", w.URL)
		before := "0"
		if kill > 0 {
			before = received()
		}
		rig.Wait(t, "new event", func() bool {
			tableCount := db.list("SELECT count(*) FROM pg_tables WHERE schemaname = 'outbox_example'")
			return tableCount[0] == "4" && received() != before
		})
		time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
		if kill%2 == 1 {
			w.Kill()
			time.Sleep(time.Duration(rng.IntN(100)) * time.Millisecond) // let orders accumulate while the worker is down
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // the error reports the signal
		if kill%2 == 1 {
			w.Start()
		}
		if strings.Contains(output.String(), "outbox: ") {
			t.Fatalf("%s", output)
		}
	}
	cmd, output := run("-orders", "10", "-brokers", w.Broker, "-connect", w.URL)
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, output.Bytes()[max(0, output.Len()-2000):])
	}
	lines := strings.Split(strings.TrimSpace(output.String()), "\n")
	t.Logf("%d kills, %s", kills, lines[len(lines)-1])
	var orders, events int
	if _, err := fmt.Sscanf(lines[len(lines)-1], "%d orders, %d events, each processed once and in order", &orders, &events); err != nil || orders < 20 || events != 3*orders {
		t.Errorf("%v: %s", err, lines[len(lines)-1])
	}
}
