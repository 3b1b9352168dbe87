package env

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// MemNetwork is an in-process network with buffered, ordered and reliable connections, into which tests can inject
// faults. Create it inside the synctest bubble that uses it. Addresses are host:port. The host is not resolved, and port
// 0 picks a free port.
type MemNetwork struct {
	mu        sync.Mutex
	listeners map[string]*memListener
	conns     map[*memConn]struct{}
	nextPort  int
	blocked   map[route]bool
}

// route is one direction between two hosts.
type route struct{ from, to string }

// Host returns the network as seen from the named host. Deadlines are evaluated against clock.
func (n *MemNetwork) Host(name string, clock Clock) Network { return memHost{n, name, clock} }

type memHost struct {
	*MemNetwork
	name  string
	clock Clock
}

// Dial connects from this host.
func (h memHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := h.dial(ctx, h.name, addr)
	if err != nil {
		return nil, err
	}
	c.now = h.clock.Now
	return c, nil
}

// Listen listens on an address of this host.
func (h memHost) Listen(ctx context.Context, addr string) (net.Listener, error) {
	l, err := h.listen(ctx, addr, h.clock.Now)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// SetBlocked blocks or unblocks traffic from one host to another. Neither side gets an error: as with packet loss, data
// is delayed and new connections hang.
func (n *MemNetwork) SetBlocked(from, to string, blocked bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.blocked == nil {
		n.blocked = map[route]bool{}
	}
	n.blocked[route{from, to}] = blocked
	for c := range n.conns {
		if c.local.host() == from && c.remote.host() == to {
			c.out.setSuspended(blocked)
		}
	}
}

// Reset resets every connection of a host, as if it had lost power.
func (n *MemNetwork) Reset(host string) {
	n.reset(func(c *memConn) bool { return c.local.host() == host || c.remote.host() == host })
}

// NewMemNetwork returns a network without listeners.
func NewMemNetwork() *MemNetwork {
	return &MemNetwork{listeners: map[string]*memListener{}, conns: map[*memConn]struct{}{}, nextPort: 40000}
}

// Listen binds an address until the listener is closed.
func (n *MemNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	l, err := n.listen(ctx, addr, time.Now)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (n *MemNetwork) listen(_ context.Context, addr string, now func() time.Time) (*memListener, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if port == "0" {
		port = strconv.Itoa(n.port())
	}
	at := memAddr(net.JoinHostPort(host, port))
	if _, taken := n.listeners[string(at)]; taken {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: at, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	l := &memListener{net: n, addr: at, now: now, queue: make(chan *memConn, 128), closed: make(chan struct{})}
	n.listeners[string(at)] = l
	return l, nil
}

// port returns a port number that has never been used. The caller holds the mutex.
func (n *MemNetwork) port() int {
	n.nextPort++
	return n.nextPort
}

// Dial connects to a listener. If there is none, the connection is refused immediately.
func (n *MemNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.dial(ctx, "127.0.0.1", addr)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (n *MemNetwork) dial(ctx context.Context, from, addr string) (*memConn, error) {
	n.mu.Lock()
	l := n.listeners[addr]
	local := memAddr(from + ":" + strconv.Itoa(n.port()))
	to := memAddr(addr).host()
	lost := n.blocked[route{from, to}] || n.blocked[route{to, from}]
	n.mu.Unlock()
	if lost {
		<-ctx.Done()
		return nil, fmt.Errorf("dial %s: %w", addr, ctx.Err())
	}
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: memAddr(addr), Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	if l == nil {
		return nil, refused
	}
	client, server := n.pair(local, l.addr)
	server.now = l.now
	select {
	case l.queue <- server:
		return client, nil
	case <-l.closed:
		return nil, errors.Join(refused, client.Close())
	case <-ctx.Done():
		return nil, errors.Join(fmt.Errorf("dial %s: %w", addr, ctx.Err()), client.Close())
	}
}

// ResetAll resets every connection. Listeners stay open.
func (n *MemNetwork) ResetAll() { n.reset(func(*memConn) bool { return true }) }

func (n *MemNetwork) reset(which func(c *memConn) bool) {
	n.mu.Lock()
	conns := make([]*memConn, 0, len(n.conns))
	for c := range n.conns {
		if which(c) {
			conns = append(conns, c)
		}
	}
	n.mu.Unlock()
	for _, c := range conns {
		c.in.fail(syscall.ECONNRESET)
		c.out.fail(syscall.ECONNRESET)
	}
}

func (n *MemNetwork) pair(client, server memAddr) (*memConn, *memConn) {
	up, down := newPipe(), newPipe()
	a := &memConn{net: n, in: down, out: up, local: client, remote: server, now: time.Now}
	b := &memConn{net: n, in: up, out: down, local: server, remote: client}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns[a], n.conns[b] = struct{}{}, struct{}{}
	return a, b
}

type memAddr string

func (memAddr) Network() string  { return "tcp" }
func (a memAddr) String() string { return string(a) }

func (a memAddr) host() string {
	host, _, _ := net.SplitHostPort(string(a))
	return host
}

type memListener struct {
	net    *MemNetwork
	addr   memAddr
	now    func() time.Time
	queue  chan *memConn
	once   sync.Once
	closed chan struct{}
}

// Accept waits for a connection.
func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.addr, Err: net.ErrClosed}
	}
}

// Close frees the address and closes connections that were not accepted.
func (l *memListener) Close() error {
	err := error(&net.OpError{Op: "close", Net: "tcp", Addr: l.addr, Err: net.ErrClosed})
	l.once.Do(func() {
		err = nil
		l.net.mu.Lock()
		delete(l.net.listeners, string(l.addr))
		l.net.mu.Unlock()
		close(l.closed)
		for {
			select {
			case c := <-l.queue:
				_ = c.Close() // it was never accepted, so it has no other owner
			default:
				return
			}
		}
	})
	return err
}

// Addr returns the listening address.
func (l *memListener) Addr() net.Addr { return l.addr }
