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
	p := &proxy{addr: l.Addr().String(), to: to}
	p.open = sync.NewCond(&p.mu)
	t.Cleanup(func() { _ = l.Close(); p.setBlocked(false) })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go p.forward(in)
		}
	}()
	return p
}

func (p *proxy) setBlocked(blocked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.blocked = blocked
	p.open.Broadcast()
}

func (p *proxy) wait() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.blocked {
		p.open.Wait()
	}
}

func (p *proxy) forward(in net.Conn) {
	defer in.Close()
	p.wait()
	out, err := net.Dial("tcp", p.to)
	if err != nil {
		return
	}
	defer out.Close()
	go func() {
		defer in.Close()
		defer out.Close()
		p.copy(in, out)
	}()
	p.copy(out, in)
}

func (p *proxy) copy(to io.Writer, from io.Reader) {
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		p.wait()
		if _, failed := to.Write(buf[:n]); err != nil || failed != nil {
			return
		}
	}
}
