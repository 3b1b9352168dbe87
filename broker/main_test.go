package broker_test

import (
	"runtime"
	"testing"
)

// TestMain does not call testkit.Overlap: most parallel tests run in simulated time and never wait, so more of them at once
// would only starve the few that run in real time.
func TestMain(m *testing.M) {
	// A cluster's heap is a few megabytes, so the collector would run all the time and take a fifth of the CPU. The ballast is
	// never touched and needs no memory. A higher GOGC would also multiply the heap of the tests with large requests.
	ballast := make([]byte, 64<<20)
	m.Run()
	runtime.KeepAlive(ballast)
}
