package rig

import (
	"io"
	"net"
	"sync"
	"testing"
)

// proxy forwards TCP connections to a node's inter-broker listener. While it is blocked, traffic stalls without any error.
type proxy struct {
	addr, to string

	mu      sync.Mutex
	open    *sync.Cond
	blocked bool
}

func newProxy(t *testing.T, to string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &proxy{addr: l.Addr().String(), to: to}
	r.open = sync.NewCond(&r.mu)
	t.Cleanup(func() { _ = l.Close(); r.setBlocked(false) })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go r.forward(in)
		}
	}()
	return r
}

func (r *proxy) setBlocked(blocked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked = blocked
	r.open.Broadcast()
}

func (r *proxy) wait() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.blocked {
		r.open.Wait()
	}
}

func (r *proxy) forward(in net.Conn) {
	defer in.Close()
	r.wait()
	out, err := net.Dial("tcp", r.to)
	if err != nil {
		return
	}
	defer out.Close()
	go func() {
		defer in.Close()
		defer out.Close()
		r.copy(in, out)
	}()
	r.copy(out, in)
}

func (r *proxy) copy(to io.Writer, from io.Reader) {
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		r.wait()
		if _, failed := to.Write(buf[:n]); err != nil || failed != nil {
			return
		}
	}
}
