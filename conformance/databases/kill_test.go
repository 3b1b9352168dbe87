package databases

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

// TestKilledWorkers kills a worker with SIGKILL while a source reads a table and a sink inserts the rows into another
// table, which has no key that would hide duplicates. More rows are inserted meanwhile. Each row must arrive exactly once.
func TestKilledWorkers(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, from *database) { killWorkers(t, rig.StartWeir(t), from) })
}

func killWorkers(t *testing.T, c *rig.Cluster, from *database) {
	to := open(t, from.kind)
	from.run("CREATE TABLE numbers (id bigint PRIMARY KEY, item varchar(40))")
	to.run("CREATE TABLE numbers (id bigint, item varchar(40))")
	fill := func(first, last int) {
		for ; first < last; first += 1000 {
			rows := make([]string, 0, 1000)
			for id := first; id < min(first+1000, last); id++ {
				rows = append(rows, fmt.Sprintf("(%d, 'item %d')", id, id))
			}
			from.run("INSERT INTO numbers VALUES " + strings.Join(rows, ", "))
		}
	}
	n, kills := *rowCount, cmp.Or(*sinks.KillCount, 4)
	fill(0, n/2)
	w, topic := startWorkerOn(t, c), "numbers-"+from.kind
	w.startCopy(from, to, topic, config{"incrementing.column.name": "id", "batch.max.rows": 200},
		config{"table.name.format": "numbers", "insert.mode": "insert", "consumer.override.max.poll.records": 300})
	count := func() (n int) {
		if err := to.QueryRow("SELECT count(*) FROM numbers").Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 1))
	t.Logf("seed %d", seed)
	for kill := range kills {
		// Rows are inserted right up to the kill, so that it interrupts work however fast the worker is. The last step is
		// inserted while the worker is down.
		const steps = 10
		insert := func(step int) {
			at := kill*steps + step
			fill(n/2+n/2*at/(kills*steps), n/2+n/2*(at+1)/(kills*steps))
		}
		before := count()
		insert(0)
		w.waitUntil(t, topic, "new rows", func() bool { return count() > before })
		for step := 1; step < steps-1; step++ {
			time.Sleep(time.Duration(rng.IntN(25)) * time.Millisecond)
			insert(step)
		}
		w.kill()
		insert(steps - 1)
		w.start()
	}
	w.waitUntil(t, topic, "last rows", func() bool { return count() >= n })
	time.Sleep(time.Second) // let duplicates arrive
	var rows, ids, sum int64
	if err := to.QueryRow("SELECT count(*), count(DISTINCT id), sum(id) FROM numbers").Scan(&rows, &ids, &sum); err != nil {
		t.Fatal(err)
	}
	if want := int64(n); rows != want || ids != want || sum != want*(want-1)/2 {
		t.Errorf("%d rows with %d numbers whose sum is %d, want %d once each", rows, ids, sum, want)
	}
	t.Logf("%d kills, %d rows", kills, rows)
}
