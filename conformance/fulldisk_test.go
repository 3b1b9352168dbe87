package conformance

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// TestADiskThatFillsAndEmpties runs the test of the same name in package streams on a small real file system
// instead of an in-memory disk.
func TestADiskThatFillsAndEmpties(t *testing.T) {
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=64m"); err != nil {
		testkit.SkipMissing(t, "cannot mount a file system, which requires root: %v", err)
	}
	defer func() {
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	}()
	cmd := exec.Command("go", "test", "-count=1", "-v", "-run", "^TestADiskThatFillsAndEmpties$", "./streams")
	cmd.Dir, cmd.Env = "..", append(os.Environ(), "WEIR_TEST_DISK="+disk)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
