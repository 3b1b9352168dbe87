package main

import "runtime"

// spareProcessors is how many fsyncs can block while the broker still runs one goroutine per CPU. A higher value does
// not help disk-bound workloads and costs CPU in others, because idle threads scan every processor for work.
const spareProcessors = 1

// addProcessors raises GOMAXPROCS for a broker, unless the user has set it, and returns a function that restores it.
// A goroutine in a system call keeps its processor until the runtime's sysmon retakes it, which takes milliseconds if
// sysmon was asleep. Two fsyncs would idle two CPUs for that long: no requests would be read, so none could join the
// next group of fsyncs.
func addProcessors(envValue string) (undo func()) {
	before := runtime.GOMAXPROCS(0)
	if envValue == "" {
		runtime.GOMAXPROCS(before + spareProcessors)
	}
	return func() { runtime.GOMAXPROCS(before) }
}
