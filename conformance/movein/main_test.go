package movein

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/kafka"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func clusterAt(addrs []string) *rig.Cluster {
	return &rig.Cluster{Properties: map[string]string{"bootstrap.servers": strings.Join(addrs, ",")}}
}

// startKafka starts one broker of Apache Kafka.
func startKafka(t *testing.T) *rig.Cluster {
	t.Helper()
	c := rig.StartKafkaCluster(t, 1, func(c *rig.MultiBroker) {
		c.Nodes[0].Set("default.replication.factor=1", "min.insync.replicas=1", "offsets.topic.replication.factor=1",
			"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")
	})
	return clusterAt(c.Addrs())
}

func createTopics(t *testing.T, c *rig.Cluster, partitions int32, topics ...string) {
	t.Helper()
	adm := kadm.NewClient(c.Client(t))
	defer adm.Close()
	_, err := kafka.Check(adm.CreateTopics(t.Context(), partitions, -1, nil, topics...))
	check(t, err)
}

// endOffsets returns the sum of a topic's end offsets, without those that are not known yet.
func endOffsets(t *testing.T, cl *kgo.Client, topic string) (sum int64) {
	ends, _ := kadm.NewClient(cl).ListEndOffsets(t.Context(), topic) // it fails until the topic exists
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum
}

// process is a program whose output goes to files.
type process struct {
	t              *testing.T
	cmd            *exec.Cmd
	stdout, stderr *os.File
}

// start runs a program until it is stopped, or the test ends.
func start(t *testing.T, program string, args ...string) *process {
	t.Helper()
	dir := t.TempDir()
	create := func(name string) *os.File {
		f, err := os.Create(filepath.Join(dir, name))
		check(t, err)
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	p := &process{t, exec.CommandContext(t.Context(), program, args...), create("stdout"), create("stderr")}
	p.cmd.Stdout, p.cmd.Stderr = p.stdout, p.stderr
	check(t, p.cmd.Start())
	t.Cleanup(func() {
		_ = p.cmd.Wait() // the error only reports the signal, or an earlier Wait
		if text := p.read(p.stderr); t.Failed() {
			t.Logf("%s:\n%s", p.cmd, text[max(0, len(text)-4000):])
		}
	})
	return p
}

func (p *process) read(f *os.File) string {
	text, err := os.ReadFile(f.Name())
	check(p.t, err)
	return string(text)
}

// lines returns the complete lines of standard output.
func (p *process) lines() []string {
	all := strings.Split(p.read(p.stdout), "\n")
	return all[:len(all)-1]
}

// stop sends SIGTERM, and expects a clean exit.
func (p *process) stop() {
	p.t.Helper()
	check(p.t, p.cmd.Process.Signal(syscall.SIGTERM))
	const javaOnSIGTERM = 128 + int(syscall.SIGTERM)
	if err := p.cmd.Wait(); err != nil && p.cmd.ProcessState.ExitCode() != javaOnSIGTERM {
		p.t.Fatalf("stop %s: %v", p.cmd, err)
	}
}
