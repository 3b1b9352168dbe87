package env

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// Sockets creates an empty socket set.
func (realNetwork) Sockets() (Sockets, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("sockets: %w", os.NewSyscallError("epoll_create1", err))
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(fmt.Errorf("sockets: %w", os.NewSyscallError("fcntl", err)), unix.Close(fd))
	}
	file := os.NewFile(uintptr(fd), "epoll")
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("sockets: %w", err), file.Close())
	}
	return &epoll{file: file, raw: raw, events: make([]unix.EpollEvent, 128)}, nil
}

// epoll implements Sockets with an epoll instance. Its descriptor is registered with Go's poller, so waiting does not
// occupy a thread.
type epoll struct {
	file   *os.File
	raw    syscall.RawConn
	closed atomic.Bool
	events []unix.EpollEvent // used only by Wait
}

func (e *epoll) Park(conn Socket, id uint64) (int, error) {
	if s, ok := conn.(*socket); ok {
		if fd, err := s.park(id); fd >= 0 {
			return fd, err
		}
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, fmt.Errorf("park socket: %w", err)
	}
	var fd int
	var sysErr error
	if err := raw.Control(func(own uintptr) { fd, sysErr = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) }); err != nil || sysErr != nil {
		return 0, fmt.Errorf("park socket: %w", errors.Join(err, os.NewSyscallError("fcntl", sysErr)))
	}
	if err := e.control(unix.EPOLL_CTL_ADD, fd, oneShot(id)); err != nil {
		return 0, errors.Join(fmt.Errorf("park socket: %w", err), unix.Close(fd))
	}
	_ = conn.Close() // the duplicate descriptor keeps the socket open
	return fd, nil
}

// oneShot subscribes to the next event only, because the socket has a new owner after that.
func oneShot(id uint64) *unix.EpollEvent {
	return &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLONESHOT, Fd: int32(id), Pad: int32(id >> 32)}
}

func (e *epoll) control(op, fd int, event *unix.EpollEvent) error {
	var sysErr error
	err := e.raw.Control(func(set uintptr) { sysErr = unix.EpollCtl(int(set), op, fd, event) })
	return errors.Join(err, os.NewSyscallError("epoll_ctl", sysErr))
}

func (e *epoll) Wait(ids []uint64) ([]uint64, error) {
	var n int
	var sysErr error
	err := e.raw.Read(func(set uintptr) bool {
		n, sysErr = unix.EpollWait(int(set), e.events, 0)
		return n > 0 || sysErr != nil && !errors.Is(sysErr, unix.EINTR)
	})
	if err != nil && e.closed.Load() {
		return ids, net.ErrClosed
	}
	if err != nil || sysErr != nil {
		return ids, fmt.Errorf("wait for sockets: %w", errors.Join(err, os.NewSyscallError("epoll_wait", sysErr)))
	}
	for _, event := range e.events[:n] {
		ids = append(ids, uint64(uint32(event.Fd))|uint64(uint32(event.Pad))<<32)
	}
	return ids, nil
}

func (e *epoll) Wake(fd int) Socket { return &socket{set: e, fd: fd} }

func (e *epoll) Drop(fd int) error { return os.NewSyscallError("close", unix.Close(fd)) }

func (e *epoll) Close() error {
	e.closed.Store(true)
	return e.file.Close()
}
