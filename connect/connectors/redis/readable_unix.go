//go:build unix && !aix

package redis

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// isReadable reports whether a read would return at once. On an idle connection, that means that the server has closed it or
// sent something unrequested. It reports false with TLS, whose own messages may arrive at any time.
func isReadable(socket net.Conn) bool {
	direct, ok := socket.(syscall.Conn)
	if !ok {
		return false
	}
	_ = socket.SetReadDeadline(time.Time{}) // that of the last request may have passed; if this fails, so does the read
	var peekErr error
	if raw, err := direct.SyscallConn(); err == nil {
		_ = raw.Read(func(fd uintptr) bool { // after an error, peekErr stays nil
			_, _, peekErr = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
			return true
		})
	}
	return !errors.Is(peekErr, syscall.EAGAIN)
}
