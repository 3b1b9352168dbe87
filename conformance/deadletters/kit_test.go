package deadletters

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"

	"github.com/weirstream/weir/conformance/rig"
)

// weir is the binary under test; TestMain sets it once.
var weir string

func TestMain(m *testing.M) {
	weir = os.Getenv("CONFORMANCE_BIN")
	if weir != "" {
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "weir-bin")
	if err != nil {
		panic(err)
	}
	weir = filepath.Join(dir, "weir")
	build := exec.Command("go", "build", "-o", weir, "./cmd/weir")
	build.Dir = "../.."
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("build weir: %v\n%s", err, out))
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// program returns a program, or skips the test.
func program(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("%s is not installed: %v", name, err)
	}
	return path
}

// start runs a program until the test ends, and waits until it has said something.
func start(t *testing.T, says, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	said, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ready, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		lines, waits := bufio.NewScanner(said), true
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			fmt.Fprintln(t.Output(), lines.Text())
			if waits && strings.Contains(lines.Text(), says) {
				close(ready)
				waits = false
			}
		}
		_ = cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		select {
		case <-done:
		case <-time.After(20 * time.Second):
			_ = cmd.Process.Kill()
			<-done
		}
	})
	select {
	case <-ready:
	case <-done:
		t.Fatalf("%s ended", name)
	case <-time.After(time.Minute):
		t.Fatalf("%s does not say %q", name, says)
	}
}

// place is a broker with letters.
type place struct {
	t    *testing.T
	addr string
	cl   *kgo.Client
	adm  *kadm.Client
}

func newPlace(t *testing.T, args ...string) *place {
	t.Helper()
	p := &place{t: t, addr: rig.FreeAddr(t)}
	start(t, "weir is ready", weir, append([]string{"server", "--data", t.TempDir(), "--listen", p.addr, "--admin", "", "--set", "group.initial.rebalance.delay.ms=0", "--log-level", "warn"}, args...)...)
	var err error
	if p.cl, err = kgo.NewClient(kgo.SeedBrokers(p.addr), kgo.RecordPartitioner(kafka.Partitioner())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.cl.Close)
	p.adm = kadm.NewClient(p.cl)
	return p
}

func (p *place) topics(partitions int32, names ...string) {
	p.t.Helper()
	answers, err := p.adm.CreateTopics(p.t.Context(), partitions, 1, nil, names...)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// letter makes the letter of a record that billing could not handle.
func letter(value string, e dlqheaders.Error) *kgo.Record {
	l := dlqheaders.DeadLetter{
		Origin: dlqheaders.Origin{Topic: "orders", Partition: 0, Offset: 7, Timestamp: time.Now().UnixMilli()}, Component: "billing", Group: "billing",
		Stage: "handle", Attempts: 4, Error: e,
	}
	return kafka.DeadLetter(&l, "dlq.billing", &kgo.Record{Key: []byte("customer"), Value: []byte(value)}, dlqheaders.Weir)
}

func (p *place) put(records ...*kgo.Record) {
	p.t.Helper()
	if err := p.cl.ProduceSync(p.t.Context(), records...).FirstErr(); err != nil {
		p.t.Fatal(err)
	}
}

// read gives f each committed record of a topic.
func (p *place) read(topic string, f func(*kgo.Record)) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*time.Minute)
	defer cancel()
	ends, err := p.adm.ListEndOffsets(ctx, topic)
	if err != nil {
		p.t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(e kadm.ListedOffset) {
		if e.Offset > 0 {
			left[e.Partition] = e.Offset
		}
	})
	cl, err := kgo.NewClient(kgo.SeedBrokers(p.addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		p.t.Fatal(err)
	}
	defer cl.Close()
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			p.t.Fatalf("read %s: %v", topic, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			if !r.Attrs.IsControl() {
				f(r)
			}
		})
	}
}

// serve runs weir dlq serve, and returns its address.
func (p *place) serve() string {
	p.t.Helper()
	url := "http://" + rig.FreeAddr(p.t)
	start(p.t, "dead letters:", weir, "dlq", "serve", "-b", p.addr, "--listen", strings.TrimPrefix(url, "http://"))
	return url
}

func get(t *testing.T, url string, to any) string {
	t.Helper()
	answer, err := http.Get(url) //nolint:noctx // a server of the test's own
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && to != nil {
		err = json.Unmarshal(text, to)
	}
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v %s", url, answer.Status, err, text)
	}
	return string(text)
}
