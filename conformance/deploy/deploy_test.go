package deploy

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	first   = flag.Uint64("seed", 1, "the first seed")
	seeds   = flag.Uint64("seeds", 3, "how many seeds run")
	minutes = flag.Int("minutes", 0, "keep running further seeds for this many minutes, -seeds at a time")
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// TestDeploys deploys random changes over a running app, and compares its results with a model.
func TestDeploys(t *testing.T) {
	t.Parallel()
	deadline := time.Now().Add(time.Duration(*minutes) * time.Minute)
	var next atomic.Uint64
	next.Store(*first + *seeds - 1)
	for lane := range *seeds {
		t.Run(fmt.Sprint("lane", lane), func(t *testing.T) {
			t.Parallel()
			for seed := *first + lane; ; seed = next.Add(1) {
				t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { run(t, rig.StartWeir(t), seed) })
				if time.Now().After(deadline) {
					return
				}
			}
		})
	}
}

func TestDeploysOnKafka(t *testing.T) {
	t.Parallel()
	run(t, rig.StartSecureKafka(t), *first)
}

func run(t *testing.T, c *rig.Cluster, seed uint64) {
	t.Helper()
	d := newDeployment(t, c, seed)
	d.changeGlobal("colors")
	d.changeGlobal("sizes")
	d.startAll(d.current)
	steps := 20
	if !testkit.Full() {
		steps = 7
	}
	counts := map[string]int{}
	for range steps {
		d.checkResults()
		counts[d.step()]++
	}
	d.checkResults()
	t.Log(counts)
}

// checkResults verifies the results and then updates the users table. A task cannot wait for a table row that it does
// not know of yet, so no events may be in flight during the update.
func (d *deployment) checkResults() {
	d.t.Helper()
	d.traffic()
	d.verify()
	d.produce("users", 5)
	d.verify()
}

// step applies one random operation to the app and returns its name.
func (d *deployment) step() string {
	next := d.current
	for range 1 + d.rand.IntN(3) {
		next = next.mutate(d.rand)
	}
	if changed, grown := d.model.conflicts(d.current, next, d.partitions); (changed || grown) && d.rand.IntN(2) == 0 {
		next = d.current.mutate(d.rand) // otherwise nearly half of all deploys would be rejected
	}
	switch n := d.rand.IntN(20); {
	case n < 2:
		d.outage()
		return "outage"
	case n < 3, n < 8 && !slices.Contains(d.current.has[:side], true):
		return d.grow()
	case n < 11:
		return d.restart(next)
	}
	return d.roll(next)
}

func (d *deployment) outage() {
	d.log.Info("TEST killing the broker")
	d.traffic()
	d.cluster.Kill()
	if d.rand.IntN(4) == 0 && testkit.Full() { // longer than the transaction timeout
		<-time.After(12 * time.Second)
	}
	d.cluster.Start()
}

func (d *deployment) startAll(v version) {
	d.current = d.release(v)
	for _, i := range d.instances {
		d.start(i, d.current)
	}
}

// restart stops all instances and starts them with the next version. If that is rejected, it rolls back or resets the app.
func (d *deployment) restart(next version) (outcome string) {
	changed, grown := d.model.conflicts(d.current, next, d.partitions)
	if !changed && !grown {
		d.traffic()
	}
	d.stopAll()
	d.changeGlobal([]string{"colors", "sizes"}[d.rand.IntN(2)])
	outcome = "restart"
	if changed || grown {
		d.launch(d.instances[0], d.release(next))
		d.awaitRejection(d.instances[0], changed, grown)
		if outcome = "rejected restart"; d.rand.IntN(2) == 0 {
			d.reset()
			outcome += ", reset"
		} else {
			next = d.current
		}
	}
	d.traffic()
	d.startAll(next)
	return outcome
}

// roll replaces the instances one at a time, and sometimes rolls back before the last.
func (d *deployment) roll(next version) string {
	changed, grown := d.model.conflicts(d.current, next, d.partitions)
	next = d.release(next)
	if changed || grown {
		d.traffic()
		d.must(d.instances[0].shutdown())
		d.launch(d.instances[0], next)
		d.awaitRejection(d.instances[0], changed, grown)
		d.start(d.instances[0], d.current)
		return "rejected rolling restart"
	}
	d.replace(d.instances[:len(d.instances)-1], next)
	if len(d.instances) > 1 && d.rand.IntN(4) == 0 {
		d.log.Info("TEST rolling back")
		d.replace(d.instances[:len(d.instances)-1], d.current)
		return "rollback"
	}
	d.replace(d.instances[len(d.instances)-1:], next)
	d.current = next
	return "rolling restart"
}

func (d *deployment) replace(instances []*instance, v version) {
	for _, i := range instances {
		d.traffic()
		d.must(i.shutdown())
		d.start(i, v)
		d.awaitReady(i)
		if d.traffic(); d.rand.IntN(10) == 0 {
			d.outage()
		}
	}
}

// grow adds a partition to the source topics, with the app running or stopped. An app with state for them fails and is reset.
func (d *deployment) grow() string {
	stopped := d.rand.IntN(2) == 0
	if stopped {
		d.stopAll()
	}
	d.partitions++
	d.log.Info("TEST adding a partition", slog.Bool("stopped", stopped))
	d.retry("new partitions", func(ctx context.Context) error {
		v := d.current
		grown, err := d.admin.UpdatePartitions(ctx, int(d.partitions), v.topic("events"), v.topic("more"), v.topic("users"))
		return errors.Join(err, grown.Error())
	})
	for _, name := range []string{"events", "more", "users"} {
		d.retry("metadata", func(ctx context.Context) error {
			ends, err := d.admin.ListEndOffsets(ctx, d.current.topic(name))
			if len(ends[d.current.topic(name)]) < int(d.partitions) {
				return errors.New("a partition is missing")
			}
			return errors.Join(err, ends.Error())
		})
	}
	d.newProducer()
	if _, grown := d.model.conflicts(d.current, d.current, d.partitions); !grown {
		if stopped {
			d.startAll(d.current)
		}
		return "growth"
	}
	for _, i := range d.instances {
		if stopped {
			d.launch(i, d.current)
		}
		d.awaitRejection(i, false, true)
	}
	d.reset()
	d.startAll(d.current)
	return "rejected growth, reset"
}
