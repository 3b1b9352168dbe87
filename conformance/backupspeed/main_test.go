package backupspeed

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

const bucket, user, password, region = "backups", "tester", "tester-secret", "us-east-1"

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// broker is a Weir broker whose files and CPU time can be read.
type broker struct {
	*rig.Process
	addr, dir string
	client    *kgo.Client
}

func startBroker(t *testing.T) broker {
	b := broker{addr: rig.FreeAddr(t), dir: filepath.Join(t.TempDir(), "data")}
	b.Process = rig.Spawn(t, func() bool { return true }, "server", "--data", b.dir, "--listen", b.addr, "--set", "weir.admin.listener=")
	rig.Wait(t, "the broker", func() bool { return b.Printed("is ready") > 0 })
	var err error // the batches are as large as those of Java's producer
	b.client, err = kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(16384),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(50_000))
	check(t, err)
	t.Cleanup(b.client.Close)
	return b
}

func (b broker) createTopic(t *testing.T, partitions int32) {
	_, err := kafka.Check(kadm.NewClient(b.client).CreateTopics(t.Context(), partitions, 1, nil, topic))
	check(t, err)
}

// startMinIO returns a client of a server with an empty bucket, and puts its keys in the environment.
func startMinIO(t *testing.T) (_ *minio.Core, pid int) {
	program := os.Getenv("MINIO_BIN")
	if program == "" {
		testkit.SkipMissing(t, "MINIO_BIN is not set")
	}
	if info, err := os.Stat(program); err == nil && info.IsDir() {
		program = filepath.Join(program, "minio")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", user)
	t.Setenv("AWS_SECRET_ACCESS_KEY", password)
	t.Setenv("AWS_REGION", region)
	addr := rig.FreeAddr(t)
	cmd := exec.Command(program, "server", "--quiet", "--address", addr, t.TempDir())
	cmd.Env = []string{
		"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + user, "MINIO_ROOT_PASSWORD=" + password,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off",
	}
	client, err := minio.NewCore(addr, &minio.Options{Creds: credentials.NewStaticV4(user, password, ""), Region: region, MaxRetries: 1})
	check(t, err)
	sinks.Server(t, cmd, func() bool { return client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) == nil })
	return client, cmd.Process.Pid
}

// load returns the machine's load average over the last minute.
func load(t *testing.T) string {
	text, err := os.ReadFile("/proc/loadavg")
	check(t, err)
	return strings.Fields(string(text))[0]
}
