//go:build unix

package env

import (
	"math"

	"golang.org/x/sys/unix"
)

// MaxOpenFiles returns the process's file descriptor limit, or 0 if it is unknown.
func MaxOpenFiles() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 0
	}
	return int(min(limit.Cur, math.MaxInt32))
}
