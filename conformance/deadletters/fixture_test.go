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
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// lookPath returns the path of a program, or skips the test if it is not installed.
func lookPath(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		testkit.SkipMissing(t, "%s is not installed: %v", name, err)
	}
	return path
}

// start runs a program until the test ends, and waits until it prints readyText to stderr.
func start(t *testing.T, readyText, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ready, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		lines, waiting := bufio.NewScanner(stderr), true
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			fmt.Fprintln(t.Output(), lines.Text())
			if waiting && strings.Contains(lines.Text(), readyText) {
				close(ready)
				waiting = false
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
		t.Fatalf("%s exited", name)
	case <-time.After(time.Minute):
		t.Fatalf("%s did not print %q", name, readyText)
	}
}

// fixture is a broker with clients for writing and reading dead letters.
type fixture struct {
	t    *testing.T
	addr string
	cl   *kgo.Client
	adm  *kadm.Client
}

func newFixture(t *testing.T, args ...string) *fixture {
	t.Helper()
	fx := &fixture{t: t, addr: rig.FreeAddr(t)}
	start(t, "weir is ready", rig.Binary(), append([]string{"server", "--data", testkit.Dir(t), "--listen", fx.addr, "--admin", "", "--set", "group.initial.rebalance.delay.ms=0", "--log-level", "warn"}, args...)...)
	var err error
	if fx.cl, err = kgo.NewClient(kgo.SeedBrokers(fx.addr), kgo.RecordPartitioner(kafka.Partitioner())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fx.cl.Close)
	fx.adm = kadm.NewClient(fx.cl)
	return fx
}

func (fx *fixture) createTopics(partitions int32, names ...string) {
	fx.t.Helper()
	resps, err := fx.adm.CreateTopics(fx.t.Context(), partitions, 1, nil, names...)
	if err == nil {
		err = resps.Error()
	}
	if err != nil {
		fx.t.Fatal(err)
	}
}

// newDeadLetter returns the dead letter for a record that the group billing could not handle.
func newDeadLetter(value string, e dlqheaders.Error) *kgo.Record {
	l := dlqheaders.DeadLetter{
		Origin: dlqheaders.Origin{Topic: "orders", Partition: 0, Offset: 7, Timestamp: time.Now().UnixMilli()}, Component: "billing", Group: "billing",
		Stage: "handle", Attempts: 4, Error: e,
	}
	return kafka.DeadLetter(&l, "dlq.billing", &kgo.Record{Key: []byte("customer"), Value: []byte(value)}, dlqheaders.Weir)
}

func (fx *fixture) produce(records ...*kgo.Record) {
	fx.t.Helper()
	if err := fx.cl.ProduceSync(fx.t.Context(), records...).FirstErr(); err != nil {
		fx.t.Fatal(err)
	}
}

// read calls f for each committed record of a topic.
func (fx *fixture) read(topic string, f func(*kgo.Record)) {
	fx.t.Helper()
	ctx, cancel := context.WithTimeout(fx.t.Context(), 2*time.Minute)
	defer cancel()
	ends, err := fx.adm.ListEndOffsets(ctx, topic)
	if err != nil {
		fx.t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(e kadm.ListedOffset) {
		if e.Offset > 0 {
			left[e.Partition] = e.Offset
		}
	})
	cl, err := kgo.NewClient(kgo.SeedBrokers(fx.addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		fx.t.Fatal(err)
	}
	defer cl.Close()
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			fx.t.Fatalf("read %s: %v", topic, err)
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
func (fx *fixture) serve() string {
	fx.t.Helper()
	url := "http://" + rig.FreeAddr(fx.t)
	start(fx.t, "dead letters:", rig.Binary(), "dlq", "serve", "-b", fx.addr, "--listen", strings.TrimPrefix(url, "http://"))
	return url
}

func get(t *testing.T, url string, to any) string {
	t.Helper()
	resp, err := http.Get(url) //nolint:noctx // the test started this server
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && to != nil {
		err = json.Unmarshal(text, to)
	}
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v %s", url, resp.Status, err, text)
	}
	return string(text)
}
