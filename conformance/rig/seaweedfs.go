package rig

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// SeaweedFSCommand returns the command of an empty SeaweedFS server, and the address of its S3 API. All its listeners are on free
// loopback ports, and it sends no telemetry. The test is skipped unless SEAWEEDFS_BIN is set.
func SeaweedFSCommand(tb testing.TB, user, password string) (cmd *exec.Cmd, addr string) {
	tb.Helper()
	program := os.Getenv("SEAWEEDFS_BIN")
	if program == "" {
		testkit.SkipMissing(tb, "set SEAWEEDFS_BIN to the weed program, from conda-forge's seaweedfs")
	}
	dir := testkit.Dir(tb)
	identities := fmt.Appendf(nil, `{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, user, password)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), identities, 0o600); err != nil {
		tb.Fatal(err)
	}
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=256", "-volume.max=100", "-master.electionTimeout=1s", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock",
	}
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		addr = FreeAddr(tb) // the last one is returned
		port, grpcPort := portOf(addr), portOf(FreeAddr(tb))
		args = append(args, "-"+service+".port="+port, "-"+service+".port.grpc="+grpcPort)
		// No flag moves this socket, and a killed server leaves it behind.
		tb.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + service + "-grpc-" + grpcPort + ".sock") })
	}
	cmd = exec.Command(program, args...)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}
	return cmd, addr
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }
