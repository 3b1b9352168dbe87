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

	"github.com/weirstream/weir/conformance/rig"
)

var (
	first   = flag.Uint64("seed", 1, "the first seed")
	seeds   = flag.Uint64("seeds", 3, "how many seeds run")
	minutes = flag.Int("minutes", 0, "run further seeds for so long, as many at once as -seeds says")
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
				t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { run(t, rig.Weir(t), seed) })
				if time.Now().After(deadline) {
					return
				}
			}
		})
	}
}

func TestDeploysOnKafka(t *testing.T) {
	t.Parallel()
	run(t, rig.SecureKafka(t), *first)
}

func run(t *testing.T, c *rig.Cluster, seed uint64) {
	t.Helper()
	s := newSite(t, c, seed)
	s.changeGlobal("colors")
	s.changeGlobal("sizes")
	s.startAll(s.current)
	steps := 20
	if testing.Short() {
		steps = 7
	}
	counts := map[string]int{}
	for range steps {
		s.settle()
		counts[s.step()]++
	}
	s.settle()
	t.Log(counts)
}

// settle compares the results, and then changes the table users. A task cannot wait for a row of which its broker has not
// told it yet, so no event is on its way meanwhile.
func (s *site) settle() {
	s.t.Helper()
	s.traffic()
	s.verify()
	s.produce("users", 5)
	s.verify()
}

// step does one random thing to the app, and returns its name.
func (s *site) step() string {
	next := s.current
	for range 1 + s.rand.IntN(3) {
		next = next.changed(s.rand)
	}
	if changed, grown := s.model.refuses(s.current, next, s.partitions); (changed || grown) && s.rand.IntN(2) == 0 {
		next = s.current.changed(s.rand) // or nearly half of all deploys would be refused
	}
	switch n := s.rand.IntN(20); {
	case n < 2:
		s.outage()
		return "outage"
	case n < 3, n < 8 && !slices.Contains(s.current.has[:side], true):
		return s.grow()
	case n < 11:
		return s.restart(next)
	}
	return s.roll(next)
}

func (s *site) outage() {
	s.log.Info("TEST kills the broker")
	s.traffic()
	s.cluster.Kill()
	if s.rand.IntN(4) == 0 && !testing.Short() { // longer than a transaction may last
		<-time.After(12 * time.Second)
	}
	s.cluster.Start()
}

func (s *site) startAll(v version) {
	s.current = s.release(v)
	for _, i := range s.instances {
		s.start(i, s.current)
	}
}

// restart stops all instances, and starts them with the next version. After a refusal it goes back, or resets the app.
func (s *site) restart(next version) (outcome string) {
	changed, grown := s.model.refuses(s.current, next, s.partitions)
	if !changed && !grown {
		s.traffic()
	}
	s.stopAll()
	s.changeGlobal([]string{"colors", "sizes"}[s.rand.IntN(2)])
	outcome = "restart"
	if changed || grown {
		s.launch(s.instances[0], s.release(next))
		s.awaitRefusal(s.instances[0], changed, grown)
		if outcome = "refused restart"; s.rand.IntN(2) == 0 {
			s.reset()
			outcome += ", reset"
		} else {
			next = s.current
		}
	}
	s.traffic()
	s.startAll(next)
	return outcome
}

// roll replaces one instance after the other, and sometimes goes back before the last.
func (s *site) roll(next version) string {
	changed, grown := s.model.refuses(s.current, next, s.partitions)
	next = s.release(next)
	if changed || grown {
		s.traffic()
		s.must(s.instances[0].end())
		s.launch(s.instances[0], next)
		s.awaitRefusal(s.instances[0], changed, grown)
		s.start(s.instances[0], s.current)
		return "refused rolling restart"
	}
	s.replace(s.instances[:len(s.instances)-1], next)
	if len(s.instances) > 1 && s.rand.IntN(4) == 0 {
		s.log.Info("TEST rolls back")
		s.replace(s.instances[:len(s.instances)-1], s.current)
		return "rollback"
	}
	s.replace(s.instances[len(s.instances)-1:], next)
	s.current = next
	return "rolling restart"
}

func (s *site) replace(instances []*instance, v version) {
	for _, i := range instances {
		s.traffic()
		s.must(i.end())
		s.start(i, v)
		s.awaitReady(i)
		if s.traffic(); s.rand.IntN(10) == 0 {
			s.outage()
		}
	}
}

// grow adds a partition to the sources, while the app runs or not. An app with state for them ends, and is reset.
func (s *site) grow() string {
	stopped := s.rand.IntN(2) == 0
	if stopped {
		s.stopAll()
	}
	s.partitions++
	s.log.Info("TEST adds a partition", slog.Bool("stopped", stopped))
	s.retry("new partitions", func(ctx context.Context) error {
		v := s.current
		grown, err := s.admin.UpdatePartitions(ctx, int(s.partitions), v.topic("events"), v.topic("more"), v.topic("users"))
		return errors.Join(err, grown.Error())
	})
	for _, name := range []string{"events", "more", "users"} {
		s.retry("metadata", func(ctx context.Context) error {
			ends, err := s.admin.ListEndOffsets(ctx, s.current.topic(name))
			if len(ends[s.current.topic(name)]) < int(s.partitions) {
				return errors.New("a partition is missing")
			}
			return errors.Join(err, ends.Error())
		})
	}
	s.newProducer()
	if _, grown := s.model.refuses(s.current, s.current, s.partitions); !grown {
		if stopped {
			s.startAll(s.current)
		}
		return "growth"
	}
	for _, i := range s.instances {
		if stopped {
			s.launch(i, s.current)
		}
		s.awaitRefusal(i, false, true)
	}
	s.reset()
	s.startAll(s.current)
	return "refused growth, reset"
}
