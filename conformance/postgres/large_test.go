package postgres

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var rowCount = flag.Int("rows", 100_000, "rows that one transaction inserts")

// TestLargeTransaction kills the worker in the middle of a large transaction, and checks that its memory stays bounded.
func TestLargeTransaction(t *testing.T) {
	db, w := open(t), cdc.StartWorker(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, note text)")
	w.Create("cdc", db.source(nil))
	topic := db.name + ".public.a"
	db.awaitStreams(1)
	db.run(fmt.Sprintf("INSERT INTO a SELECT g, md5(g::text) FROM generate_series(1, %d) g", *rowCount))
	rig.Wait(t, "first part", func() bool { return w.EndOffsets(topic) > int64(*rowCount)/4 })
	w.Kill()
	w.Start()
	started := time.Now()
	from := w.EndOffsets(topic)
	for w.EndOffsets(topic) < int64(*rowCount) {
		if time.Since(started) > 5*time.Minute {
			t.Fatalf("%d of %d records; %s", w.EndOffsets(topic), *rowCount, w.Status("cdc"))
		}
		time.Sleep(50 * time.Millisecond)
	}
	peak, cpu := usage(t, w)
	t.Logf("%d rows in %v after the kill, %v of CPU time, peak memory %d MiB", int64(*rowCount)-from, time.Since(started).Round(time.Millisecond), cpu, peak>>20)
	if peak > 400<<20 {
		t.Errorf("the worker needed %d MiB", peak>>20)
	}
	r := w.Reader(topic)
	next := 1
	for next <= *rowCount {
		for _, record := range r.Next(1) {
			if want := fmt.Sprintf(`{"id":%d}`, next); string(record.Key) != want {
				t.Fatalf("got key %s, want %s", record.Key, want)
			}
			next++
		}
	}
}

// usage returns the worker's peak memory and its CPU time.
func usage(t *testing.T, w *cdc.Worker) (peak int64, cpu time.Duration) {
	t.Helper()
	dir := filepath.Join("/proc", strconv.Itoa(w.PID()))
	status, err := os.ReadFile(filepath.Join(dir, "status"))
	if err != nil {
		t.Fatal(err)
	}
	stat, err := os.ReadFile(filepath.Join(dir, "stat"))
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	fmt.Sscan(after, &peak)
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	for _, field := range fields[11:13] { // user and system, in hundredths of a second
		n, err := strconv.Atoi(field)
		if err != nil {
			t.Fatal(err)
		}
		cpu += time.Duration(n) * 10 * time.Millisecond
	}
	return peak << 10, cpu
}

// TestEachBatchIsLostOnce discards each batch once before it is committed, during the snapshot and after it. Rows change
// in the middle of the snapshot, both rows that were already read and rows that were not.
func TestEachBatchIsLostOnce(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int, part text, PRIMARY KEY (part, id))", "INSERT INTO a VALUES (1, 'b'), (2, 'a'), (3, 'B')", "CREATE TABLE b (id int PRIMARY KEY)", "CREATE TABLE c (id int PRIMARY KEY)", "INSERT INTO c VALUES (1), (2)")
	x := db.task(config{"snapshot.fetch.size": 1, "max.batch.size": 1})
	step := func(lose bool) []string {
		t.Helper()
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		if err := x.Start(); err != nil {
			t.Fatal(err)
		}
		defer x.Stop()
		if lose {
			_, err := x.Read(ctx)
			if err != nil {
				t.Fatal(err)
			}
			return nil
		}
		all, err := x.Batch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return cdc.Summaries(all)
	}
	var got []string
	until := func(n int) {
		t.Helper()
		for len(got) < n {
			step(true)
			got = append(got, step(false)...)
		}
	}
	until(2)
	db.run("BEGIN; UPDATE a SET id = 9 WHERE id = 3; UPDATE a SET part = 'c' WHERE id = 2; INSERT INTO a VALUES (4, 'A'), (5, 'd'); INSERT INTO c VALUES (3); DELETE FROM c WHERE id = 1; COMMIT")
	until(13)
	db.run("BEGIN; INSERT INTO b VALUES (1), (2), (3); COMMIT")
	until(16)
	cdc.Equal(t, got,
		"Struct{part=B,id=3} r after Struct{id=3,part=B}", "Struct{part=a,id=2} r after Struct{id=2,part=a}", // then the rows change
		"Struct{part=B,id=3} d before Struct{id=3,part=B}", "Struct{part=B,id=3} tombstone", "Struct{part=B,id=9} c after Struct{id=9,part=B}",
		"Struct{part=a,id=2} d before Struct{id=2,part=a}", "Struct{part=a,id=2} tombstone", "Struct{part=A,id=4} c after Struct{id=4,part=A}",
		"Struct{part=b,id=1} r after Struct{id=1,part=b}", "Struct{part=c,id=2} r after Struct{id=2,part=c}", "Struct{part=d,id=5} r after Struct{id=5,part=d}",
		"Struct{id=2} r after Struct{id=2}", "Struct{id=3} r after Struct{id=3}",
		"Struct{id=1} c after Struct{id=1}", "Struct{id=2} c after Struct{id=2}", "Struct{id=3} c after Struct{id=3}")
}
