package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// errUnsupported is a request for an API key or version that is not served.
var errUnsupported = errors.New("unsupported request")

var errNotServing = fmt.Errorf("%w: the node does not serve clients yet", route.ErrClose)

// conn is one client connection. While it is idle and has no pending responses it may be parked: it then has no
// goroutine and no buffers, only this struct.
type conn struct {
	server   *Server
	listener *listener
	tls      *wire.TLSConn // nil without TLS; it outlives the sockets of a connection that is parked
	login    *login        // nil without SASL; owned by the reader
	trial    *trial        // nil unless it has yet to show that it is a broker's; owned by the reader
	session  *route.Session
	client   auth.Client // the session's
	heard    atomic.Bool // has started its TLS handshake, or sent a request before its login

	limitState limitState // guarded by the server's mutex
	recognized bool       // is known to be a client's or a broker's; owned by the reader

	mu        sync.Mutex
	*active   // nil while parked
	parking   parkState
	pinned    bool  // the peer is a broker, and handlers keep per-connection state for it; owned by the reader
	pastGate  bool  // has passed Options.Gate; owned by the reader
	responded bool  // a response other than ApiVersions has been sent
	stop      bool  // no more requests are started
	joined    uint8 // a bit for each quota.Kind that the connection has used; owned by the reader
	dead      bool
}

// active is the state of a connection that is not parked: its reader, its writer and its pending responses.
type active struct {
	nc         wire.Conn          // the socket, also with TLS
	lobbyTimer env.Timer          // set until the TLS handshake and the login are done; owned by the reader
	interrupt  context.CancelFunc // ends a handshake or login that waits; nil on a listener without either
	frames     *wire.Frames
	writer     *wire.Writer
	changed    sync.Cond // signaled when a response is written, writing stops or the connection fails; uses conn.mu
	head       *slot     // pending responses, in request order
	tail       *slot
	numPending int // number of slots, including those being written
	bytes      int // total size of their requests
	readerIdle bool
	writing    bool
}

func newConn(s *Server, nc net.Conn, from *listener, host string) *conn {
	c := &conn{server: s, listener: from, recognized: !from.Peers}
	if from.SASL != nil {
		c.login = &login{loginState: loginState{optional: from.AllowAnonymous}}
	}
	c.session = &route.Session{
		Principal: auth.Anonymous, Listener: from.Name, ClientAddr: host,
		ConnID: s.lastID.Add(1), Client: &c.client,
	}
	c.wake(nc)
	setAbortiveClose(nc, true)
	return c
}

// wake allocates the connection's reader and writer. The caller
// holds the mutex, or the connection is new.
func (c *conn) wake(nc wire.Conn) {
	c.active = &active{nc: nc}
	c.changed.L = &c.mu
	if c.tls == nil {
		c.attach(nc)
		return
	}
	c.tls.SetSocket(nc)
	c.attach(c.tls)
}

// attach makes the connection read and write a stream.
func (c *conn) attach(stream wire.Conn) {
	s := c.server
	c.frames = wire.NewFrames(stream, s.o.Env.Clock, &s.buffers, s.o.MaxIdle)
	c.writer = wire.NewWriter(stream, s.o.Env.Clock, &s.buffers, s.o.MaxIdle)
}

// open starts to serve a new connection.
func (c *conn) open(ctx context.Context, group *sync.WaitGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listener.secured() {
		c.enterLobby()
	}
	c.serve(ctx, group, c.listener.TLS != nil)
}

// serve reads and starts requests until the connection is parked or closes; on close it waits for the writer. It runs on one
// goroutine of group at a time and switches to a new goroutine after each quiet period, because a stack that grew during
// a request does not shrink while its goroutine is blocked. The caller holds the mutex.
func (c *conn) serve(ctx context.Context, group *sync.WaitGroup, startTLS bool) {
	reqCtx, cancel := context.WithCancel(ctx)
	if c.listener.secured() {
		c.interrupt = cancel
	}
	var run func()
	run = func() {
		var err error
		if startTLS {
			startTLS = false
			err = c.startTLS(reqCtx)
		}
		if err == nil {
			err = c.read(reqCtx)
		}
		quiet := errors.Is(err, wire.ErrQuiet)
		if quiet && !c.park() {
			group.Go(run)
			return
		}
		cancel()
		if !quiet {
			c.finish(err)
		}
	}
	group.Go(run)
}

// finish closes the connection after reading stopped with err.
func (c *conn) finish(err error) {
	c.fail(err)
	for _, p := range c.polls() {
		p.ForceComplete()
	}
	c.mu.Lock()
	for c.writing {
		c.changed.Wait()
	}
	c.mu.Unlock()
	c.leaveLobby()
	c.frames.Close()
	c.server.forget(c)
}

