// Package network gives a client a way to the brokers that a test can cut, slow down or pause.
package network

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

// Dialer opens a connection to a broker.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Link is the way of one client.
type Link struct {
	next    Dialer
	Latency atomic.Int64 // of each request, in nanoseconds
	Fetches atomic.Int64 // the same for fetches, on top of that
	Trap    atomic.Pointer[Trap]
	Resumes atomic.Int64 // no request is written before this Unix time, in nanoseconds

	mu    sync.Mutex
	isCut bool
	conns map[*linkConn]bool
}

// Trap is called once, before the next request of a kind is written.
type Trap struct {
	Key kmsg.Key
	F   func()
}

// NewLink returns a link that opens its connections with next.
func NewLink(next Dialer) *Link { return &Link{next: next, conns: map[*linkConn]bool{}} }

// Dial is a [Dialer].
func (l *Link) Dial(ctx context.Context, network, address string) (net.Conn, error) {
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

// SetCut closes all connections and refuses new ones, or accepts them again.
func (l *Link) SetCut(isCut bool) {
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
	link *Link
}

// Write writes after the latency of the link.
func (c *linkConn) Write(b []byte) (int, error) {
	is := func(key kmsg.Key) bool { return len(b) >= 6 && kmsg.Key(binary.BigEndian.Uint16(b[4:])) == key }
	if t := c.link.Trap.Load(); t != nil && is(t.Key) && c.link.Trap.CompareAndSwap(t, nil) {
		t.F()
	}
	if d := c.link.Fetches.Load(); d > 0 && is(kmsg.Fetch) {
		<-time.After(time.Duration(d))
	}
	if d := max(time.Duration(c.link.Latency.Load()), time.Until(time.Unix(0, c.link.Resumes.Load()))); d > 0 {
		<-time.After(d)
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
