package redis

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	redigo "github.com/gomodule/redigo/redis"

	"github.com/weirstream/weir/internal/env"
)

const (
	// maxIdleTime limits the reuse of a connection, which a firewall may have dropped without telling either side.
	maxIdleTime  = 30 * time.Minute
	retryBackoff = 20 * time.Millisecond
)

var errClosed = errors.New("redis: client is closed")

// pool gives each concurrent request a connection. redigo's pool cannot close the connections that are in use, which is
// how a task that stops interrupts its requests.
type pool struct {
	endpoint endpoint
	dial     func(context.Context) (net.Conn, error)

	mu     sync.Mutex
	open   []*conn
	idle   []*conn // a subset of open
	closed bool
}

// do sends one command, and returns its response.
func (p *pool) do(ctx context.Context, name string, args ...any) (any, error) {
	responses, err := p.pipeline(ctx, newCommand(name, args...))
	if err != nil {
		return nil, err
	}
	return responses[0], nil
}

// pipeline sends commands together on one connection, and returns their responses or the first error. ctx interrupts
// dialing and the backoff, but not a request that was sent.
//
// It retries once after a transient failure. That cannot write a batch twice, because the script compares the offsets.
func (p *pool) pipeline(ctx context.Context, commands ...command) ([]any, error) {
	if len(commands) == 0 {
		return nil, nil
	}
	responses, retry, err := p.attempt(ctx, commands)
	if !retry {
		return responses, err
	}
	if !env.Sleep(ctx, env.RealClock(), retryBackoff) {
		return nil, ctx.Err()
	}
	responses, _, err = p.attempt(ctx, commands)
	return responses, err
}

func (p *pool) attempt(ctx context.Context, commands []command) (responses []any, retry bool, err error) {
	if err := ctx.Err(); err != nil {
		return nil, false, err
	}
	c, err := p.takeIdle()
	if err == nil && c == nil {
		c, err = p.openConn(ctx)
	}
	if err != nil { // a server that does not respond to a login is reported after one timeout
		return nil, isTransient(err) && (isDialError(err) || !errors.Is(err, os.ErrDeadlineExceeded)), err
	}
	if responses, err = c.exchange(commands...); err != nil {
		p.discard(c)
		return nil, isTransient(err), err
	}
	// Only the first response decides on a retry: if it is not an error, its command has taken effect.
	rejection := firstError(responses[:1])
	if isReadOnly(rejection) { // after a failover, the host name may lead a new connection to the new primary
		p.discard(c)
	} else {
		p.release(c)
	}
	return responses, isTransient(rejection), firstError(responses)
}

// takeIdle returns a connection that seems to work, or nil if there is none.
func (p *pool) takeIdle() (*conn, error) {
	for {
		c, err := p.popIdle()
		if c == nil || time.Since(c.usedAt) < maxIdleTime && !isReadable(c.socket) {
			return c, err
		}
		p.discard(c)
	}
}

func (p *pool) popIdle() (c *conn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	if n := len(p.idle); n > 0 {
		c, p.idle = p.idle[n-1], p.idle[:n-1]
	}
	return c, nil
}

func (p *pool) openConn(ctx context.Context) (*conn, error) {
	socket, err := p.dial(ctx)
	if err != nil {
		return nil, err
	}
	c := newConn(socket, p.endpoint.timeout)
	if err = p.add(c); err == nil { // before the login, so that closeAll interrupts it
		err = c.login(&p.endpoint)
	}
	if err != nil {
		p.discard(c)
		return nil, err
	}
	return c, nil
}

func (p *pool) add(c *conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return errClosed
	}
	p.open = append(p.open, c)
	return nil
}

func (p *pool) release(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.usedAt = time.Now()
	p.idle = append(p.idle, c)
}

func (p *pool) discard(c *conn) {
	p.mu.Lock()
	p.open = slices.DeleteFunc(p.open, func(other *conn) bool { return other == c })
	p.mu.Unlock()
	_ = c.socket.Close() // redigo or closeAll may have closed it
}

// closeAll interrupts the current requests, and makes later ones fail.
func (p *pool) closeAll() error {
	p.mu.Lock()
	open := p.open
	p.open, p.idle, p.closed = nil, nil, true
	p.mu.Unlock()
	var errs []error
	for _, c := range open {
		if err := c.socket.Close(); !errors.Is(err, net.ErrClosed) { // a failing request closes its own
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// isTransient reports whether err is a failure of the network, or a state of the server that may end soon.
func isTransient(err error) bool {
	if response, ok := errors.AsType[redigo.Error](err); ok {
		code, _, _ := strings.Cut(string(response), " ")
		return slices.Contains([]string{"LOADING", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "NOREPLICAS"}, code) ||
			isReadOnly(err) || strings.HasPrefix(string(response), "ERR max number of clients")
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || isDialError(err) {
		return true
	}
	_, ok := errors.AsType[net.Error](err)
	return ok && !errors.Is(err, context.DeadlineExceeded) // the timeout of a TLS handshake
}

func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isReadOnly reports whether a replica has rejected a write, directly or within a script.
func isReadOnly(err error) bool {
	response, _ := errors.AsType[redigo.Error](err)
	return strings.HasPrefix(string(response), "READONLY ") || strings.Contains(string(response), "-READONLY ")
}
