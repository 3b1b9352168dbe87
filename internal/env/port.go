package env

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"time"
)

const (
	// These ports lie below those that the kernel gives to clients: a server that comes back finds its own free again.
	firstPort, lastPort = 10_000, 28_999

	portAttempts = 1000
	portClaim    = 24 * time.Hour // longer than any test or bench
)

// FreePort returns a TCP port of this machine for a server that a test or a bench starts. Nobody listens on it, and no other
// caller in any process gets it: a server may take seconds to listen, and may be down for a while.
func FreePort() (port string, err error) {
	for range portAttempts {
		n := firstPort + rand.IntN(lastPort-firstPort+1) //nolint:gosec // no secret
		if err = claimPort(n); err == nil {
			return strconv.Itoa(n), nil
		}
	}
	return "", fmt.Errorf("no free port from %d to %d: %w", firstPort, lastPort, err)
}

// FreeAddr returns an address of this machine with such a port.
func FreeAddr() (string, error) {
	port, err := FreePort()
	return net.JoinHostPort("127.0.0.1", port), err
}

// claimPort takes the UDP port of the same number. That is in no server's way, and the kernel gives it back when the process ends,
// however it ends. Lock files would need a folder that all users may write to.
func claimPort(port int) error {
	loopback := net.IPv4(127, 0, 0, 1)
	mark, err := net.ListenUDP("udp", &net.UDPAddr{IP: loopback, Port: port})
	if err != nil {
		return err
	}
	probe, err := net.ListenTCP("tcp", &net.TCPAddr{IP: loopback, Port: port})
	if err != nil {
		return errors.Join(err, mark.Close())
	}
	time.AfterFunc(portClaim, func() { _ = mark.Close() }) // without the timer, the garbage collector would close it
	return probe.Close()
}
