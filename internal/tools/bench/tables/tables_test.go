//go:build examples

package tables

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"

	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/bench/rig"
)

func TestTextIsTheFormatOfCopy(t *testing.T) {
	const want = "2\tcustomer-62\tdeliver with reference 3c6ef372fe94f82a\t2\t158.38\tt\t2026-01-01 00:00:02+00\t0.25\n" +
		"3\tcustomer-93\tdeliver with reference daa66d2c7ddf743f\t3\t237.57\tf\t2026-01-01 00:00:03+00\t0.375\n"
	got, err := io.ReadAll(iotest.OneByteReader(&text{after: 1, last: 3}))
	if string(got) != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// TestWorkloads runs every workload on a small table. Each verifies its own output.
func TestWorkloads(t *testing.T) {
	program := os.Getenv("CONFORMANCE_BIN")
	if program == "" {
		testkit.SkipMissing(t, "CONFORMANCE_BIN is not set to a weir binary")
	}
	const rows = 60_000
	broker := testcluster.Start(t)[0]
	run := func(w Workload, libs string) {
		id := fmt.Sprintf("bench-%d-%t-%t", w.Connector, w.Avro, libs != "")
		t.Run(id, func(t *testing.T) {
			w.Rows, w.Copy = rows, true
			c := rig.Config{Program: program, Libs: libs, Broker: broker, ID: id, Dir: filepath.Join(t.TempDir(), id)}
			f, copied, err := w.Run(t.Context(), c)
			if errors.Is(err, rig.ErrNoPostgres) {
				testkit.SkipMissing(t, "%v", err)
			}
			if err != nil {
				t.Fatal(err)
			}
			if f.Records <= 0 || f.Records > rows*4/5 || f.Resident < 1<<20 || copied.Records != rows {
				t.Errorf("connector: %+v, COPY: %+v", f, copied)
			}
			t.Logf("%d rows in %v, %d MiB; COPY in %v", f.Records, f.To.At.Sub(f.From.At), f.Resident>>20, copied.To.At.Sub(copied.From.At))
		})
	}
	for _, c := range []Connector{Source, Snapshot, Insert, Upsert} {
		run(Workload{Connector: c}, "")
		run(Workload{Connector: c, Avro: true}, "")
	}
	if kafka, debezium := os.Getenv("KAFKA_LIBS"), os.Getenv("DEBEZIUM_LIBS"); kafka != "" && debezium != "" {
		run(Workload{Connector: Snapshot, Debezium: debezium}, kafka)
	} else {
		t.Run("Debezium", func(t *testing.T) {
			testkit.SkipMissing(t, "KAFKA_LIBS and DEBEZIUM_LIBS are not set to directories of jars")
		})
	}
}

// TestBacklogs runs both on a small backlog. Each verifies its copies.
func TestBacklogs(t *testing.T) {
	program := os.Getenv("CONFORMANCE_BIN")
	if program == "" {
		testkit.SkipMissing(t, "CONFORMANCE_BIN is not set to a weir binary")
	}
	broker := testcluster.Start(t)[0]
	for id, b := range map[string]Backlog{"pgbench": {Transactions: 20_000}, "uniform": {Uniform: true, Transactions: 80_000}} {
		t.Run(id, func(t *testing.T) {
			ours, theirs, err := b.Run(t.Context(), rig.Config{Program: program, Broker: broker, ID: id, Dir: filepath.Join(t.TempDir(), id)})
			if errors.Is(err, rig.ErrNoPostgres) {
				testkit.SkipMissing(t, "%v", err)
			}
			if err != nil || ours.Records != 80_000 || theirs.Records != ours.Records {
				t.Fatalf("connectors: %+v, subscription: %+v, %v", ours, theirs, err)
			}
			t.Logf("connectors: %+v; subscription: %v", ours, theirs.To.At.Sub(theirs.From.At))
		})
	}
}
