package rig

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// MinIOCommand returns the command of an empty MinIO server on a free address. The server uses TLS if the directory certs has a
// certificate. The test is skipped unless MINIO_BIN is set.
func MinIOCommand(tb testing.TB, user, password, certs string) (cmd *exec.Cmd, addr string) {
	tb.Helper()
	program := os.Getenv("MINIO_BIN")
	if program == "" {
		testkit.SkipMissing(tb, "set MINIO_BIN to the minio program, from conda-forge's minio-server")
	}
	if info, err := os.Stat(program); err == nil && info.IsDir() {
		program = filepath.Join(program, "minio")
	}
	addr = FreeAddr(tb)
	cmd = exec.Command(program, "server", "--quiet", "--address", addr, "--certs-dir", certs, testkit.Dir(tb))
	cmd.Env = []string{
		"HOME=" + tb.TempDir(), "MINIO_ROOT_USER=" + user, "MINIO_ROOT_PASSWORD=" + password,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_KMS_SECRET_KEY=test:" + strings.Repeat("A", 43) + "=",
	}
	return cmd, addr
}
