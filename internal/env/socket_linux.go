package env

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// socket is a woken connection. It registers with Go's poller as an os.File only when an operation would block, so an
// occasional request and its response cost little more than two system calls.
type socket struct {
	set *epoll

	mu            sync.Mutex // held during nonblocking system calls
	fd            int        // -1 once closed or owned by file
	file          *os.File
	readDeadline  time.Time // deadlines for file
	writeDeadline time.Time
}

func (s *socket) Read(p []byte) (n int, err error) {
	file, err := s.try(func(fd int) (bool, error) {
		n, err = unix.Read(fd, p)
		return true, err
	})
	switch {
	case file != nil:
		return file.Read(p)
	case err != nil:
		return 0, os.NewSyscallError("read", err)
	case n == 0 && len(p) > 0:
		return 0, io.EOF
	}
	return n, nil
}

func (s *socket) Write(p []byte) (n int, err error) {
	file, err := s.try(func(fd int) (bool, error) {
		m, err := unix.Write(fd, p[n:])
		n += max(m, 0)
		return n == len(p), err
	})
	if file != nil {
		m, err := file.Write(p[n:])
		return n + m, err
	}
	return n, os.NewSyscallError("write", err)
}

// try calls f until it is done or fails. If the socket has been converted to a file, possibly just now because f would
// block, try returns that file instead.
func (s *socket) try(f func(fd int) (done bool, err error)) (*os.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.file == nil && s.fd >= 0 {
		done, err := f(s.fd)
		switch {
		case errors.Is(err, unix.EAGAIN):
			s.convertToFile()
		case errors.Is(err, unix.EINTR):
		case done || err != nil:
			return nil, err
		}
	}
	if s.file == nil {
		return nil, os.ErrClosed
	}
	return s.file, nil
}

// convertToFile hands the descriptor to an os.File. The caller holds the mutex, and the socket is open.
func (s *socket) convertToFile() {
	_ = s.set.control(unix.EPOLL_CTL_DEL, s.fd, nil) // fails only if the set is closed
	s.file, s.fd = os.NewFile(uintptr(s.fd), "socket"), -1
	_ = s.file.SetReadDeadline(s.readDeadline) // a failure surfaces in the next read
	_ = s.file.SetWriteDeadline(s.writeDeadline)
}

// park returns the descriptor to the set, if the socket still owns it.
func (s *socket) park(id uint64) (fd int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fd < 0 {
		return s.fd, nil
	}
	if err := s.set.control(unix.EPOLL_CTL_MOD, s.fd, oneShot(id)); err != nil {
		return 0, fmt.Errorf("park socket: %w", err)
	}
	fd, s.fd = s.fd, -1
	return fd, nil
}

func (s *socket) SyscallConn() (syscall.RawConn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fd >= 0 {
		s.convertToFile()
	}
	if s.file == nil {
		return nil, os.ErrClosed
	}
	return s.file.SyscallConn()
}

func (s *socket) SetReadDeadline(at time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readDeadline = at; s.file != nil {
		return s.file.SetReadDeadline(at)
	}
	return nil
}

func (s *socket) SetWriteDeadline(at time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeDeadline = at; s.file != nil {
		return s.file.SetWriteDeadline(at)
	}
	return nil
}

func (s *socket) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	fd := s.fd
	s.fd = -1
	switch {
	case s.file != nil:
		return s.file.Close()
	case fd < 0:
		return os.ErrClosed
	}
	return os.NewSyscallError("close", unix.Close(fd))
}
