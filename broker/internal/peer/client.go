package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// ErrUnreachable means that a request never reached the broker, so it definitely had no effect.
var ErrUnreachable = errors.New("broker cannot be reached")

var errConnClosed = errors.New("the connection was closed")

// IsGone reports whether err shows that the remote process is gone: the connection was refused, reset or closed. A slow or
// partitioned broker causes timeouts instead, and one that rejects this broker causes ErrRefused.
func IsGone(err error) bool {
	goneErrors := []error{errConnClosed, io.EOF, io.ErrUnexpectedEOF, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE}
	return slices.ContainsFunc(goneErrors, func(target error) bool { return errors.Is(err, target) })
}

// Client sends requests to other brokers over a small connection pool per broker. It is safe for concurrent use.
type Client struct {
	dialer  *dialer
	format  *kmsg.RequestFormatter
	once    bool          // a connection returns only one response to a caller; see Fresh
	closing chan struct{} // closed by Close

	mu       sync.Mutex
	closed   bool
	idle     map[string][]*pooledConn
	orphans  map[string]int // by address; see adopt
	released chan struct{}  // closed when a connection becomes idle; nil unless a request has waited for that
}

// pooledConn is a connection with at most one request in flight. A goroutine always reads from it, so that a closed idle
// connection is detected before it is reused.
type pooledConn struct {
	*Conn
	responses chan []byte // capacity 1; closed when the connection closes
	err       error       // why reading stopped; set before responses is closed
}

// NewClient returns a client without connections.
func NewClient(e env.Env, o Options) *Client {
	return newClient(&dialer{env: e, o: o, refusals: map[string]refusal{}})
}

// Fresh returns a client with the same settings, which closes a connection after its first successful request.
func (c *Client) Fresh() *Client {
	fresh := newClient(c.dialer)
	fresh.once = true
	return fresh
}

func newClient(d *dialer) *Client {
	return &Client{
		dialer: d, format: newFormatter(), closing: make(chan struct{}),
		idle: map[string][]*pooledConn{}, orphans: map[string]int{},
	}
}

// Close closes all idle connections. Connections in use are closed when their requests complete.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		close(c.closing)
	}
	c.closed = true
	for addr, links := range c.idle {
		for _, l := range links {
			_ = l.Close()
		}
		delete(c.idle, addr)
	}
}

// acquire returns an idle connection, or dials a new one, whose TCP handshake may take as long as reach. ctx ends only the wait.
//
// On a slow link a new connection takes longer than a lease. So the request takes another one that becomes idle meanwhile, and
// a connection whose login will expire gets a successor in advance.
func (c *Client) acquire(ctx context.Context, addr string, reach time.Duration) (*pooledConn, error) {
	l, released := c.takeIdle(addr)
	if l != nil {
		if l.needsSuccessor() {
			c.adoptDial(addr, c.startDial(ctx, addr, setupTimeout))
		}
		return l, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	d := c.startDial(ctx, addr, reach)
	for l == nil {
		select {
		case <-d.done:
			return d.conn, d.err
		case <-released:
			l, released = c.takeIdle(addr)
		case <-ctx.Done():
			c.adoptDial(addr, d)
			return nil, fmt.Errorf("%w: connect to %s: %w", ErrUnreachable, addr, ctx.Err())
		}
	}
	c.adoptDial(addr, d)
	return l, nil
}

// takeIdle returns an idle connection, or else a channel that is closed when there may be one.
func (c *Client) takeIdle(addr string) (*pooledConn, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n := len(c.idle[addr]); n > 0; n = len(c.idle[addr]) {
		l := c.idle[addr][n-1]
		c.idle[addr] = c.idle[addr][:n-1]
		select {
		case <-l.responses: // the connection is closed, or the broker sent an unsolicited response
		default:
			if !l.expiring() {
				return l, nil
			}
		}
		_ = l.Close()
	}
	if c.released == nil {
		c.released = make(chan struct{})
	}
	return nil, c.released
}

// pendingDial is a connection that is being opened for the pool.
type pendingDial struct {
	abort func()
	done  chan struct{} // closed once conn or err is set
	conn  *pooledConn
	err   error
}

// startDial starts to open a connection. It outlives ctx.
func (c *Client) startDial(ctx context.Context, addr string, reach time.Duration) *pendingDial {
	ctx, abort := context.WithCancel(context.WithoutCancel(ctx))
	d := &pendingDial{abort: abort, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		defer abort()
		conn, err := c.dialer.dial(ctx, addr, reach)
		if err != nil {
			d.err = fmt.Errorf("%w: %w", ErrUnreachable, err)
			return
		}
		d.conn = &pooledConn{Conn: conn, responses: make(chan []byte, 1)}
		go d.conn.read()
	}()
	return d
}

func (c *Client) adoptDial(addr string, d *pendingDial) {
	c.adopt(addr, func() *pooledConn {
		<-d.done
		return d.conn
	}, d.abort)
}

// maxOrphans is the maximum number of connections per broker that are kept after their requests have timed out.
const maxOrphans = 4

// adopt takes over a connection that is still being set up, or still awaits a response, when its request times out. It joins
// the pool once ready returns it. abort makes ready return soon, and nil is its result after a failure.
//
// A vote has one second, and TLS with SCRAM takes six round trips. If the connection ended with the request, each retry
// would start from nothing, and a distant or busy cluster would never elect a leader. A retry does not rely on an orphan,
// whose packets may have been lost. It opens its own connection too.
func (c *Client) adopt(addr string, ready func() *pooledConn, abort func()) {
	c.mu.Lock()
	c.orphans[addr]++
	excess := c.orphans[addr] > maxOrphans
	c.mu.Unlock()
	result := make(chan *pooledConn, 1)
	go func() { result <- ready() }()
	go func() {
		defer c.forgetOrphan(addr)
		if !excess {
			expired := make(chan struct{})
			defer c.dialer.env.Clock.AfterFunc(setupTimeout, func() { close(expired) }).Stop()
			select {
			case l := <-result:
				if l != nil {
					c.release(addr, l)
				}
				return
			case <-expired:
			case <-c.closing:
			}
		}
		abort()
		if l := <-result; l != nil {
			_ = l.Close()
		}
	}()
}

func (c *Client) forgetOrphan(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.orphans[addr]--; c.orphans[addr] == 0 {
		delete(c.orphans, addr)
	}
}

// read delivers responses until the connection closes or an unsolicited response arrives.
func (c *pooledConn) read() {
	defer close(c.responses)
	for {
		response, err := c.Receive()
		if err == nil {
			select {
			case c.responses <- bytes.Clone(response):
				continue
			default:
			}
		}
		c.err = err
		_ = c.Close()
		return
	}
}

func (c *Client) closeIdle(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.idle[addr] {
		_ = l.Close()
	}
	delete(c.idle, addr)
}

// maxIdle is the maximum number of idle connections per broker.
const maxIdle = 8

func (c *Client) release(addr string, l *pooledConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.idle[addr]) >= maxIdle {
		_ = l.Close()
		return
	}
	c.idle[addr] = append(c.idle[addr], l)
	if c.released != nil {
		close(c.released)
		c.released = nil
	}
}

