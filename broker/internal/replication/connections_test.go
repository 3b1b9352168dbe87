package replication

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// otherLeader serves an empty script at an address, and counts the connections that it accepts.
func otherLeader(t *testing.T, n env.Network, addr string, moves ...move) *atomic.Int32 {
	t.Helper()
	at, err := n.Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = at.Close() })
	l := &leader{t: t, began: time.Now(), moves: moves}
	accepted := new(atomic.Int32)
	go func() {
		for c := net.Conn(nil); ; {
			if c, err = at.Accept(); err != nil {
				return
			}
			accepted.Add(1)
			go l.serve(c)
		}
	}()
	return accepted
}

// TestProbesShareAConnection: every Metadata request probes the leaders.
func TestProbesShareAConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var accepted *atomic.Int32
		follow(t, 1, 10*time.Second, func(f *lagging) {
			accepted = otherLeader(t, f.net, "b:2")
			f.o.Address = func(int32) string { return "b:2" }
			for i := range 20 {
				time.AfterFunc(time.Duration(1+i)*130*time.Millisecond, func() { f.Vanished(t.Context()) })
			}
		})
		if n := accepted.Load(); n != 2 {
			t.Errorf("%d connections, want one for records and one for probes", n)
		}
	})
}
