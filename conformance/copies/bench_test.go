package copies

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// bench is a broker and a worker.
type bench struct {
	test       *testing.T
	worker     *cdc.Worker
	client     *kgo.Client
	admin      *kadm.Client
	connectors map[string]config
	explain    func() string // adds to the report of a timeout; it may be nil
}

// startBench runs the worker from a binary, or from today's for "". Topics get that many partitions.
func startBench(t *testing.T, binary string, partitions int) *bench {
	t.Helper()
	cluster := rig.StartWeir(t, fmt.Sprint("num.partitions=", partitions), "log.cleaner.backoff.ms=1000", "log.retention.check.interval.ms=1000",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	b := &bench{test: t, worker: cdc.WrapWorker(t, rig.StartWorkerWithBinary(t, binary, cluster, "cdc")), connectors: map[string]config{}}
	b.client = rig.NewClient(t, []string{cluster.Addr()})
	b.admin = kadm.NewClient(b.client)
	return b
}

func (b *bench) check(err error) {
	b.test.Helper()
	if err != nil {
		b.test.Fatal(err)
	}
}

// configure creates a connector, or replaces its configuration.
func (b *bench) configure(name string, c config) {
	b.connectors[name] = c
	b.request(http.MethodPut, name+"/config", c)
}

// request repeats a request about a connector until the worker, which may be starting, accepts it.
func (b *bench) request(method, path string, body any) {
	b.test.Helper()
	b.await(func() string {
		status, text := b.worker.Request(method, "/connectors/"+path, body)
		if status == http.StatusBadRequest && strings.HasSuffix(path, "/config") {
			b.test.Fatalf("%s is refused: %s", path, text)
		}
		if status == 0 || status >= http.StatusMultipleChoices {
			return fmt.Sprintf("%s %s: %d %s", method, path, status, text)
		}
		return ""
	})
}

func (b *bench) whileStopped(connector string, do func()) {
	b.request(http.MethodPut, connector+"/stop", nil)
	b.await(func() string {
		if !strings.Contains(b.worker.Status(connector), `"tasks":[]`) {
			return connector + " does not stop"
		}
		return ""
	})
	do()
	b.request(http.MethodPut, connector+"/resume", nil)
}

// task is a task in Connect's REST API.
type task struct {
	State, Trace string
	Failure      struct{ Code, Table, Topic, Position, Cause, Remedy, Repair string }
}

func (b *bench) task(connector string) task {
	var status struct{ Tasks []task }
	if json.Unmarshal([]byte(b.worker.Status(connector)), &status) != nil || len(status.Tasks) == 0 {
		return task{} // the worker is starting
	}
	return status.Tasks[0]
}

// await waits until there is no problem. It asks less often as time goes by, because a comparison is not cheap.
func (b *bench) await(problem func() string) {
	b.test.Helper()
	for start := time.Now(); ; {
		text := problem()
		if text == "" {
			return
		}
		if time.Since(start) > *patience {
			for name := range b.connectors {
				text += "\n" + b.worker.Status(name)
			}
			if explain := b.explain; explain != nil {
				b.explain = nil // it may time out too
				text += "\n" + explain()
			}
			b.test.Fatal(text)
		}
		time.Sleep(min(100*time.Millisecond+time.Since(start)/5, time.Second))
	}
}
