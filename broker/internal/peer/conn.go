package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// maxResponseBytes is the maximum size of a response.
const maxResponseBytes = 256 << 20

var errTooLarge = errors.New("broker response is too large")

// Conn is a connection to a broker. Responses arrive in request order. One goroutine may send while another receives.
type Conn struct {
	nc          net.Conn
	socket      net.Conn  // nc without TLS
	renewAt     time.Time // when the login is about to expire; zero for never
	replaceAt   time.Time // when a pool starts to open its successor; zero for never
	clock       env.Clock
	readTimeout time.Duration // 0 means no timeout
	in          *bufio.Reader
	out         []byte
	body        []byte
	next        int32
}

// clientID is the client id of inter-broker requests.
const clientID = wire.BrokerClientID

// Send sends a private request. body appends the request's payload. It returns ErrSessionExpired if the caller must
// dial again.
func (c *Conn) Send(key int16, body func(dst []byte) []byte) error {
	if c.expiring() {
		return ErrSessionExpired
	}
	return c.send(key, body)
}

func (c *Conn) expiring() bool { return !c.renewAt.IsZero() && c.clock.Now().After(c.renewAt) }

// needsSuccessor reports, only once, that the login will expire in a while.
func (c *Conn) needsSuccessor() bool {
	due := !c.replaceAt.IsZero() && c.clock.Now().After(c.replaceAt)
	if due {
		c.replaceAt = time.Time{}
	}
	return due
}

func (c *Conn) send(key int16, body func(dst []byte) []byte) error {
	c.next++
	b := binary.BigEndian.AppendUint32(c.out[:0], 0)
	b = binary.BigEndian.AppendUint16(b, uint16(key))
	b = binary.BigEndian.AppendUint16(b, Version)
	b = binary.BigEndian.AppendUint32(b, uint32(c.next))
	b = binary.BigEndian.AppendUint16(b, uint16(len(clientID)))
	b = body(append(b, clientID...))
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	c.out = b
	return c.write(b)
}

func (c *Conn) write(b []byte) error {
	_, err := c.nc.Write(b)
	return err
}

// Receive returns the next response without its header. The bytes are valid until the next call.
func (c *Conn) Receive() ([]byte, error) { return c.receive(maxResponseBytes) }

var errUsesTLS = refusedf("that broker's listener uses TLS, and this broker's does not; %s", addClusterKey+sameProtocol)

// tlsAlert starts the record with which a TLS listener rejects plaintext. As a size, it would exceed maxResponseBytes.
const tlsAlert = "\x15\x03"

func (c *Conn) receive(limit int) ([]byte, error) {
	var head [8]byte
	_, err := io.ReadFull(c.in, head[:])
	if string(head[:len(tlsAlert)]) == tlsAlert {
		return nil, errUsesTLS
	}
	if err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint32(head[:])) - 4
	if n < 0 || n > limit {
		return nil, fmt.Errorf("%w: %d bytes", errTooLarge, n)
	}
	if cap(c.body) < n {
		c.body = make([]byte, n, n+n/4)
	}
	c.body = c.body[:n]
	_, err = io.ReadFull(c.in, c.body)
	return c.body, err
}

// SetReadTimeout limits how long Receive waits for more bytes. A large response on a slow network may take longer in
// total, as long as data keeps arriving.
func (c *Conn) SetReadTimeout(d time.Duration) { c.readTimeout = d }

// timeoutReader applies the connection's read timeout to each read.
type timeoutReader struct{ *Conn }

// Read implements io.Reader.
func (r timeoutReader) Read(b []byte) (int, error) {
	if r.readTimeout > 0 {
		if err := r.nc.SetReadDeadline(r.clock.Now().Add(r.readTimeout)); err != nil {
			return 0, err
		}
	}
	return r.nc.Read(b)
}

// Close closes the connection. It sends no TLS alert, which could block.
func (c *Conn) Close() error { return c.socket.Close() }
