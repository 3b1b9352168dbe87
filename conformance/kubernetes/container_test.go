package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// container runs commands in the files of an image, as its user. Only its mounts are writable.
type container struct {
	image    *image
	hostname string
	env      []string
	mounts   []string // arguments of bwrap
}

func (c container) command(ctx context.Context, args ...string) *exec.Cmd {
	uid := strconv.Itoa(c.image.uid)
	cmd := exec.CommandContext(ctx, "bwrap", slices.Concat([]string{
		"--unshare-user", "--uid", uid, "--gid", uid, "--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", c.hostname,
		"--die-with-parent", "--bind", c.image.root, "/", "--proc", "/proc", "--dev", "/dev",
	}, c.mounts, []string{"--remount-ro", "/", "--chdir", "/", "--"}, args)...)
	cmd.Env = slices.Concat(c.image.env, c.env)
	return cmd
}

// exec runs a command with the container's files and environment, as "kubectl exec" does.
func (c container) exec(ctx context.Context, input string, args ...string) (string, error) {
	cmd := c.command(ctx, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v: %w\n%s", args, err, out)
	}
	return string(out), err
}

// run runs the container's main process. Once ctx is done the process gets SIGTERM, and after the grace period it is killed.
func (c container) run(ctx context.Context, grace time.Duration, log io.Writer, args ...string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	c.mounts = append(slices.Clip(c.mounts), "--info-fd", "3")
	cmd := c.command(ctx, args...)
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles, cmd.WaitDelay = log, log, []*os.File{w}, grace
	cmd.Cancel = func() error { // bwrap does not pass signals on
		var info struct {
			PID int `json:"child-pid"`
		}
		if err := json.NewDecoder(r).Decode(&info); err != nil || info.PID <= 0 {
			return cmd.Process.Kill()
		}
		return syscall.Kill(info.PID, syscall.SIGTERM)
	}
	err = cmd.Start()
	w.Close()
	if err != nil {
		return err
	}
	if err := cmd.Wait(); !cmd.ProcessState.Success() {
		return err
	}
	return nil
}
