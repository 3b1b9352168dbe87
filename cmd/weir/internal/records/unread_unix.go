//go:build unix

package records

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// awaitUnread blocks until nobody can read any more what is written to f, and tells. False means that this
// cannot be known.
func awaitUnread(f *os.File) bool {
	poll := []unix.PollFd{{Fd: int32(f.Fd())}}
	for {
		_, err := unix.Poll(poll, -1)
		if !errors.Is(err, unix.EINTR) {
			return err == nil && poll[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
	}
}
