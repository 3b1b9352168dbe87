package deadletters

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// failingBackup runs a backup that has missed a record, and then cannot write its points. It returns the address of its metrics.
func (fx *fixture) failingBackup() string {
	fx.t.Helper()
	dir, addr := fx.t.TempDir(), rig.FreeAddr(fx.t)
	run := []string{"backup", "run", dir, "--topics", "audit", "-b", fx.addr}
	fx.createTopics(1, "audit")
	fx.produce(&kgo.Record{Topic: "audit", Value: []byte("copied")})
	if out, err := exec.Command(rig.Binary(), append(run, "--once")...).CombinedOutput(); err != nil {
		fx.t.Fatalf("%v: %s", err, out)
	}
	fx.produce(&kgo.Record{Topic: "audit", Value: []byte("missed")})
	end := kadm.Offsets{}
	end.Add(kadm.Offset{Topic: "audit", At: 2})
	if _, err := fx.adm.DeleteRecords(fx.t.Context(), end); err != nil {
		fx.t.Fatal(err)
	}
	start(fx.t, "backing up to", rig.Binary(), append(run, "--interval", "100ms", "--listen", addr)...)
	rig.Wait(fx.t, "the missing offset", func() bool {
		_, sample, _ := strings.Cut(get(fx.t, "http://"+addr+"/metrics", nil), "\nweir_backup_missing_offsets{")
		sample, _, _ = strings.Cut(sample, "\n")
		return strings.HasSuffix(sample, " 1")
	})
	points := filepath.Join(dir, "points")
	rig.Wait(fx.t, "a file in place of the directory", func() bool { // the backup may create it again in between
		return os.RemoveAll(points) == nil && os.WriteFile(points, nil, 0o600) == nil
	})
	return addr
}
