package s3store

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
)

// newTransport returns a transport whose requests fail once their connection has been silent for stallTimeout. The SDK's own limits only
// the wait for the headers of a response, and not an upload or a download that stops.
func newTransport(stallTimeout time.Duration) (*http.Transport, error) {
	t, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	t.MaxIdleConnsPerHost = t.MaxIdleConns // there is only one host, and each connection beyond the limit costs a handshake per request
	t.IdleConnTimeout = stallTimeout / 2   // so that no request gets a connection that is about to time out
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn, stallTimeout}, nil
	}
	return t, nil
}

// watchedConn moves both deadlines with each call, because net/http already waits for the response while it writes the request.
type watchedConn struct {
	net.Conn
	timeout time.Duration
}

// Read implements [net.Conn].
func (c watchedConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // if it fails, so does the read
	return c.Conn.Read(p)
}

// Write implements [net.Conn].
func (c watchedConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout))
	return c.Conn.Write(p)
}
