// Package rig runs a Connect worker and a PostgreSQL server for a benchmark, and measures a connector.
package rig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/tools/bench/process"
)

// Config configures one Connect benchmark: the worker to run and the broker to use.
type Config struct {
	Program string // path of the weir binary
	Libs    string // directory of Apache Kafka's jars; if set, Kafka Connect runs instead
	Broker  string
	ID      string // prefix of the run's topic names
	Dir     string // working directory; created, and removed at the end
}

// Figures holds the measurements of a run, excluding the warm-up.
type Figures struct {
	Records  int64
	From, To process.Moment
	Resident int64 // the worker's resident memory at the end, in bytes
}

// Worker is a running Connect worker process.
type Worker struct {
	Config
	*process.Process
	Kafka *kadm.Client
	url   string
}

// WithWorker starts a worker, calls f and stops the worker. If plugins is not empty, Kafka Connect loads the jars in that
// directory as a plugin.
func WithWorker(ctx context.Context, c Config, plugins string, f func(*Worker) (*Figures, error)) (figures *Figures, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Broker), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return nil, err
	}
	w := &Worker{Config: c, Kafka: kadm.NewClient(client)}
	defer client.Close()
	if err := os.Mkdir(c.Dir, 0o750); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.deleteTopics(ctx), os.RemoveAll(c.Dir)) }()
	if err := w.start(ctx, plugins); err != nil {
		return nil, err
	}
	defer w.Stop()
	return f(w)
}

const properties = `bootstrap.servers=BROKER
listeners=URL
group.id=ID
config.storage.topic=ID-configs
offset.storage.topic=ID-offsets
status.storage.topic=ID-status
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
`

func (w *Worker) start(ctx context.Context, plugins string) error {
	addr, err := process.FreeAddr()
	if err != nil {
		return err
	}
	w.url = "http://" + addr
	file := filepath.Join(w.Dir, "worker.properties")
	text := strings.NewReplacer("BROKER", w.Broker, "URL", w.url, "ID", w.ID).Replace(properties)
	if plugins != "" {
		path, err := w.linkPlugin(plugins)
		if err != nil {
			return err
		}
		text += "plugin.discovery=service_load\nplugin.path=" + path + "\n"
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	command := []string{w.Program, "connect", "worker", "--log-level", "warn", file}
	if w.Libs != "" { // as connect-distributed.sh does
		command = []string{
			"java", "-Xms256M", "-Xmx2G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
			"-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent",
			"-Dlog4j2.level=WARN", "-cp", filepath.Join(w.Libs, "*"), "org.apache.kafka.connect.cli.ConnectDistributed", file,
		}
	}
	cmd := exec.Command(command[0], command[1:]...) //nolint:gosec,noctx // Stop terminates it and waits
	w.Process, err = process.Start(filepath.Join(w.Dir, "worker.log"), cmd)
	if err != nil {
		return err
	}
	return w.Await(ctx, func(ctx context.Context) error {
		_, err := w.request(ctx, http.MethodGet, "/connectors", nil)
		return err
	})
}

// AwaitGroup waits until the worker has joined its group. It serves requests before that, but starts no task.
func (w *Worker) AwaitGroup(ctx context.Context) error {
	return w.Await(ctx, func(ctx context.Context) error {
		groups, err := w.Kafka.DescribeGroups(ctx, w.ID)
		if state := groups[w.ID].State; err == nil && state != "Stable" {
			return fmt.Errorf("the worker's group is in the state %q", state)
		}
		return err
	})
}

// linkPlugin returns a plugin.path with the jars as its only plugin. Kafka Connect would isolate the jars from each
// other if the path were their own directory.
func (w *Worker) linkPlugin(jars string) (string, error) {
	jars, err := filepath.Abs(jars)
	if err != nil {
		return "", err
	}
	path := filepath.Join(w.Dir, "plugins")
	if err := os.Mkdir(path, 0o750); err != nil {
		return "", err
	}
	return path, os.Symlink(jars, filepath.Join(path, "plugin"))
}

// PeakMemory returns the highest resident memory of the worker so far, in bytes.
func (w *Worker) PeakMemory() (int64, error) { return PeakMemory(w.PID()) }

// PeakMemory returns the highest resident memory of a process so far, in bytes.
func PeakMemory(pid int) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kb int64
	if _, err := fmt.Sscan(peak, &kb); err != nil {
		return 0, fmt.Errorf("read the VmHWM of process %d: %w", pid, err)
	}
	return kb << 10, nil
}

