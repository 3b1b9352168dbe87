// Package carry gives connect workers records to carry, Weir's and Kafka Connect, and measures what
// that takes.
package carry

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
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/bench/process"
	"github.com/weirstream/weir/internal/rest"
)

// Run says which worker carries, and for which broker.
type Run struct {
	Program string // Weir's
	Libs    string // a directory of Apache Kafka's jars: then Kafka Connect carries
	Broker  string
	ID      string // what the names of its topics begin with
	Dir     string // for its files; it is made, and removed at the end
}

// Figures is what a run took after its warm-up.
type Figures struct {
	Records  int64
	From, To process.Moment
	Resident int64 // bytes of the worker at the end
}

// worker is a process of a run.
type worker struct {
	Run
	*process.Process
	url   string
	kafka *kadm.Client
}

// with runs a worker while f uses it.
func (r Run) with(ctx context.Context, f func(*worker) (*Figures, error)) (figures *Figures, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.Broker), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return nil, err
	}
	w := &worker{Run: r, kafka: kadm.NewClient(client)}
	defer client.Close()
	if err := os.Mkdir(r.Dir, 0o750); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.forget(ctx), os.RemoveAll(r.Dir)) }()
	if err := w.start(ctx); err != nil {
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

func (w *worker) start(ctx context.Context) error {
	addr, err := process.FreeAddr()
	if err != nil {
		return err
	}
	w.url = "http://" + addr
	file := filepath.Join(w.Dir, "worker.properties")
	text := strings.NewReplacer("BROKER", w.Broker, "URL", w.url, "ID", w.ID).Replace(properties)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	command := []string{w.Program, "connect", "worker", "--log-level", "warn", file}
	if w.Libs != "" { // as connect-distributed.sh does
		command = []string{
			"java", "-Xms256M", "-Xmx2G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent",
			"-Dlog4j2.level=WARN", "-cp", filepath.Join(w.Libs, "*"), "org.apache.kafka.connect.cli.ConnectDistributed", file,
		}
	}
	w.Process, err = process.Start(filepath.Join(w.Dir, "worker.log"), exec.Command(command[0], command[1:]...)) //nolint:gosec,noctx // Stop ends it, and waits
	if err != nil {
		return err
	}
	return w.Await(ctx, func(ctx context.Context) error {
		_, err := w.ask(ctx, http.MethodGet, "/connectors", nil)
		return err
	})
}

// forget deletes the topics of the run.
func (w *worker) forget(ctx context.Context) error {
	topics, err := w.kafka.ListTopics(ctx)
	if err != nil {
		return err
	}
	_, err = w.kafka.DeleteTopics(ctx, slices.DeleteFunc(topics.Names(), func(name string) bool { return !strings.HasPrefix(name, w.ID) })...)
	return err
}

// ask sends a request to the worker and returns its answer.
func (w *worker) ask(ctx context.Context, method, path string, body any) (string, error) {
	client := rest.Client{URL: w.url, Name: "worker", Advice: "see its log"}
	response, err := client.Stream(ctx, method, path, body)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", method, path, err)
	}
	defer func() { _ = response.Close() }()
	text, err := io.ReadAll(response)
	return string(text), err
}

// amount is how many records a run carries, and how many of them are a warm-up.
type amount struct{ warm, all int64 }

// patience is how long a run may take.
const patience = 5 * time.Minute

// carry runs a connector until it has carried all records, which done counts.
func (w *worker) carry(ctx context.Context, config map[string]string, n amount, done func(context.Context) (int64, error)) (*Figures, error) {
	config["tasks.max"] = "1"
	if _, err := w.ask(ctx, http.MethodPut, "/connectors/"+w.ID+"/config", config); err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	f := new(Figures)
	for begun := int64(0); ; {
		at, err := done(limited)
		switch {
		case err != nil:
			status, _ := w.ask(ctx, http.MethodGet, "/connectors/"+w.ID+"/status", nil)
			return nil, fmt.Errorf("%d of %d records were carried: %w; %s; %s", at, n.all, err, status, w.Said())
		case begun == 0 && at >= n.all:
			return nil, errors.New("it was done before counting began: more records are needed")
		case begun == 0 && at >= n.warm:
			if f.From, err = process.Mark(w.PID()); err != nil {
				return nil, err
			}
			begun = at
		case at >= n.all:
			if f.To, err = process.Mark(w.PID()); err != nil {
				return nil, err
			}
			f.Records = n.all - begun
			f.Resident, err = process.Resident(w.PID())
			return f, err
		}
		select {
		case <-w.Done():
			return nil, fmt.Errorf("the worker ended: %s", w.Said())
		case <-limited.Done(): // done tells
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// fill makes a topic of the run with records in four partitions.
func (w *worker) fill(ctx context.Context, topic string, n int64, value func(i int64) []byte) error {
	if _, err := w.kafka.CreateTopic(ctx, 4, 1, nil, topic); err != nil {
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
				failed = err // promises run one after another, before Flush returns
			}
		})
	}
	return errors.Join(client.Flush(ctx), failed)
}
