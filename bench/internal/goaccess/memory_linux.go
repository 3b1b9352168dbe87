package main

import (
	"os"
	"syscall"
)

// peakMemory returns the most resident bytes that a process has had. Linux starts that figure at the parent's, so this program keeps
// neither the log nor its counts in memory.
func peakMemory(p *os.ProcessState) int64 {
	if usage, ok := p.SysUsage().(*syscall.Rusage); ok {
		return int64(usage.Maxrss) << 10 //nolint:unconvert // it has 32 bits on some architectures
	}
	return 0
}