// deleteTopics deletes the run's topics.
func (w *Worker) deleteTopics(ctx context.Context) error {
	topics, err := w.Kafka.ListTopics(ctx)
	if err != nil {
		return err
	}
	_, err = w.Kafka.DeleteTopics(ctx, slices.DeleteFunc(topics.Names(), func(name string) bool { return !strings.HasPrefix(name, w.ID) })...)
	return err
}

// request sends a REST request to the worker and returns the response body.
func (w *Worker) request(ctx context.Context, method, path string, body any) (string, error) {
	client := rest.Client{URL: w.url, Name: "worker", Advice: "see its log"}
	response, err := client.Stream(ctx, method, path, body)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", method, path, err)
	}
	defer func() { _ = response.Close() }()
	text, err := io.ReadAll(response)
	return string(text), err
}

// Configure creates a connector, or replaces its configuration.
func (w *Worker) Configure(ctx context.Context, connector string, config map[string]string) error {
	_, err := w.request(ctx, http.MethodPut, "/connectors/"+connector+"/config", config)
	return err
}

// Runs reports whether this worker runs the first task of a connector.
func (w *Worker) Runs(ctx context.Context, connector string) (bool, error) {
	status, err := w.request(ctx, http.MethodGet, "/connectors/"+connector+"/tasks/0/status", nil)
	return strings.Contains(status, strconv.Quote(strings.TrimPrefix(w.url, "http://"))), err
}

// Count is the total number of records in a run, and how many of them are warm-up.
type Count struct{ Warm, All int64 }

const (
	runTimeout   = 10 * time.Minute
	pollInterval = 20 * time.Millisecond // polls use the cores that the worker needs
)

// RunConnector runs a connector until it has copied all records. done returns the number copied so far.
func (w *Worker) RunConnector(
	ctx context.Context, config map[string]string, n Count, done func(context.Context) (int64, error),
) (*Figures, error) {
	config["tasks.max"] = "1"
	if err := w.Configure(ctx, w.ID, config); err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	f := new(Figures)
	for startCount := int64(0); ; {
		at, err := done(limited)
		switch {
		case err != nil:
			status, _ := w.request(ctx, http.MethodGet, "/connectors/"+w.ID+"/status", nil)
			return nil, fmt.Errorf("copied only %d of %d records: %w; %s; %s", at, n.All, err, status, w.Said())
		case startCount == 0 && at >= n.All:
			return nil, errors.New("the connector finished during the warm-up: use more records")
		case startCount == 0 && at >= n.Warm:
			if f.From, err = process.Mark(w.PID()); err != nil {
				return nil, err
			}
			startCount = at
		case at >= n.All:
			if f.To, err = process.Mark(w.PID()); err != nil {
				return nil, err
			}
			f.Records = n.All - startCount
			f.Resident, err = process.Resident(w.PID())
			return f, err
		}
		select {
		case <-w.Done():
			return nil, fmt.Errorf("the worker exited: %s", w.Said())
		case <-limited.Done(): // the next call to done returns the error
		case <-time.After(pollInterval):
		}
	}
}

// Fill creates a topic and writes n records to it.
func (w *Worker) Fill(ctx context.Context, topic string, partitions int32, n int64, value func(i int64) []byte) error {
	if _, err := w.Kafka.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(w.Broker), kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return err
	}
	defer client.Close()
	var failed error
	for i := range n {
		client.Produce(ctx, &kgo.Record{Value: value(i)}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed = err // callbacks run sequentially, before Flush returns
			}
		})
	}
	return errors.Join(client.Flush(ctx), failed)
}