// roundTrip sends a request and waits for the response. Unless an error wraps ErrUnreachable, the request may have taken
// effect.
func (c *Client) roundTrip(ctx context.Context, addr string, send func(l *pooledConn) error) ([]byte, error) {
	l, err := c.acquire(ctx, addr, setupTimeout)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = l.Close() }) // a write may block
	err = send(l)
	open := stop()
	if err != nil {
		_ = l.Close()
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	select {
	case response, ok := <-l.responses:
		switch {
		case !ok:
			return nil, c.explainClose(ctx, addr, l)
		case open && !c.once:
			c.release(addr, l)
		default:
			_ = l.Close()
		}
		return response, nil
	case <-ctx.Done():
		if open && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.adopt(addr, l.skipResponse, func() { _ = l.Close() })
		} else {
			_ = l.Close()
		}
		return nil, fmt.Errorf("request to broker at %s: %w", addr, ctx.Err())
	}
}

// skipResponse discards the next response and returns the connection, or nil if it has closed.
func (c *pooledConn) skipResponse() *pooledConn {
	if _, ok := <-c.responses; !ok {
		return nil
	}
	return c
}

// explainClose returns the error of a request whose connection closed before the response.
func (c *Client) explainClose(ctx context.Context, addr string, l *pooledConn) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("request to broker at %s: %w", addr, ctx.Err())
	case errors.Is(l.err, ErrRefused):
		c.dialer.noteRefusal(addr, l.err)
		return fmt.Errorf("%w: %w", ErrUnreachable, l.err)
	}
	return fmt.Errorf("request to broker at %s: %w", addr, errConnClosed)
}

// Call sends a private request and decodes the response into value.
func (c *Client) Call(ctx context.Context, addr string, key int16, request, value any) error {
	data, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode a request to a broker: %w", err)
	}
	response, err := c.roundTrip(ctx, addr, func(l *pooledConn) error {
		return l.send(key, func(dst []byte) []byte { return append(dst, data...) })
	})
	if err != nil {
		return err
	}
	err = readResponse(response, value)
	if errors.Is(err, ErrRefused) {
		c.dialer.noteRefusal(addr, err)
		c.closeIdle(addr) // the broker closes a connection that it has refused, which would look like IsGone
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return err
}

// Probe is Call for a request that is not retried, so that a timeout decides something. The timeout applies to the TCP handshake
// and to the response separately. A new connection as a whole has probeSetupFactor times as long.
func (c *Client) Probe(ctx context.Context, addr string, timeout time.Duration, key int16, request, value any) error {
	setupCtx, cancel := context.WithTimeout(ctx, probeSetupFactor*timeout)
	l, err := c.acquire(setupCtx, addr, timeout)
	cancel()
	if err != nil {
		return err
	}
	c.release(addr, l)
	ctx, cancel = context.WithTimeout(ctx, timeout)
	defer cancel()
	return c.Call(ctx, addr, key, request, value)
}

// probeSetupFactor is the number of round trips of a new connection with TLS and SCRAM.
const probeSetupFactor = 6

// Request sends a Kafka protocol request, whose version must already be set.
func (c *Client) Request(ctx context.Context, addr string, req kmsg.Request) (kmsg.Response, error) {
	response, err := c.roundTrip(ctx, addr, func(l *pooledConn) error { return l.write(c.format.AppendRequest(nil, req, 1)) })
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	if err := wire.ReadResponse(resp, response); err != nil {
		return nil, fmt.Errorf("%w: %w", errBadResponse, err)
	}
	return resp, nil
}
