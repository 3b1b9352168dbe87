//go:build examples

package main

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

const runMain = "WEIR_TEST_RUN_MAIN"

// postgres is the URL of an empty database to use instead of SQLite. conformance/postgres sets it.
var postgres = os.Getenv("TEST_POSTGRES")

// TestMain runs the program in a process of its own, for a test to kill.
func TestMain(m *testing.M) {
	if os.Getenv(runMain) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func command(ctx context.Context, t *testing.T, dir, orders string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Args[0], "-dir", dir, "-postgres", postgres, "-orders", orders)
	cmd.Env, cmd.Stderr = append(os.Environ(), runMain+"=1"), t.Output()
	return cmd
}

// Each kill comes right after the sink has written, while the rest of the orders are on their way.
func TestSumsEqualSQLAfterKill(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	dir := testkit.MemDir(t)
	s, err := openShop(ctx, dir, postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	cents := func(column, table string) (sum int64) {
		query := "SELECT sum(CAST(round(" + column + " * 100) AS INTEGER)) FROM " + table
		_ = s.QueryRowContext(ctx, query).Scan(&sum) // 0 until the table exists
		return sum
	}
	total := func() int64 { return cents("total", "revenue") }
	kills, unfinished := testkit.Size(0, 3), 0
	for range kills {
		cmd, before := command(ctx, t, dir, "20000"), total()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		for tick := time.Tick(5 * time.Millisecond); total() == before && ctx.Err() == nil; {
			<-tick
		}
		cmd.Process.Kill()
		if err := cmd.Wait(); err == nil {
			t.Fatal("the program finished before the kill")
		}
		got, want := total(), cents("amount", "payments")
		t.Logf("killed at %d of %d cents", got, want)
		if got < want {
			unfinished++
		}
	}
	if kills > 0 && unfinished == 0 {
		t.Error("no kill came in the middle of the work")
	}
	out, err := command(ctx, t, dir, "200").Output()
	if err != nil || !strings.Contains(string(out), "sums equal SQL's own") {
		t.Fatalf("%v: %s", err, out)
	}
	if got, want := total(), cents("amount", "payments"); got != want || want == 0 {
		t.Errorf("the revenue is %d cents, want %d", got, want)
	}
}
