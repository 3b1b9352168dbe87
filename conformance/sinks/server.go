package sinks

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// Server starts a program and waits until it is up. It runs until kill is called or the test ends.
func Server(tb testing.TB, cmd *exec.Cmd, up func() bool) (kill func()) {
	tb.Helper()
	log, err := os.Create(filepath.Join(testkit.Dir(tb), "server.log"))
	if err != nil {
		tb.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // the status is in cmd.ProcessState
	}()
	kill = func() {
		_ = cmd.Process.Kill() // it may have exited already
		<-exited
	}
	tb.Cleanup(func() {
		if kill(); tb.Failed() {
			output, _ := os.ReadFile(log.Name())
			tb.Logf("%s log:\n%s", cmd.Args[0], output[max(0, len(output)-2000):])
		}
	})
	rig.Wait(tb, cmd.Args[0], func() bool {
		select {
		case <-exited:
			tb.Fatalf("%s: %v", cmd.Args[0], cmd.ProcessState)
		default:
		}
		return up()
	})
	return kill
}
