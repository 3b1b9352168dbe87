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

// parkFixture is a server on the real network that notifies the test when a connection is parked.
type parkFixture struct {
	*Server
	*recordingMeter
	t         *testing.T
	clock     *manualClock
	log       *bytes.Buffer // read only after the server has stopped
	parkedIDs chan uint64   // receives the id of each connection that is parked
	ended     chan error
	shutdown  func() error
}

// hookedNet is the real network with a socket set that reports parked connections and injects errors.
type hookedNet struct {
	env.Network
	parkedIDs                    chan uint64
	socketsErr, parkErr, waitErr error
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
	if r.network.parkErr != nil {
		r.network.parkedIDs <- id
		return 0, r.network.parkErr
	}
	fd, err := r.Sockets.Park(conn, id)
	if err == nil {
		r.network.parkedIDs <- id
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

// newParkFixture starts a server on the given network, which may inject errors.
func newParkFixture(t *testing.T, o Options, r hookedNet) *parkFixture {
	t.Helper()
	heartbeatRoute, _ := heartbeat()
	b := &parkFixture{
		t: t, clock: &manualClock{}, log: new(bytes.Buffer), parkedIDs: make(chan uint64, 1_000_000),
		recordingMeter: &recordingMeter{closed: make(chan string, 1_000_000), refused: make(chan Reason, 10_000)},
	}
	r.Network, r.parkedIDs = env.RealNetwork(), b.parkedIDs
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

func (b *parkFixture) dial() net.Conn {
	b.t.Helper()
	c, err := new(net.Dialer).DialContext(b.t.Context(), "tcp", b.Addrs()["PLAINTEXT"].String())
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = c.Close() })
	return c
}

// roundTrip writes a request in chunks and checks the response.
func (b *parkFixture) roundTrip(c net.Conn, correlation int32, chunkSize int) {
	b.t.Helper()
	for request := frame(correlation, "now"); len(request) > 0; {
		n := min(chunkSize, len(request))
		if _, err := c.Write(request[:n]); err != nil {
			b.t.Fatal(err)
		}
		request = request[n:]
	}
	if got := readResponse(b.t, c); got != correlation {
		b.t.Fatalf("got the response to %d, want %d", got, correlation)
	}
}

// dialParked returns the client and server sides of a parked connection.
func (b *parkFixture) dialParked() (net.Conn, *conn) {
	b.t.Helper()
	c := b.dial()
	b.roundTrip(c, 1, 1<<10)
	return c, b.find(<-b.parkedIDs)
}

func (b *parkFixture) find(id uint64) *conn {
	b.mu.Lock()
	c := b.conns[id]
	b.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active != nil {
		b.t.Fatal("the connection is not parked")
	}
	return c
}

// expectNoConns waits for the given number of closes and checks that the server tracks no connections.
func (b *parkFixture) expectNoConns(closed int) {
	b.t.Helper()
	for range closed {
		<-b.closed
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.conns) != 0 || len(b.perIP) != 0 || b.parked.first != nil || b.parked.last != nil {
		b.t.Errorf("%d connections of %d addresses are left", len(b.conns), len(b.perIP))
	}
}

// closeClient closes all connections of a client, parked or not.
func (b *parkFixture) closeClient(client string) {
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
