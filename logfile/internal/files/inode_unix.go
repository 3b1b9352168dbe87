//go:build unix

package files

import (
	"io/fs"
	"syscall"
)

// inode returns the number of a file, and whether its last name has been removed. The device is left out, since a reboot can change it.
func inode(info fs.FileInfo) (number uint64, deleted bool) {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Ino, s.Nlink == 0
	}
	return 0, false
}
