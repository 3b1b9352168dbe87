//go:build !unix

package env

// MaxOpenFiles returns 0, because the file descriptor limit is unknown on this platform.
func MaxOpenFiles() int { return 0 }
