package httpsource

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/ops"
)

// The limits of the listener.
const (
	maxConnections = 4096
	maxHeaderBytes = 16 << 10
	headerTimeout  = 10 * time.Second
	readTimeout    = 30 * time.Second // for a whole request
	commitTimeout  = 20 * time.Second
	idleTimeout    = 2 * time.Minute
	stopTimeout    = time.Second // for the last responses
)

// server is the listener of a task.
type server struct {
	done chan struct{} // closed once err is set
	err  error
	stop func() // returns when the port is free
}

func serve(ctx context.Context, e env.Env, t plugin.Task, listen string, h http.Handler) (*server, error) {
	certificates, err := ops.ServerTLS(listen, t.Config.All(), e, t.Log)
	if err != nil {
		return nil, fmt.Errorf("http.listen: %w", err)
	}
	addr, _ := ops.SplitScheme(listen)
	listener, err := e.Net.Listen(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("http.listen=%s: %w; choose a free port on an address of this worker", listen, err)
	}
	if certificates != nil {
		listener = tls.NewListener(listener, certificates)
	}
	inner := &http.Server{
		Handler: h, ConnState: (&connections{limit: maxConnections, idle: map[net.Conn]bool{}}).track, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: 2*readTimeout + commitTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(t.Log.Handler(), slog.LevelDebug), // anyone can fail a handshake
	}
	s := &server{done: make(chan struct{})}
	s.stop = func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if inner.Shutdown(ctx) != nil {
			_ = inner.Close() // it only reports the listener, which Shutdown has closed
		}
		<-s.done
	}
	go func() {
		defer close(s.done)
		s.err = inner.Serve(listener)
	}()
	t.Log.Info("listening for events", slog.String("address", listener.Addr().String()))
	return s, nil
}

// connections limits the open connections. A new one displaces one that has no request in progress, so that clients which stay
// connected, or never finish their headers, cannot lock others out.
type connections struct {
	limit int

	mu   sync.Mutex
	open int
	idle map[net.Conn]bool
}

func (c *connections) track(conn net.Conn, state http.ConnState) {
	if displaced := c.note(conn, state); displaced != nil {
		if secured, ok := displaced.(*tls.Conn); ok {
			displaced = secured.NetConn() // its own Close may wait for the peer
		}
		_ = displaced.Close() // its goroutine then ends, and reports StateClosed
	}
}

// note records a change of state, and returns the connection that must be closed, if any.
func (c *connections) note(conn net.Conn, state http.ConnState) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch delete(c.idle, conn); state {
	case http.StateNew:
		if c.open++; c.open <= c.limit {
			c.idle[conn] = true
			return nil
		}
		for other := range c.idle {
			delete(c.idle, other)
			c.idle[conn] = true
			return other
		}
		return conn
	case http.StateIdle:
		c.idle[conn] = true
	case http.StateClosed, http.StateHijacked:
		c.open--
	case http.StateActive:
	}
	return nil
}
