package postgres

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var repairRows = flag.Int("repair-rows", 0, "rows of the table in TestSpeedOfARepair, a multiple of 1000; 0 skips it")

// TestSpeedOfARepair rewrites a table so that 1,000 rows differ, while others are updated. It logs the figures for bench/performance.md.
func TestSpeedOfARepair(t *testing.T) {
	const differences, maxLag, maxKilobytes = 1000, 5 * time.Second, 512 << 10
	rows := *repairRows
	if rows == 0 {
		t.Skip("needs -repair-rows")
	}
	db, w := open(t), cdc.StartWorker(t)
	db.run("CREATE TABLE orders (id bigint, customer text, item text, pieces int, placed timestamptz)",
		fmt.Sprintf(`INSERT INTO orders SELECT n, 'customer-' || n %% 100000, md5(n::text), n %% 17, timestamptz '2026-01-01' + n * interval '1.5 s'
			FROM generate_series(0, %d) n`, rows-1), "ALTER TABLE orders ADD PRIMARY KEY (id)", "VACUUM ANALYZE")
	w.Create("cdc", db.source(nil))
	topic := db.name + ".public.orders"
	for tick := time.Tick(time.Second); w.EndOffsets(topic) < int64(rows); <-tick {
		if status := w.Status("cdc"); strings.Contains(status, "FAILED") {
			t.Fatal(status)
		}
	}
	db.awaitStreams(1)
	db.run("UPDATE orders SET pieces = -1 WHERE id = 1")
	cl := rig.NewClient(t, []string{w.Broker}, kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(int64(rows))}}))
	for live := 0; live == 0; {
		live, _, _ = pollRepair(t, cl)
	}

	every := rows / differences
	db.run(fmt.Sprintf("ALTER TABLE orders ALTER item TYPE text USING CASE WHEN id %% %d = 0 THEN 'changed' ELSE item END", every))
	began, cpu := time.Now(), rig.CPUTime(t, w.PID())
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for n, tick := 0, time.Tick(10*time.Millisecond); ctx.Err() == nil; n++ {
			if _, err := db.Exec("UPDATE orders SET pieces = pieces + 1 WHERE id = $1", n*7919%differences*every+1+n%(every-1)); err != nil {
				t.Error(err)
			}
			<-tick
		}
	})
	var live, repaired int
	var lag time.Duration
	for w.Printed("repair finished") == 0 {
		changes, others, late := pollRepair(t, cl)
		if live, repaired, lag = live+changes, repaired+others, max(lag, late); changes == 0 && strings.Contains(w.Status("cdc"), "FAILED") {
			t.Fatal(w.Status("cdc"))
		}
	}
	took := time.Since(began)
	for time.Since(began) < took+maxLag { // the reader may be behind
		_, others, late := pollRepair(t, cl)
		repaired, lag = repaired+others, max(lag, late)
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", w.PID()))
	kilobytes, _ := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
	t.Logf("%d rows in %.0f s and %.0f CPU s: %d records sent, peak %d MB; %d live changes lagged by at most %s",
		rows, took.Seconds(), (rig.CPUTime(t, w.PID()) - cpu).Seconds(), repaired, kilobytes>>10, live, lag)
	if repaired != differences || lag > maxLag || kilobytes > maxKilobytes {
		t.Errorf("want %d records, a lag of at most %s, and at most %d MB", differences, maxLag, maxKilobytes>>10)
	}
}

// pollRepair counts the updates and the other records of one fetch, and returns the longest time since an update's commit.
func pollRepair(t *testing.T, cl *kgo.Client) (updates, others int, lag time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for r := range cl.PollFetches(ctx).RecordsAll() {
		var event struct {
			Op     string
			Source struct {
				Millis int64 `json:"ts_ms"`
			}
		}
		if json.Unmarshal(r.Value, &event) == nil && event.Op == "u" {
			updates, lag = updates+1, max(lag, time.Since(time.UnixMilli(event.Source.Millis)))
		} else {
			others++
		}
	}
	return updates, others, lag
}
