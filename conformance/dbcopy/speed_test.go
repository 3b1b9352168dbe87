package dbcopy

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	speedRows   = flag.Int("rows", 1000, "how many rows TestSpeed copies")
	speedServer = rig.PostgreSQL("wal_level=logical", "fsync=on", "shared_buffers=128MB", "max_wal_size=8GB")
)

// TestSpeed logs the figures for bench/performance.md. It asserts only that the copies are complete.
func TestSpeed(t *testing.T) {
	source, target, c := pair(t, speedServer, speedServer)
	dumped := create(t, speedServer)
	source.run("CREATE TABLE orders (id bigint, customer text, item text, pieces int, price numeric(12,2), paid boolean, placed timestamptz, weight float8)",
		fmt.Sprintf(`INSERT INTO orders SELECT n, 'customer-' || n %% 100000, md5(n::text), n %% 17, n %% 100000 / 100.0, n %% 2 = 0,
			timestamptz '2026-01-01' + n * interval '1.5 s', n / 7.0 FROM generate_series(1, %d) n`, *speedRows),
		"ALTER TABLE orders ADD PRIMARY KEY (id)", "VACUUM ANALYZE", "CHECKPOINT")

	start := time.Now()
	dump := exec.Command("bash", "-c", `set -o pipefail; "$0"pg_dump "$1" | "$0"psql -q "$2"`, rig.PostgresBin(), source.URL, dumped.URL)
	if out, err := dump.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	baseline := time.Since(start)
	dumped.has("SELECT count(*) FROM orders", fmt.Sprint(*speedRows))
	source.run("CHECKPOINT")
	report := func(what string, took, cpu time.Duration, kilobytes any) {
		t.Logf("%s: %.1f s, %.2f times pg_dump | psql (%.1f s); %.1f CPU s, peak %v kB", what, took.Seconds(), took.Seconds()/baseline.Seconds(), baseline.Seconds(),
			cpu.Seconds(), kilobytes)
	}

	start = time.Now()
	run := c.Run()
	for tick := time.Tick(200 * time.Millisecond); run.Printed("orders: copied") == 0; <-tick {
		if run.Printed("problem:") > 0 {
			t.Fatal("the copy has a problem")
		}
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", run.PID()))
	report("run", time.Since(start), rig.CPUTime(t, run.PID()), string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))

	start = time.Now()
	verify := exec.Command(rig.Binary(), "copy", "verify", c.Source, c.Target)
	if out, err := verify.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	report("verify", time.Since(start), verify.ProcessState.UserTime()+verify.ProcessState.SystemTime(), verify.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)
	target.has("SELECT count(*) FROM orders", fmt.Sprint(*speedRows))
}
