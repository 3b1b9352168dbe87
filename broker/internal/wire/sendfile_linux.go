package wire

import (
	"errors"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// rawConn returns the raw socket of a connection, or nil if it has none.
func rawConn(conn Conn) syscall.RawConn {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// sender holds the state of one sendfile or sendmsg call. Its two callbacks are created once, so that a send does not allocate.
type sender struct {
	src        int
	pos, n     int64
	p          []byte
	failed     error
	file, more func(fd uintptr) bool
}

func newSender() *sender {
	s := new(sender)
	s.file, s.more = s.stepFile, s.stepMore
	return s
}

// sendFile sends n bytes of f starting at pos. It uses an explicit offset, so one open file can serve many connections
// concurrently. Requesting exactly n bytes keeps TCP from waiting for more.
func (s *sender) sendFile(raw syscall.RawConn, f *os.File, pos, n int64) error {
	s.src, s.pos, s.n, s.failed = int(f.Fd()), pos, n, nil
	if err := raw.Write(s.file); s.failed == nil {
		return err
	}
	return s.failed
}

// stepFile sends until the socket would block, and reports whether it is done.
func (s *sender) stepFile(fd uintptr) bool {
	for s.n > 0 {
		sent, err := unix.Sendfile(int(fd), s.src, &s.pos, int(s.n))
		switch {
		case sent > 0:
			s.n -= int64(sent)
		case errors.Is(err, unix.EAGAIN):
			return false
		case err == nil:
			s.failed = io.ErrUnexpectedEOF // the file is shorter than its range
			return true
		case !errors.Is(err, unix.EINTR):
			s.failed = os.NewSyscallError("sendfile", err)
			return true
		}
	}
	return true
}

// sendMore writes p with MSG_MORE, because more data follows immediately.
func (s *sender) sendMore(raw syscall.RawConn, p []byte) error {
	s.p, s.failed = p, nil
	err := raw.Write(s.more)
	s.p = nil
	if s.failed == nil {
		return err
	}
	return s.failed
}

func (s *sender) stepMore(fd uintptr) bool {
	for len(s.p) > 0 {
		sent, err := unix.SendmsgN(int(fd), s.p, nil, nil, unix.MSG_MORE|unix.MSG_NOSIGNAL)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return false
		case err != nil && !errors.Is(err, unix.EINTR):
			s.failed = os.NewSyscallError("sendmsg", err)
			return true
		case err == nil:
			s.p = s.p[sent:]
		}
	}
	return true
}
