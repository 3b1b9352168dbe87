// Package process runs the programs that a benchmark compares, and tells what they use of the machine.
package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// Process is a program that runs.
type Process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{}
}

// Start runs a command that writes what it says to the file log.
func Start(log string, cmd *exec.Cmd) (*Process, error) {
	file, err := os.Create(log) //nolint:gosec // the caller's own directory
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	cmd.Stdout, cmd.Stderr = file, file
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, log: log, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// PID is its number.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed when it has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Said is what it has written.
func (p *Process) Said() string {
	text, _ := os.ReadFile(p.log)
	return string(text)
}

// Await waits until answers returns nil, for two minutes at most. A process that does not answer is
// killed.
func (p *Process) Await(ctx context.Context, answers func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		err := answers(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-p.done:
			err = errors.New("it ended")
		case <-ctx.Done():
			p.Kill()
		case <-time.After(2 * time.Millisecond):
			continue
		}
		return fmt.Errorf("%s does not answer: %w: %s", p.cmd.Path, err, p.Said())
	}
}

// Terminate asks it to end.
func (p *Process) Terminate() error { return p.cmd.Process.Signal(syscall.SIGTERM) }

// Stop ends it, softly at first, and waits for its end.
func (p *Process) Stop() {
	_ = p.Terminate()
	select {
	case <-p.done:
	case <-time.After(10 * time.Second):
		p.Kill()
	}
}

// Kill ends it at once and waits for its end.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

// FreeAddr returns an address of this machine on which nobody listens.
func FreeAddr() (string, error) { return env.FreeAddr() }
