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
	// This range is below the kernel's ephemeral ports, so a restarted server finds its port still free.
	firstPort, lastPort = 10_000, 28_999

	portAttempts      = 1000
	portClaimDuration = 24 * time.Hour // longer than any test or bench
)

// FreePort returns an unused local TCP port for a test or benchmark server. The port is reserved against other callers
// in all processes, because a server may take seconds to start listening and may be down for a while.
func FreePort() (port string, err error) {
	for range portAttempts {
		n := firstPort + rand.IntN(lastPort-firstPort+1) //nolint:gosec // not security-sensitive
		if err = claimPort(n); err == nil {
			return strconv.Itoa(n), nil
		}
	}
	return "", fmt.Errorf("no free port from %d to %d: %w", firstPort, lastPort, err)
}

// FreeAddr returns a loopback address with a port from FreePort.
func FreeAddr() (string, error) {
	port, err := FreePort()
	return net.JoinHostPort("127.0.0.1", port), err
}

// claimPort reserves a TCP port by binding the UDP port with the same number. That does not conflict with any server,
// and the kernel releases it however the process exits. Lock files would need a world-writable directory.
func claimPort(port int) error {
	loopback := net.IPv4(127, 0, 0, 1)
	claim, err := net.ListenUDP("udp", &net.UDPAddr{IP: loopback, Port: port})
	if err != nil {
		return err
	}
	probe, err := net.ListenTCP("tcp", &net.TCPAddr{IP: loopback, Port: port})
	if err != nil {
		return errors.Join(err, claim.Close())
	}
	time.AfterFunc(portClaimDuration, func() { _ = claim.Close() }) // without the timer, the garbage collector would close it
	return probe.Close()
}
