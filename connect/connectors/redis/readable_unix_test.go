//go:build unix && !aix

package redis

import (
	"runtime"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/env"
)

func TestClosedIdleConnectionDoesNotUseTheRetry(t *testing.T) {
	m := startMock(t, env.RealNetwork())
	cl := m.open(t.Context(), "")
	socket := cl.idle[0].socket
	socket.SetReadDeadline(time.Unix(1, 0)) // as after a pause that is longer than the timeout
	if isReadable(socket) {
		t.Fatal("a working connection is readable")
	}
	m.mu.Lock()
	m.conns[0].Close()
	m.mu.Unlock()
	for start := time.Now(); !isReadable(socket); runtime.Gosched() {
		if time.Since(start) > time.Minute {
			t.Fatal("a closed connection is not readable")
		}
	}
	m.respond("A", hangUp)
	_, err := cl.do(t.Context(), "A")
	expectError(t, err, "")
	m.expect("dial; HELLO 2; A; dial; HELLO 2; A")
	if !isReadable(socket) {
		t.Error("a discarded connection counts as working")
	}
}
