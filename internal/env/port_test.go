package env

import (
	"context"
	"net"
	"os/exec"
	"runtime"
	"sync"
	"testing"
)

// TestNoPortIsGivenTwice requests enough ports that random choice alone would repeat one, and listens on none of them.
func TestNoPortIsGivenTwice(t *testing.T) {
	given := map[string]bool{}
	for i := range 800 {
		port, err := FreePort()
		if err != nil || given[port] {
			t.Fatalf("port %s after %d others: given before %t, %v", port, i, given[port], err)
		}
		given[port] = true
		if i%50 == 0 {
			runtime.GC() // closes unreferenced sockets
		}
	}
}

func TestFreeAddrCanBeBoundRepeatedly(t *testing.T) {
	addr, err := FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}

func TestFreeAddrCanBeBoundWhileProcessesStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var forks sync.WaitGroup
	defer forks.Wait()
	defer cancel()
	forks.Go(func() {
		for ctx.Err() == nil {
			_ = exec.Command("true").Run()
		}
	})
	for range 1000 {
		addr, err := FreeAddr()
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}

func TestAPortInUseIsNotClaimed(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := claimPort(l.Addr().(*net.TCPAddr).Port); err == nil {
		t.Errorf("%s is claimed, though a server listens there", l.Addr())
	}
}
