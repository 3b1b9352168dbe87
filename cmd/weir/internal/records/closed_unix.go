//go:build unix

package records

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// waitOutputClosed blocks until the read end of f is closed, and returns true. It returns false if it cannot detect that.
func waitOutputClosed(f *os.File) bool {
	poll := []unix.PollFd{{Fd: int32(f.Fd())}}
	for {
		_, err := unix.Poll(poll, -1)
		if !errors.Is(err, unix.EINTR) {
			return err == nil && poll[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
	}
}