// read starts requests in the order they arrive.
func (c *conn) read(ctx context.Context) error {
	for {
		c.serveHold(ctx)
		if !c.frames.Ready() {
			c.flush()
			if c.frames.ReleaseIfIdle() {
				return wire.ErrQuiet
			}
		}
		frame, err := c.next(ctx)
		if errors.Is(err, wire.ErrIdle) && (c.hasPending() || c.held()) {
			continue
		}
		if err != nil {
			return err
		}
		if !c.markBusy() {
			return nil
		}
		err = c.handle(ctx, frame)
		c.frames.Done()
		if err != nil {
			return err
		}
		if !c.waitForCapacity() {
			return nil
		}
	}
}

// trusted reports whether the connection has logged in or does not need to.
func (c *conn) trusted() bool { return c.login == nil || c.login.phase == loggedIn }

// maxPrivateBytes limits the private requests of a connection that has been accepted as a broker's. One of them may hold
// all the metadata, which must reach a returning broker however low the limit for clients is.
const maxPrivateBytes = 1 << 30

// limit returns the maximum size of the next frame.
func (c *conn) limit() int {
	switch ready := c.trusted() || c.login.optional && c.login.phase == beforeHandshake; {
	case ready && c.pinned:
		return max(c.server.o.MaxRequestBytes, maxPrivateBytes)
	case ready:
		return c.server.o.MaxRequestBytes
	case c.login.phase == beforeHandshake:
		return min(c.server.o.MaxUnauthenticatedBytes, c.listener.MaxLoginBytes)
	}
	return c.listener.MaxLoginBytes
}

// screen handles the requests of a login, and refuses those that a connection may not send yet.
func (c *conn) screen(ctx context.Context, frame []byte) (handled bool, err error) {
	if !c.recognized && !c.recognize(ctx, frame) {
		return true, route.ErrClose
	}
	if c.login != nil && !c.login.settled() {
		return c.guard(ctx, frame)
	}
	return false, nil
}

// handle starts one request. An error closes the connection.
func (c *conn) handle(ctx context.Context, frame []byte) error {
	if handled, err := c.screen(ctx, frame); handled {
		return err
	}
	h, err := wire.PeekHeader(frame)
	if err != nil {
		return err
	}
	r, err := c.admit(ctx, &h, frame)
	if err != nil {
		return err
	}
	h, body, err := wire.ReadHeader(frame, r.Flexible(h.Version))
	if err != nil {
		return fmt.Errorf("%s version %d: %w", r.Name, h.Version, err)
	}
	c.server.o.Meter.Received(r.Key, len(frame))
	c.identify(h.ClientID)
	metered := c.metered(r, h.Version)
	if metered && !c.mayStart(ctx, r, len(frame)) {
		return route.ErrClose
	}
	startedAt := c.server.o.Env.Clock.Now()
	resp, pending, err := c.start(ctx, r, h.Version, body)
	if err != nil {
		return fmt.Errorf("%s version %d: %w", r.Name, h.Version, err)
	}
	var billed *bill
	if metered {
		billed = c.chargeTime(resp, startedAt)
	}
	if resp == nil {
		return nil
	}
	if r.Key == keyVersions {
		if list, ok := resp.(route.APIList); ok {
			list.Restrict(c.listener.serves)
		}
	}
	s := c.server.slot()
	*s = slot{conn: c, route: r, header: h, size: len(frame) + c.weight(resp), startedAt: startedAt, resp: resp, pending: pending}
	s.bill = billed
	s.header.ClientID = nil // it aliases the frame
	c.enqueue(s)
	if pending == nil {
		s.Ready()
	} else {
		pending.Wait(s)
	}
	return nil
}

// admit returns the route for a request, or an error if this connection may not use it.
func (c *conn) admit(ctx context.Context, h *wire.Header, frame []byte) (*route.Route, error) {
	r := c.listener.route(h.Key)
	private := r != nil && r.Private
	if !private && !c.isBrokerHandshake(h.Key, frame) && !c.waitForGate(ctx) {
		return nil, errNotServing
	}
	if r == nil || !r.Serves(h.Version) || private && !c.listener.Peers {
		return nil, fmt.Errorf("%w: api key %d version %d", errUnsupported, h.Key, h.Version)
	}
	if isBroker := c.server.o.IsBroker; private && isBroker != nil && !isBroker(c.session) {
		return c.refusePrivate(r), nil
	}
	c.pinned = c.pinned || private
	return r, c.checkSize(r, frame)
}

// checkSize applies the limit for clients to the Kafka requests of a broker, which are read with the higher limit.
func (c *conn) checkSize(r *route.Route, frame []byte) error {
	if limit := c.server.o.MaxRequestBytes; c.pinned && !r.Private && len(frame) > limit {
		return fmt.Errorf("%w: %d bytes, at most %d", wire.ErrFrameSize, len(frame), limit)
	}
	return nil
}

// waitForGate waits until the gate opens and reports whether it did. After GateGrace the connection is closed, so that
// the client tries another broker.
func (c *conn) waitForGate(ctx context.Context) bool {
	if c.pastGate {
		return true
	}
	select {
	case <-c.server.o.Gate:
		c.pastGate = true
		return true
	default:
	}
	late := make(chan struct{})
	timer := c.server.o.Env.Clock.AfterFunc(c.server.o.GateGrace, func() { close(late) })
	defer timer.Stop()
	select {
	case <-c.server.o.Gate:
		c.pastGate = true
	case <-late:
	case <-c.server.stopping:
	case <-ctx.Done():
	}
	return c.pastGate
}

