//go:build !unix

package files

import "io/fs"

// inode returns 0, so a restart recognizes files by their text and their names alone.
func inode(fs.FileInfo) (number uint64, deleted bool) { return 0, false }
