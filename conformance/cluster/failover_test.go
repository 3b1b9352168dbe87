package cluster

import (
	"flag"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	kills = flag.Int("kills", 3, "how many times a leader is stopped")
	timed = flag.Bool("timed", false, "check client pauses against their limits and against Kafka; needs an idle machine")
)

const (
	// warmup is the fault-free time before a leader is stopped, so that client metadata reaches its steady state.
	warmup = 7 * time.Second
	// maxCrashPause is the longest pause that a leader crash may cause for a client with default settings.
	// maxShutdownPause is the same for a controlled shutdown.
	maxCrashPause    = 6 * time.Second
	maxShutdownPause = 500 * time.Millisecond
)

// measureFailovers stops leaders and returns the longest pause of a producer or consumer. Each round uses new clients,
// so that stale connections to a previously restarted broker do not affect the measurement.
func measureFailovers(t *testing.T, c *rig.MultiBroker, sig syscall.Signal, times int) (worst time.Duration) {
	t.Helper()
	client := c.Client()
	defer client.Close()
	for i := range times {
		l := newLoad(t, c, fmt.Sprint("t", i))
		time.Sleep(warmup)
		l.takeLongestPause()
		n := c.Leader(client, l.topic, int32(i%partitions))
		if n == nil {
			t.Fatal("a partition has no leader before any fault")
		}
		start := time.Now()
		n.Stop(sig)
		l.awaitProgress(start.Add(time.Second), "a leader was stopped")
		pause := l.takeLongestPause()
		t.Logf("%v stopped broker %d: the longest pause is %v", sig, n.ID, pause)
		worst = max(worst, pause.Duration)
		n.Start(t)
		c.Await()
		l.finish()
	}
	return worst
}

// TestFailoverAfterCrash measures client pauses, and compares them with Apache Kafka if it is available.
func TestFailoverAfterCrash(t *testing.T) {
	ours := measureFailovers(t, rig.StartWeirCluster(t, 3, nil), syscall.SIGKILL, *kills)
	if !*timed {
		return
	}
	if ours > maxCrashPause {
		t.Errorf("clients paused for up to %v, at most %v are allowed", ours, maxCrashPause)
	}
	t.Run("Kafka", func(t *testing.T) {
		if theirs := measureFailovers(t, rig.StartKafkaCluster(t, 3, nil), syscall.SIGKILL, *kills); ours >= theirs {
			t.Errorf("clients paused for up to %v, and for %v with Kafka", ours, theirs)
		}
	})
}

// TestControlledShutdownPausesClientsBriefly checks that a broker transfers its leaderships before it stops.
func TestControlledShutdownPausesClientsBriefly(t *testing.T) {
	if worst := measureFailovers(t, rig.StartWeirCluster(t, 3, nil), syscall.SIGTERM, *kills); *timed && worst > maxShutdownPause {
		t.Errorf("clients paused for up to %v, at most %v are allowed", worst, maxShutdownPause)
	}
}

// TestARollingRestart restarts all brokers, one after the other. Clients have default settings, and see no error.
func TestARollingRestart(t *testing.T) {
	c := rig.StartWeirCluster(t, 3, nil)
	l := newLoad(t, c, "t")
	for _, n := range c.Nodes {
		time.Sleep(time.Second)
		n.Stop(syscall.SIGTERM)
		n.Start(t)
		c.Await()
		l.awaitProgress(time.Now(), "a broker was restarted")
	}
	t.Logf("the longest pause was %v", l.takeLongestPause())
	l.finish()
}
