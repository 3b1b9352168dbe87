package broker_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/env"
)

// machine is one broker with its disk.
type machine struct {
	address atomic.Pointer[string] // its host name
	hidden  atomic.Bool            // clients cannot connect to it
	disk    *env.MemFS
	backup  *env.MemFS // a copy of the disk from an earlier run, or nil
	damaged []string   // the partition directories in which the operator has damaged a segment
	crashed bool       // it has lost its power at some time
	full    atomic.Bool
	lag     atomic.Int64 // how long the disk takes for a sync, in nanoseconds
	jump    atomic.Int64
	life    *running // nil while the broker does not run
	power   power    // of this life

	onlyMetadata atomic.Bool  // lag is that of the metadata log alone
	busyUntil    atomic.Int64 // when the syncs that have begun are over, in nanoseconds
}

// syncTime is how long the disk takes to sync a file.
func (m *machine) syncTime(name string) time.Duration {
	if m.onlyMetadata.Load() && !strings.Contains(name, "__cluster_metadata") {
		return syncTakes
	}
	return time.Duration(m.lag.Load())
}

func (m *machine) host() string { return *m.address.Load() }

// backUp copies the disk of a broker that does not run.
func (m *machine) backUp() { m.backup, _ = m.disk.Crash(env.KeepAll, 0) }

// power fails in two steps. What the disk has then is what the next life finds.
type power struct {
	fails chan struct{} // nothing more reaches the disk
	gone  chan struct{} // and the broker is told so
}

// syncTakes is what a sync takes on a disk that is well.
const syncTakes = time.Millisecond

func newMachine(host string) *machine {
	m := &machine{disk: env.NewMemFS()}
	m.address.Store(&host)
	m.lag.Store(int64(syncTakes))
	return m
}

var errDiskFull = &os.PathError{Op: "write", Path: "disk", Err: syscall.ENOSPC}

// operate returns what an operation on the disk meets.
func (m *machine) operate() func(op env.Op) error {
	on := m.power
	var cut sync.Map // files that were just cut
	return func(op env.Op) error {
		switch {
		case op.Kind == env.OpTruncate:
			cut.Store(op.Name, true)
		case op.Kind == env.OpSync && strings.HasSuffix(op.Name, ".log"):
			// A log is cut under locks, and simulated time stands still while somebody waits for those.
			if _, just := cut.LoadAndDelete(op.Name); !just {
				takes := m.syncTime(op.Name)
				m.busyUntil.Store(max(m.busyUntil.Load(), time.Now().Add(takes).UnixNano()))
				select {
				case <-time.After(takes):
				case <-on.fails:
				}
			}
		}
		select {
		case <-on.fails:
			<-on.gone
			return errNoPower
		default:
		}
		if m.full.Load() && op.Kind == env.OpWrite {
			return errDiskFull
		}
		return nil
	}
}

// jumpyClock is a clock that jumps ahead, as when its machine was suspended.
type jumpyClock struct {
	env.Clock
	by *atomic.Int64
}

// Now is the time that the clock shows.
func (c jumpyClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.by.Load())) }

// poweredNetwork ends with the power. Otherwise a broker that has lost its power would still hand over its partitions.
type poweredNetwork struct {
	env.Network
	power power
}

// Dial connects while there is power.
func (n poweredNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	select {
	case <-n.power.fails:
		return nil, errNoPower
	default:
		return n.Network.Dial(ctx, addr)
	}
}

// Listen listens until the power is off.
func (n poweredNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	l, err := n.Network.Listen(ctx, addr)
	if err == nil {
		go func() {
			<-n.power.fails
			_ = l.Close() // the broker may have closed it
		}()
	}
	return l, err
}

// shortRetention is the retention.ms of the purged topic, and the delete.retention.ms of all compacted ones.
const shortRetention = 2 * time.Second

// properties returns the settings of a broker, with the addresses that the brokers have now. Sizes and intervals are so small that
// every run has many segments, compactions, checkpoints and metadata snapshots.
func (w *world) properties(i int) map[string]string {
	host := w.nodes[i].host()
	p := map[string]string{
		"log.dirs": "/data", "default.replication.factor": "3", "min.insync.replicas": "2", "group.initial.rebalance.delay.ms": "0",
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
		"log.segment.bytes": "8192", "log.roll.ms": "5000", "log.index.interval.bytes": "512", "log.segment.delete.delay.ms": "1000",
		"log.retention.check.interval.ms": "1000", "log.flush.offset.checkpoint.interval.ms": "7000",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "2000",
		"log.cleaner.backoff.ms": "1000", "log.cleaner.min.cleanable.ratio": "0.01",
		"log.cleaner.delete.retention.ms":                 fmt.Sprint(shortRetention.Milliseconds()),
		"metadata.log.max.record.bytes.between.snapshots": fmt.Sprint(w.snapshotBytes),
	}
	if !w.joined {
		p["node.id"], p["listeners"] = fmt.Sprint(i+1), fmt.Sprintf("PLAINTEXT://%s:9092,CONTROLLER://%[1]s:9093", host)
		p["controller.quorum.voters"] = fmt.Sprintf("1@%s:9093,2@%s:9093,3@%s:9093", w.nodes[0].host(), w.nodes[1].host(), w.nodes[2].host())
		return p
	}
	p["listeners"] = "PLAINTEXT://" + host + ":9092"
	if i > 0 {
		p["controller.quorum.bootstrap.servers"] = w.nodes[0].host() + ":9092"
	}
	return p
}

func (w *world) start(i int) {
	w.t.Helper()
	m := w.nodes[i]
	m.power = power{make(chan struct{}), make(chan struct{})}
	m.disk.OnOp(m.operate())
	e := env.Real()
	e.FS, e.Clock = m.disk, jumpyClock{e.Clock, &m.jump}
	e.Net = poweredNetwork{w.net.Host(m.host(), e.Clock), m.power}
	node, err := broker.New(broker.Config{Env: e, Logger: w.log.With(slog.Int("n", i+1)), Properties: w.properties(i)})
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.life = &running{node: node, end: cancel, done: make(chan error, 1)}
	life, power := m.life, m.power
	go func() {
		err := node.Run(ctx)
		select {
		case <-ctx.Done():
		case <-power.fails:
		default:
			w.t.Errorf("broker-ended: broker %d ended by itself: %v", i+1, err)
			err = nil
		}
		life.done <- err
	}()
}

// crash takes the power of some brokers at the same moment. Their disks keep what was synced, and some of the rest. Nobody hears of
// anything that came later.
func (w *world) crash(brokers ...int) {
	var ending []*running
	for _, i := range brokers {
		m := w.nodes[i]
		if m.life == nil {
			continue
		}
		close(m.power.fails)
		w.net.Reset(m.host())
		m.disk, _ = m.disk.Crash(somePolicy(w.rng), w.rng.Uint64())
		close(m.power.gone)
		m.life.end()
		ending, m.life, m.crashed = append(ending, m.life), nil, true
	}
	for _, life := range ending {
		<-life.done // its disk fails, so there is an error
	}
}

func (w *world) stop(i int) {
	m := w.nodes[i]
	if m.life == nil {
		return
	}
	m.life.end()
	if err := <-m.life.done; err != nil && !m.full.Load() {
		w.t.Errorf("unclean-stop: broker %d ended with %v", i+1, err)
	}
	m.disk.OnOp(nil) // the operator may work on it
	close(m.power.fails)
	close(m.power.gone)
	m.life = nil
}
