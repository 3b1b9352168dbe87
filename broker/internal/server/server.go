// Package server owns the listeners and connections of a broker. One goroutine reads a connection and starts its requests
// in order. Pending responses are queued in slots in the same order, and those that are ready are sent in one write. An
// idle connection without pending responses is parked: where the platform supports it, its socket is watched by a shared
// poller and needs no goroutine.
package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/auth/sasl"
	"github.com/weirstream/weir/broker/internal/quota"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// Listener is an address to serve.
type Listener struct {
	Name     string // such as PLAINTEXT
	Addr     string // host:port; port 0 picks a free one
	Protocol string // security protocol; PLAINTEXT connections need no authentication
	Peers    bool   // other brokers connect here too: private routes are served
	Reserved bool   // only brokers connect here, so connection limits do not apply
	Spared   bool   // brokers and clients connect here, and max.connections does not apply

	// Routes replaces Options.Routes on this listener, if it is set.
	Routes []route.Route

	// TLS encrypts the connections, if it is set.
	TLS *tls.Config
	// Principal returns the name, without "User:", of a client with a verified certificate. If it is nil, the name is the
	// certificate's subject. A SASL login replaces the name.
	Principal func(*x509.Certificate) (string, error)
	// AllowPlaintext makes a listener with TLS accept unencrypted connections too, while a cluster is being secured.
	AllowPlaintext bool

	// SASL checks the logins. If it is set, a client must log in before any other request.
	SASL sasl.Authenticator
	// AllowAnonymous makes the login optional, while a cluster is being secured: a connection that starts with another
	// request than ApiVersions or SaslHandshake keeps the principal that it has without SASL.
	AllowAnonymous bool
	// MaxSession is connections.max.reauth.ms; 0 is unlimited. MaxSessionByMechanism overrides it.
	MaxSession            time.Duration
	MaxSessionByMechanism map[string]time.Duration
	// FailedLoginDelay is connection.failed.authentication.delay.ms.
	FailedLoginDelay time.Duration
	// MaxLoginBytes is sasl.server.max.receive.size; default 512 KiB.
	MaxLoginBytes int
}

// Meter counts what the server does. Its methods are called on the hot path from
// many goroutines and must neither block nor allocate.
type Meter interface {
	Opened(listener string)
	Closed(listener string)
	Received(key int16, bytes int)
	Responded(key int16, bytes int, took time.Duration)
	Refused(reason Reason)
	Authenticated(event AuthEvent)
}

// AuthEvent is the outcome of a TLS handshake, a login or a session.
type AuthEvent int

// The outcomes. On a listener with TLS and without SASL, the handshake counts as the login.
const (
	LoginSucceeded AuthEvent = iota
	LoginFailed
	ReauthSucceeded
	ReauthFailed
	SessionExpired
	HandshakeFailed // counts as LoginFailed too
)

// Reason is why the server closed a connection by itself.
type Reason string

// The reasons for which connections are closed.
const (
	TooMany     Reason = "too_many_connections"
	BadFrame    Reason = "bad_frame"
	Unsupported Reason = "unsupported_request"
	Malformed   Reason = "malformed_request"
	Panicked    Reason = "handler_panic"
	Idle        Reason = "idle"
	Stalled     Reason = "stalled"
	Failed      Reason = "handler_error"
	SlowLogin   Reason = "login_timeout"
	ManyLogins  Reason = "too_many_logins"
	Expired     Reason = "session_expired"
)

// Options configures a Server. Env, Logger, Routes and Listeners are required;
// zero values elsewhere take the defaults that Kafka has or those stated.
type Options struct {
	Env       env.Env
	Logger    *slog.Logger
	Routes    []route.Route
	Listeners []Listener
	Meter     Meter          // nil counts nothing
	Quotas    *quota.Manager // nil throttles nobody
	// Gate keeps clients waiting until it is closed; nil is open. Private routes are served from the beginning.
	Gate <-chan struct{}
	// IsBroker reports whether a session may send private requests. It is asked for each of them; nil allows all.
	IsBroker func(*auth.Session) bool
	// Closed gets the ConnID of each connection that has closed. It must not block, and may be nil.
	Closed func(connection uint64)

	MaxRequestBytes         int           // socket.request.max.bytes
	MaxQueuedBytes          int           // queued.max.request.bytes; 0 or less means 1 GiB
	MaxUnauthenticatedBytes int           // maximum frame size before a SaslHandshake; default 64 KiB
	MaxLogins               int           // connections per listener that have not finished their TLS handshake and login; default 1024
	LoginTimeout            time.Duration // for the TLS handshake and the login together; default 15 s
	MaxIdle                 time.Duration // connections.max.idle.ms; negative disables the timeout
	MaxConnections          int           // max.connections; 0 is unlimited
	MaxConnectionsPerIP     int           // max.connections.per.ip; 0 is unlimited
	SendBuffer              int           // socket.send.buffer.bytes, in the kernel; 0 leaves it to the kernel
	ReceiveBuffer           int           // socket.receive.buffer.bytes, as SendBuffer
	MaxPending              int           // pending responses per connection at which reading pauses; default 128
	MaxPendingBytes         int           // total size of the requests with pending responses; default 16 MiB
	StopGrace               time.Duration // for started requests when the server stops; default 2 s
	GateGrace               time.Duration // how long a request waits at the gate before its connection is closed; default 5 s
}

