package server

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/internal/env"
)

// sleepFixture is a server on the real network that notifies the test when a connection falls asleep.
type sleepFixture struct {
	*Server
	*recordingMeter
	t        *testing.T
	clock    *manualClock
	log      *bytes.Buffer // read only after the server has stopped
	slept    chan uint64   // receives the id of each connection that falls asleep
	ended    chan error
	shutdown func() error
}

// hookedNet is the real network with a socket set that reports sleeping connections and injects errors.
type hookedNet struct {
	env.Network
	slept                        chan uint64
	socketsErr, keepErr, waitErr error
}

func (r hookedNet) Sockets() (env.Sockets, error) {
	if r.socketsErr != nil {
		return nil, r.socketsErr
	}
	sockets, err := env.RealNetwork().(env.SocketParker).Sockets()
	return &hookedSockets{sockets, r}, err
}

type hookedSockets struct {
	env.Sockets
	network hookedNet
}

func (r *hookedSockets) Park(conn env.Socket, id uint64) (int, error) {
	if r.network.keepErr != nil {
		r.network.slept <- id
		return 0, r.network.keepErr
	}
	fd, err := r.Sockets.Park(conn, id)
	if err == nil {
		r.network.slept <- id
	}
	return fd, err
}

func (r *hookedSockets) Wait(ids []uint64) ([]uint64, error) {
	if r.network.waitErr != nil {
		return nil, r.network.waitErr
	}
	return r.Sockets.Wait(ids)
}

// recordingMeter records closed and refused connections.
type recordingMeter struct {
	noMeter
	closed  chan string
	refused chan Reason
}

func (l *recordingMeter) Closed(listener string) { l.closed <- listener }
func (l *recordingMeter) Refused(reason Reason)  { l.refused <- reason }

// manualClock is the real time plus an offset that the test controls. Its timers fire only in advance.
type manualClock struct {
	mu     sync.Mutex
	added  time.Duration
	step   time.Duration // added on every call to Now
	timers []*manualTimer
}

type manualTimer struct {
	clock *manualClock
	at    time.Time
	f     func()
	armed bool
}

func (c *manualClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.added += c.step
	return time.Now().Add(c.added)
}

func (c *manualClock) AfterFunc(d time.Duration, f func()) env.Timer {
	t := &manualTimer{clock: c, f: f}
	t.Reset(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timers = append(c.timers, t)
	return t
}

func (t *manualTimer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	was := t.armed
	t.armed = false
	return was
}

func (t *manualTimer) Reset(d time.Duration) bool {
	at := t.clock.Now().Add(d)
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	was := t.armed
	t.at, t.armed = at, true
	return was
}

// advance moves the clock and returns after the due timers have run.
func (c *manualClock) advance(d time.Duration) {
	c.mu.Lock()
	c.added += d
	now := time.Now().Add(c.added)
	var due []func()
	for _, t := range c.timers {
		if t.armed && !t.at.After(now) {
			t.armed = false
			due = append(due, t.f)
		}
	}
	c.mu.Unlock()
	for _, f := range due {
		f()
	}
}

// newSleepFixture starts a server whose network injects the errors in r.
func newSleepFixture(t *testing.T, o Options, r hookedNet) *sleepFixture {
	t.Helper()
	heartbeatRoute, _ := heartbeat()
	b := &sleepFixture{
		t: t, clock: &manualClock{}, log: new(bytes.Buffer), slept: make(chan uint64, 1_000_000),
		recordingMeter: &recordingMeter{closed: make(chan string, 1_000_000), refused: make(chan Reason, 10_000)},
	}
	r.Network, r.slept = env.RealNetwork(), b.slept
	o.Env, o.Meter, o.Logger = env.Env{Clock: b.clock, Net: r}, b.recordingMeter, slog.New(slog.NewTextHandler(b.log, nil))
	o.Listeners = []Listener{{Name: "PLAINTEXT", Addr: "127.0.0.1:0", Protocol: "PLAINTEXT", Peers: true}}
	if o.Routes == nil {
		o.Routes = []route.Route{heartbeatRoute}
	}
	b.Server = New(o)
	ctx, cancel := context.WithCancel(t.Context())
	b.ended = make(chan error, 1)
	go func() {
		b.ended <- b.Run(ctx)
		close(b.ended)
	}()
	b.shutdown = sync.OnceValue(func() error { cancel(); return <-b.ended })
	t.Cleanup(func() { _ = b.shutdown() })
	<-b.Ready()
	return b
}

func (b *sleepFixture) dial() net.Conn {
	b.t.Helper()
	c, err := new(net.Dialer).DialContext(b.t.Context(), "tcp", b.Addrs()["PLAINTEXT"].String())
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = c.Close() })
	return c
}

// roundTrip writes a request in chunks and checks the response.
func (b *sleepFixture) roundTrip(c net.Conn, correlation int32, piece int) {
	b.t.Helper()
	for request := frame(correlation, "now"); len(request) > 0; {
		n := min(piece, len(request))
		if _, err := c.Write(request[:n]); err != nil {
			b.t.Fatal(err)
		}
		request = request[n:]
	}
	if got := readResponse(b.t, c); got != correlation {
		b.t.Fatalf("got the response to %d, want %d", got, correlation)
	}
}

// sleeper returns the client and server sides of a sleeping connection.
func (b *sleepFixture) sleeper() (net.Conn, *conn) {
	b.t.Helper()
	c := b.dial()
	b.roundTrip(c, 1, 1<<10)
	return c, b.find(<-b.slept)
}

func (b *sleepFixture) find(id uint64) *conn {
	b.mu.Lock()
	c := b.conns[id]
	b.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.awake != nil {
		b.t.Fatal("the connection does not sleep")
	}
	return c
}

// expectNoConns waits for the given number of closes and checks that the server tracks no connections.
func (b *sleepFixture) expectNoConns(closed int) {
	b.t.Helper()
	for range closed {
		<-b.closed
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.conns) != 0 || len(b.perIP) != 0 || b.asleep.first != nil || b.asleep.last != nil {
		b.t.Errorf("%d connections of %d addresses are left", len(b.conns), len(b.perIP))
	}
}

// kick closes all connections of a client, whether they sleep or not.
func (b *sleepFixture) kick(client string) {
	b.mu.Lock()
	conns := slices.Collect(maps.Values(b.conns))
	b.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		if c.session.ClientID == client {
			c.failLocked(nil)
		}
		c.mu.Unlock()
	}
}
