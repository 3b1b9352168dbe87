package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

// location is the arguments that name a backup.
type location []string

func newDirectory(t *testing.T, _ int) location { return location{testkit.Dir(t)} }

// startBucket starts MinIO, and returns a function that gives each seed a prefix in it.
func startBucket(t *testing.T) func(t *testing.T, seed int) location {
	const user, password, region = "tester", "tester-secret", "us-east-1"
	cmd, addr := rig.MinIOCommand(t, user, password, t.TempDir())
	t.Setenv("AWS_ACCESS_KEY_ID", user)
	t.Setenv("AWS_SECRET_ACCESS_KEY", password)
	client, err := minio.New(addr, &minio.Options{Creds: credentials.NewStaticV4(user, password, ""), Region: region, MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	sinks.Server(t, cmd, func() bool { return client.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{}) == nil })
	return func(_ *testing.T, seed int) location {
		return location{fmt.Sprint("s3://backups/seed", seed), "--s3-endpoint", "http://" + addr, "--s3-region", region}
	}
}

// point is a restore point, as the commands print it.
type point struct {
	Number, Generation int
	Time               time.Time
	Consistent         bool
}

func (l location) args(verb string, args ...string) []string {
	return slices.Concat([]string{"backup", verb}, l, args)
}

// run runs a command of weir backup, and decodes its output into result. Canceling ctx sends SIGKILL.
func (l location) run(ctx context.Context, result any, verb string, args ...string) error {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, rig.Binary(), append(l.args(verb, args...), "-o", "json")...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%v: %w\n%s%s", cmd.Args[1:], err, &stdout, &stderr)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(stdout.Bytes(), result)
}

func (l location) points(t *testing.T) []point {
	t.Helper()
	var list struct {
		Points []point
	}
	if err := l.run(t.Context(), &list, "list"); err != nil || len(list.Points) == 0 {
		t.Fatalf("the backup lists %d points: %v", len(list.Points), err)
	}
	return list.Points
}

// runner is weir backup run.
type runner struct {
	*rig.Process
	t *testing.T
}

// startRunner starts a backup. With -artifacts, its log is kept.
func (l location) startRunner(t *testing.T, args ...string) runner {
	p := rig.Spawn(t, func() bool { return true }, l.args("run", append(args, "--listen", "")...)...)
	kept := filepath.Join(t.ArtifactDir(), "backup.log")
	t.Cleanup(func() {
		output, _ := os.ReadFile(p.Log)
		if err := os.WriteFile(kept, output, 0o600); err != nil || bytes.Contains(output, []byte("\ngoroutine ")) {
			t.Errorf("the backup has crashed, or its log cannot be saved (%v)", err)
		}
	})
	return runner{p, t}
}

var (
	pointLine = regexp.MustCompile(`(?m)^point (\d+) at `)
	errorLine = regexp.MustCompile(`(?m)^weir: `)
)

// announced returns the numbers of the points that the runner has printed, over all its starts.
func (r runner) announced() (numbers []int) {
	output, _ := os.ReadFile(r.Log)
	for _, match := range pointLine.FindAllSubmatch(output, -1) {
		number, _ := strconv.Atoi(string(match[1]))
		numbers = append(numbers, number)
	}
	return numbers
}

// awaitPoints waits for n more points.
func (r runner) awaitPoints(n int) {
	r.t.Helper()
	want := len(r.announced()) + n
	rig.Wait(r.t, "restore points", func() bool {
		if output, _ := os.ReadFile(r.Log); errorLine.Match(output) {
			r.t.Fatal("the backup has exited with an error")
		}
		return len(r.announced()) >= want
	})
}