// maxLoginMemory limits the large frames of all connections that have not logged in.
const maxLoginMemory = 32 << 20

// forever is a very long duration that does not overflow when added to a time.
const forever = 100 * 365 * 24 * time.Hour

func (o *Options) defaults() {
	set := func(v *int, to int) {
		if *v == 0 {
			*v = to
		}
	}
	set(&o.MaxRequestBytes, 100<<20)
	if o.MaxQueuedBytes <= 0 {
		o.MaxQueuedBytes = 1 << 30
	}
	set(&o.MaxUnauthenticatedBytes, 64<<10)
	set(&o.MaxLogins, 1024)
	o.LoginTimeout = cmp.Or(o.LoginTimeout, 15*time.Second)
	set(&o.MaxPending, 128)
	set(&o.MaxPendingBytes, 16<<20)
	if o.MaxIdle == 0 {
		o.MaxIdle = 10 * time.Minute
	}
	if o.MaxIdle < 0 || o.MaxIdle > forever {
		o.MaxIdle = forever
	}
	if o.StopGrace == 0 {
		o.StopGrace = 2 * time.Second
	}
	if o.GateGrace == 0 {
		o.GateGrace = 5 * time.Second
	}
	if o.Gate == nil {
		open := make(chan struct{})
		close(open)
		o.Gate = open
	}
	if o.Meter == nil {
		o.Meter = noMeter{}
	}
}

// Server serves one broker's listeners.
type Server struct {
	o             Options
	listeners     []*listener
	buffers       wire.Buffers
	slots         sync.Pool // *slot
	outs          sync.Pool // *wire.Out
	loginMemory   wire.MemoryBudget
	warn          logLimiter
	warnTLS       logLimiter // each kind of failure has its own limit, so that it cannot hide the others
	warnLogin     logLimiter
	delayedCloses atomic.Int32 // see limitRate
	trials        trials
	lastID        atomic.Uint64
	ready         chan struct{}
	startedAt     time.Time
	stopping      chan struct{} // closed when the server stops
	sockets       env.Sockets   // sockets of parked connections; nil if unsupported

	overridesChanged chan struct{} // see resolveOverrides

	mu        sync.Mutex
	addrs     map[string]net.Addr
	conns     map[uint64]*conn // by id
	overrides overrides        // replace MaxConnectionsPerIP
	perIP     map[string]*address
	limits    map[string]int // connections by listener name
	counted   int            // connections that count toward MaxConnections
	excess    lobby          // connections that are over a limit, and may be brokers'
	parked    parkedList
}

// address counts the connections from one host. Their sessions share the host string.
type address struct {
	host  string
	conns int
}

// New returns a server that has not started. Routes must have distinct keys.
func New(o Options) *Server {
	o.defaults()
	s := &Server{
		o: o, ready: make(chan struct{}), stopping: make(chan struct{}), startedAt: o.Env.Clock.Now(), addrs: map[string]net.Addr{},
		conns: map[uint64]*conn{}, perIP: map[string]*address{},
		overrides: overrides{resolved: map[string][]netip.Addr{}}, overridesChanged: make(chan struct{}, 1),
	}
	s.warn.clock, s.warnTLS.clock, s.warnLogin.clock = o.Env.Clock, o.Env.Clock, o.Env.Clock
	s.buffers.Large.Limit(o.MaxQueuedBytes)
	s.loginMemory.Limit(maxLoginMemory)
	for _, l := range o.Listeners {
		s.listeners = append(s.listeners, newListener(l, o.Routes))
	}
	return s
}

// Ready is closed once every listener accepts connections.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Addrs returns the addresses that are listened on, by listener name; complete
// once the server is ready.
func (s *Server) Addrs() map[string]net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.addrs)
}

// Run serves until ctx ends, then stops accepting and reading, lets started
// requests finish for at most StopGrace, and closes every connection. It returns
// nil after such a stop, and an error when an address cannot be listened on.
func (s *Server) Run(ctx context.Context) error {
	listeners, err := s.listen(ctx)
	if err != nil {
		return err
	}
	close(s.ready)
	reqCtx, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	var conns sync.WaitGroup
	group, accepting := errgroup.WithContext(ctx)
	if s.openSockets(); s.sockets != nil {
		group.Go(func() error { return s.watch(reqCtx, &conns) })
	}
	for i, l := range listeners {
		group.Go(func() error {
			if from := s.listeners[i]; from.Peers || s.waitForGate(accepting) {
				return s.accept(accepting, reqCtx, l, from, &conns)
			}
			return nil
		})
	}
	group.Go(func() error {
		s.resolveOverrides(accepting)
		return nil
	})
	group.Go(func() error {
		<-accepting.Done()
		close(s.stopping)
		return errors.Join(closeAll(listeners), s.unwatch())
	})
	err = group.Wait()
	s.stop(&conns)
	return err
}

