package env

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// pipeBuffer is how many bytes one direction of a connection buffers before writes block.
const pipeBuffer = 256 << 10

// pipe is one direction of a connection.
type pipe struct {
	mu        sync.Mutex
	wake      *sync.Cond
	buf       []byte
	end       error // set when the writer closes; readers get it after the buffered data
	suspended bool  // delivery is suspended
	err       error // the connection is broken or the reader closed it
	read      deadline
	write     deadline
}

// deadline is a read or write deadline. passed is set once it has expired.
type deadline struct {
	timer  *time.Timer
	passed bool
}

func newPipe() *pipe {
	p := &pipe{}
	p.wake = sync.NewCond(&p.mu)
	return p
}

func (p *pipe) readInto(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		switch {
		case p.err != nil:
			return 0, p.err
		case p.read.passed:
			return 0, os.ErrDeadlineExceeded
		case p.suspended && len(b) > 0:
		case len(p.buf) > 0 || len(b) == 0:
			n := copy(b, p.buf)
			p.buf = p.buf[n:]
			p.wake.Broadcast()
			return n, nil
		case p.end != nil:
			return 0, p.end
		}
		p.wake.Wait()
	}
}

func (p *pipe) writeFrom(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	written := 0
	for {
		switch {
		case p.err != nil:
			return written, p.err
		case p.end != nil:
			return written, net.ErrClosed
		case p.write.passed:
			return written, os.ErrDeadlineExceeded
		}
		n := min(len(b), pipeBuffer-len(p.buf))
		p.buf = append(p.buf, b[:n]...)
		written, b = written+n, b[n:]
		p.wake.Broadcast()
		if len(b) == 0 {
			return written, nil
		}
		p.wake.Wait()
	}
}

func (p *pipe) setSuspended(held bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.suspended = held
	p.wake.Broadcast()
}

func (p *pipe) finish(end error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end = end
	p.wake.Broadcast()
}

func (p *pipe) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err, p.buf = err, nil
	}
	p.read.stop()
	p.write.stop()
	p.wake.Broadcast()
}

func (dl *deadline) stop() {
	if dl.timer != nil {
		dl.timer.Stop()
	}
}

func (p *pipe) set(l *deadline, at time.Time, now func() time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.stop()
	l.timer, l.passed = nil, false
	if at.IsZero() {
		return
	}
	wait := at.Sub(now())
	if wait <= 0 {
		l.passed = true
		p.wake.Broadcast()
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(wait, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if l.timer == timer {
			l.passed = true
			p.wake.Broadcast()
		}
	})
	l.timer = timer
}

// memConn is one end of a connection.
type memConn struct {
	net           *MemNetwork
	in, out       *pipe
	local, remote memAddr
	once          sync.Once
	now           func() time.Time
	resetOnClose  atomic.Bool // Close resets the connection
}

// SetLinger makes Close reset the connection if seconds is 0, and close it gracefully otherwise.
func (c *memConn) SetLinger(seconds int) error {
	c.resetOnClose.Store(seconds == 0)
	return nil
}

// Read waits for bytes, the peer's close (io.EOF), or the deadline.
func (c *memConn) Read(b []byte) (int, error) {
	n, err := c.in.readInto(b)
	return n, c.wrap("read", err)
}

// Write returns when all bytes are buffered.
func (c *memConn) Write(b []byte) (int, error) {
	n, err := c.out.writeFrom(b)
	return n, c.wrap("write", err)
}

func (c *memConn) wrap(op string, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	if number, ok := errors.AsType[syscall.Errno](err); ok && !errors.Is(err, net.ErrClosed) {
		err = os.NewSyscallError(op, number) // as from a real socket: clients look for it
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// Close closes both directions. The peer reads the remaining data and then io.EOF, and its writes fail. If this end has
// unread data, the peer gets a connection reset instead of io.EOF.
func (c *memConn) Close() error {
	err := error(&net.OpError{Op: "close", Net: "tcp", Addr: c.remote, Err: net.ErrClosed})
	c.once.Do(func() {
		err = nil
		c.net.mu.Lock()
		delete(c.net.conns, c)
		c.net.mu.Unlock()
		if c.in.closeReader() || c.resetOnClose.Load() {
			c.out.finish(syscall.ECONNRESET)
		} else {
			c.out.finish(io.EOF)
		}
	})
	return err
}

// closeReader closes the direction that this end reads from. Local reads return ErrClosed, and the peer's writes fail
// with a broken pipe. It reports whether unread data remained, in which case TCP would send a reset.
func (p *pipe) closeReader() (unread bool) {
	p.mu.Lock()
	unread = len(p.buf) > 0
	p.mu.Unlock()
	p.fail(errors.Join(net.ErrClosed, syscall.EPIPE))
	return unread
}

// LocalAddr returns this end's address.
func (c *memConn) LocalAddr() net.Addr { return c.local }

// RemoteAddr returns the peer's address.
func (c *memConn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline sets the read and write deadlines, also for calls that are already blocked.
func (c *memConn) SetDeadline(t time.Time) error {
	c.in.set(&c.in.read, t, c.now)
	c.out.set(&c.out.write, t, c.now)
	return nil
}

// SetReadDeadline sets the read deadline.
func (c *memConn) SetReadDeadline(t time.Time) error {
	c.in.set(&c.in.read, t, c.now)
	return nil
}

// SetWriteDeadline sets the write deadline.
func (c *memConn) SetWriteDeadline(t time.Time) error {
	c.out.set(&c.out.write, t, c.now)
	return nil
}
