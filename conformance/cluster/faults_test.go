package cluster

import (
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	minutes = flag.Int("minutes", 3, "how long a cluster is disturbed")
	faults  = flag.Int("faults", 15, "how many faults befall it at least")
	only    = flag.String("only", "", "faults with this text in their names alone")
)

// fault is something that befalls a cluster. It returns what ends it.
type fault struct {
	name string
	do   func(c *rig.Fleet, l *load) (heal func())
}

func kill(c *rig.Fleet, l *load, n *rig.Node) func() {
	if n == nil {
		n = c.Nodes[rand.IntN(len(c.Nodes))]
	}
	n.End(syscall.SIGKILL)
	return func() { n.Start(l.t) }
}

const killAll = "all brokers are killed"

func every() []fault {
	some := func(c *rig.Fleet) *rig.Node { return c.Nodes[rand.IntN(len(c.Nodes))] }
	return []fault{
		{"a leader is killed", func(c *rig.Fleet, l *load) func() {
			client := c.Client()
			defer client.Close()
			return kill(c, l, c.Leader(client, l.topic, 0))
		}},
		{"the controller is killed", func(c *rig.Fleet, l *load) func() {
			client := c.Client()
			defer client.Close()
			return kill(c, l, c.Controller(client))
		}},
		{"a broker stands still", func(c *rig.Fleet, l *load) func() {
			some(c).Pause(time.Duration(2+rand.IntN(5)) * time.Second)
			return func() {}
		}},
		{"a broker is cut off from the others", func(c *rig.Fleet, l *load) func() {
			n := some(c)
			n.Cut(true)
			return func() { n.Cut(false) }
		}},
		{"a disk is full", func(c *rig.Fleet, l *load) func() { return fill(l.t, c.Nodes[2]) }},
		{"a broker is stopped", func(c *rig.Fleet, l *load) func() {
			n := some(c)
			n.End(syscall.SIGTERM)
			return func() { n.Start(l.t) }
		}},
		{killAll, func(c *rig.Fleet, l *load) func() {
			for _, n := range c.Nodes {
				n.End(syscall.SIGKILL)
			}
			return func() {
				for _, n := range c.Nodes {
					n.Start(l.t)
				}
			}
		}},
	}
}

// small puts the data of a node on a file system of its own. Without the right to mount one its disk is never full.
func small(t *testing.T, n *rig.Node) {
	t.Helper()
	data := filepath.Join(n.Dir, "data")
	if err := os.MkdirAll(data, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", data, "tmpfs", 0, testkit.Size("size=256m", "size=3g", "size=3g")); err != nil {
		t.Logf("no file system can be mounted here: %v", err)
		return
	}
	t.Cleanup(func() {
		n.End(syscall.SIGKILL)
		if err := syscall.Unmount(data, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// fill takes all space of the disk of a node, if it has one of its own.
func fill(t *testing.T, n *rig.Node) func() {
	t.Helper()
	data := filepath.Join(n.Dir, "data")
	var fs syscall.Statfs_t
	if err := syscall.Statfs(data, &fs); err != nil || fs.Type != 0x01021994 { // tmpfs
		n.End(syscall.SIGKILL)
		return func() { n.Start(t) }
	}
	name := filepath.Join(data, "ballast")
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_ = syscall.Fallocate(int(f.Fd()), 0, 0, int64(fs.Bavail)*fs.Bsize-(1<<20))
	for chunk := make([]byte, 64<<10); err == nil; {
		_, err = f.Write(chunk)
	}
	return func() {
		if err := os.Remove(name); err != nil {
			t.Error(err)
		}
	}
}

// disturb has n faults befall a cluster, each of the given ones first and then any of them, for a time at least. Every one
// is followed by acknowledged writes to all partitions.
func disturb(t *testing.T, c *rig.Fleet, l *load, these []fault, n int, least time.Duration) {
	t.Helper()
	began := time.Now()
	done := 0
	for ; done < n || time.Since(began) < least; done++ {
		f := these[done%len(these)]
		if done >= len(these) {
			f = these[rand.IntN(len(these))]
		}
		at := time.Now()
		heal := f.do(c, l)
		time.Sleep(time.Duration(1000+rand.IntN(4000)) * time.Millisecond)
		heal()
		healed := time.Now()
		l.goOn(healed, f.name)
		t.Logf("%5.1f s: %s, %.1f s; writes go on after %.1f s; the longest pause was %v", at.Sub(began).Seconds(), f.name, healed.Sub(at).Seconds(), time.Since(healed).Seconds(), l.pause())
	}
	t.Log(done, "faults in", time.Since(began).Round(time.Second))
}

// TestFaults disturbs a cluster again and again. In the end everything that was promised holds.
func TestFaults(t *testing.T) {
	c := rig.Weirs(t, 3, func(c *rig.Fleet) { small(t, c.Nodes[2]) })
	l := newLoad(t, c, "t")
	these := slices.DeleteFunc(every(), func(f fault) bool { return !strings.Contains(f.name, *only) })
	disturb(t, c, l, these, *faults, time.Duration(*minutes)*time.Minute)
	l.finish()
}

// TestAllAreKilledTenTimes ends all brokers at once: every partition leads again by itself, with all that was acknowledged.
func TestAllAreKilledTenTimes(t *testing.T) {
	c := rig.Weirs(t, 3, nil)
	l := newLoad(t, c, "t")
	these := slices.DeleteFunc(every(), func(f fault) bool { return f.name != killAll })
	disturb(t, c, l, these, testkit.Size(2, 10, 10), 0)
	l.finish()
}
