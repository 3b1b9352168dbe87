package env

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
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
	claim, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	if err != nil {
		return err
	}
	if err := probeTCP(port); err != nil {
		return errors.Join(err, claim.Close())
	}
	time.AfterFunc(portClaimDuration, func() { _ = claim.Close() }) // without the timer, the garbage collector would close it
	return nil
}

// probeTCP returns an error if a server could not bind the port. It does not listen: a child process that is forked
// meanwhile holds a copy of the socket until it executes its program, and a listening copy would keep the port in use.
func probeTCP(port int) error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(fd)
	err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
	}
	return errors.Join(err, syscall.Close(fd))
}
