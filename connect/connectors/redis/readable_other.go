//go:build !unix || aix

package redis

import "net"

// isReadable cannot inspect a socket on this system. The retry of a request replaces a connection that the server has closed.
func isReadable(net.Conn) bool { return false }