// waitForGate reports whether the gate opened before ctx was done.
func (s *Server) waitForGate(ctx context.Context) bool {
	select {
	case <-s.o.Gate:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *Server) listen(ctx context.Context) ([]net.Listener, error) {
	var listeners []net.Listener
	for _, l := range s.listeners {
		if err := l.check(); err != nil {
			return nil, errors.Join(err, closeAll(listeners))
		}
		listener, err := s.o.Env.Net.Listen(ctx, l.Addr)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listener %s on %s: %w", l.Name, l.Addr, err), closeAll(listeners))
		}
		listeners = append(listeners, listener)
		s.mu.Lock()
		s.addrs[l.Name] = listener.Addr()
		s.mu.Unlock()
	}
	return listeners, nil
}

func closeAll(listeners []net.Listener) error {
	var errs []error
	for _, l := range listeners {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// accept accepts connections until ctx is done. reqCtx is the context for their requests.
func (s *Server) accept(ctx, reqCtx context.Context, l net.Listener, from *listener, conns *sync.WaitGroup) error {
	for {
		nc, err := l.Accept()
		if ctx.Err() != nil {
			if err == nil {
				return nc.Close()
			}
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("listener %s: %w", from.Name, err)
		}
		if err != nil { // may be transient, such as too many open files
			if suppressed, ok := s.warn.allow(); ok {
				s.o.Logger.Warn("accept failed", slog.String("listener", from.Name), slog.Any("error", err), slog.Int("suppressed", suppressed))
			}
			if !env.Sleep(ctx, s.o.Env.Clock, 100*time.Millisecond) {
				return nil
			}
			continue
		}
		onTrial, ok := s.limitRate(ctx, nc, from, conns)
		if !ok {
			continue
		}
		c, evicted, reason := s.admit(nc, from)
		if evicted != nil {
			evicted.fail(errEvicted)
		}
		onTrial.begin(s, c)
		if c == nil {
			s.reportRefusal(nc.RemoteAddr().String(), from, reason)
			_ = nc.Close() // nothing was written
			continue
		}
		s.setBufferSizes(nc)
		c.open(reqCtx, conns)
	}
}

// reportRefusal counts and logs a connection for which there is no room.
func (s *Server) reportRefusal(addr string, from *listener, reason Reason) {
	s.o.Meter.Refused(reason)
	if suppressed, ok := s.warn.allow(); ok {
		s.o.Logger.Warn("connection refused", slog.String("reason", string(reason)), slog.String("listener", from.Name),
			slog.String("client_addr", addr), slog.Int("suppressed", suppressed))
	}
}

// setBufferSizes sets the kernel socket buffer sizes. It ignores connections that do not support this or have already failed.
func (s *Server) setBufferSizes(nc net.Conn) {
	c, ok := nc.(interface {
		SetReadBuffer(bytes int) error
		SetWriteBuffer(bytes int) error
	})
	if ok && s.o.SendBuffer > 0 {
		_ = c.SetWriteBuffer(s.o.SendBuffer)
	}
	if ok && s.o.ReceiveBuffer > 0 {
		_ = c.SetReadBuffer(s.o.ReceiveBuffer)
	}
}

// stop lets started requests finish, then closes what is left.
func (s *Server) stop(conns *sync.WaitGroup) {
	each := func(f func(*conn)) {
		s.mu.Lock()
		all := make([]*conn, 0, len(s.conns))
		for _, c := range s.conns {
			all = append(all, c)
		}
		s.mu.Unlock()
		for _, c := range all {
			f(c)
		}
	}
	timer := s.o.Env.Clock.AfterFunc(s.o.StopGrace, func() { each(func(c *conn) { c.fail(nil) }) })
	defer timer.Stop()
	each((*conn).drain)
	conns.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parked.timer != nil {
		s.parked.timer.Stop()
	}
}

type noMeter struct{}

func (noMeter) Opened(string)                       {}
func (noMeter) Closed(string)                       {}
func (noMeter) Received(int16, int)                 {}
func (noMeter) Responded(int16, int, time.Duration) {}
func (noMeter) Refused(Reason)                      {}
func (noMeter) Authenticated(AuthEvent)             {}

// logLimiter allows at most one log line per second, so that a hostile client
// cannot fill the disk.
type logLimiter struct {
	clock      env.Clock
	mu         sync.Mutex
	last       time.Time
	suppressed int
}

// allow reports whether a line may be logged now, and how many were suppressed since the last one.
func (l *logLimiter) allow() (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.Now()
	if !l.last.IsZero() && now.Sub(l.last) < time.Second {
		l.suppressed++
		return 0, false
	}
	suppressed = l.suppressed
	l.last, l.suppressed = now, 0
	return suppressed, true
}
