package apporacle

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// dialer opens a connection to a broker.
type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// link is a way to the brokers that can be cut or slowed down.
type link struct {
	next    dialer
	latency atomic.Int64 // of each request, in nanoseconds
	fetches atomic.Int64 // the same for fetches, on top of that
	trap    atomic.Pointer[trap]
	resumes atomic.Int64 // no request is written before this Unix time, in nanoseconds

	mu    sync.Mutex
	isCut bool
	conns map[*linkConn]bool
}

// trap is called once, before the next request of a kind is written.
type trap struct {
	key kmsg.Key
	f   func()
}

func newLink(next dialer) *link { return &link{next: next, conns: map[*linkConn]bool{}} }

func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := l.next(ctx, network, address)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isCut {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errors.Join(os.NewSyscallError("connect", syscall.ECONNREFUSED), conn.Close())}
	}
	c := &linkConn{Conn: conn, link: l}
	l.conns[c] = true
	return c, nil
}

// setCut closes all connections and refuses new ones, or accepts them again.
func (l *link) setCut(isCut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isCut = isCut; isCut {
		for c := range l.conns {
			_ = c.Conn.Close() // its client may be closing it too
		}
	}
}

type linkConn struct {
	net.Conn
	link *link
}

// Write writes after the latency of the link.
func (c *linkConn) Write(b []byte) (int, error) {
	is := func(key kmsg.Key) bool { return len(b) >= 6 && kmsg.Key(binary.BigEndian.Uint16(b[4:])) == key }
	if t := c.link.trap.Load(); t != nil && is(t.key) && c.link.trap.CompareAndSwap(t, nil) {
		t.f()
	}
	if d := c.link.fetches.Load(); d > 0 && is(kmsg.Fetch) {
		pause(time.Duration(d))
	}
	if d := max(time.Duration(c.link.latency.Load()), time.Until(time.Unix(0, c.link.resumes.Load()))); d > 0 {
		pause(d)
	}
	return c.Conn.Write(b)
}

// Close closes the connection.
func (c *linkConn) Close() error {
	c.link.mu.Lock()
	delete(c.link.conns, c)
	c.link.mu.Unlock()
	return c.Conn.Close()
}

func pause(d time.Duration) { <-time.After(d) }