// weight is the memory charged for a response on top of its request. Decoded responses, such as the metadata
// of all topics, can be large, so a connection may have only a few pending.
func (c *conn) weight(resp route.Response) int {
	if _, ok := route.Kmsg(resp); ok {
		return c.server.o.MaxPendingBytes / maxMessages
	}
	return 0
}

// maxMessages is the number of kmsg responses that may be pending on a connection.
const maxMessages = 16

// start runs the handler; a panic closes only this connection.
func (c *conn) start(ctx context.Context, r *route.Route, version int16, body []byte) (resp route.Response, p *route.Pending, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%w: %v\n%s", route.ErrPanic, v, debug.Stack())
		}
	}()
	return r.Start(ctx, c.session, version, body)
}

// identify creates a new session when the client id changed: handlers may still hold the old one.
func (c *conn) identify(clientID []byte) {
	if string(clientID) == c.session.ClientID {
		return
	}
	text := strings.ToValidUTF8(string(clientID), "\uFFFD")
	if text == c.session.ClientID {
		return
	}
	s := *c.session
	s.ClientID = text
	c.mu.Lock() // report reads the session from other goroutines
	c.session = &s
	c.mu.Unlock()
}

// fail closes the connection; err is nil for a normal close. The first call determines what is logged. It may be called
// from any goroutine.
func (c *conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(err)
}

func (c *conn) failLocked(err error) {
	if c.dead {
		return
	}
	c.dead = true
	if c.active == nil {
		c.closeParked()
	} else {
		c.changed.Broadcast()
		if !c.responded {
			setAbortiveClose(c.nc, c.stop || errors.Is(err, errNotServing) || errors.Is(err, errEvicted))
		}
		if c.interrupt != nil {
			c.interrupt()
		}
		_ = c.nc.Close() // the reader and the writer see it
	}
	c.report(err)
}

// setAbortiveClose chooses RST over FIN (SO_LINGER 0), which also applies if the process dies. Some clients treat a FIN
// before the first response as a rejection and give up, but reconnect after an RST.
func setAbortiveClose(nc wire.Conn, yes bool) {
	c, ok := nc.(interface{ SetLinger(seconds int) error })
	switch {
	case !ok:
	case yes:
		_ = c.SetLinger(0) // on failure the connection closes with a FIN
	default:
		_ = c.SetLinger(-1)
	}
}

// report logs and counts the reason for closing the connection, unless the client closed it.
func (c *conn) report(err error) {
	reason := reasonFor(err)
	if reason == "" {
		return
	}
	c.server.o.Meter.Refused(reason)
	attrs := []any{slog.String("reason", string(reason)), slog.Any("error", err)}
	switch reason {
	case Idle:
	case Panicked, Failed:
		c.server.o.Logger.Error("connection closed by a failing handler", c.logAttrs(attrs...)...)
	default:
		c.warn(&c.server.warn, "connection closed", attrs...)
	}
}

// warn logs a warning about the connection, if the limiter allows it.
func (c *conn) warn(limiter *logLimiter, text string, attrs ...any) {
	if suppressed, ok := limiter.allow(); ok {
		//nolint:sloglint // the callers pass constants
		c.server.o.Logger.Warn(text, append(c.logAttrs(attrs...), slog.Int("suppressed", suppressed))...)
	}
}

// logAttrs appends the attributes that identify the connection.
func (c *conn) logAttrs(attrs ...any) []any {
	s := c.session
	attrs = append(attrs, slog.String("listener", s.Listener), slog.String("client_addr", s.ClientAddr), slog.String("client_id", s.ClientID))
	if s.Principal != auth.Anonymous {
		attrs = append(attrs, slog.String("principal", s.Principal))
	}
	return attrs
}

func reasonFor(err error) Reason {
	_, network := errors.AsType[net.Error](err)
	switch {
	case err == nil, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed),
		errors.Is(err, os.ErrClosed), errors.Is(err, io.ErrClosedPipe):
		return ""
	case errors.Is(err, errLoginTimeout):
		return SlowLogin
	case errors.Is(err, errEvicted):
		return ManyLogins
	case errors.Is(err, errExpired):
		return Expired
	case errors.Is(err, errQueueFull):
		return OverQuota
	case errors.Is(err, wire.ErrIdle):
		return Idle
	case errors.Is(err, wire.ErrStalled):
		return Stalled
	case errors.Is(err, wire.ErrFrameSize):
		return BadFrame
	case errors.Is(err, errUnsupported):
		return Unsupported
	case errors.Is(err, wire.ErrMalformed):
		return Malformed
	case errors.Is(err, route.ErrPanic):
		return Panicked
	case errors.Is(err, route.ErrClose), network:
		return ""
	}
	return Failed
}
