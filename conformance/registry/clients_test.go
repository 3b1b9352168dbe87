package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/schema/jsonschema"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/schema/rows"
	"github.com/weirstream/weir/streams"

	"github.com/weirstream/weir/conformance/rig"
)

// Order is the record that all clients write and read.
type Order struct {
	ID   int64  `json:"id" avro:"id"`
	Name string `json:"name" avro:"name"`
}

// clientJob asks a client to serialize Order or, if Value is set, to deserialize that.
type clientJob struct {
	Format string `json:"format"`
	Topic  string `json:"topic"`
	Key    bool   `json:"key"`    // Order is the record's key
	Header bool   `json:"header"` // write the GUID into a header instead of the id into the value
	Lookup bool   `json:"lookup"` // do not register
	Order  Order  `json:"order"`
	Value  []byte `json:"value"`
	GUID   []byte `json:"guid"`
	Error  string `json:"error"`
}

type clientDriver func(*testing.T, clientJob) clientJob

// part returns the key or the value of a record, and the name of the header for its schema id.
func part(r *kgo.Record, key bool) (*[]byte, string) {
	if key {
		return &r.Key, "__key_schema_id"
	}
	return &r.Value, "__value_schema_id"
}

func headerOf(r *kgo.Record) func(string) []byte {
	return func(name string) (last []byte) {
		for _, h := range r.Headers {
			if h.Key == name {
				last = h.Value
			}
		}
		return last
	}
}

// write serializes the job's order into the key or the value of r.
func (d clientDriver) write(t *testing.T, j clientJob, r *kgo.Record) {
	t.Helper()
	j.Topic = r.Topic
	result := d(t, j)
	if j.Header != (result.GUID != nil) {
		t.Fatalf("%+v: the client wrote the header %x", j, result.GUID)
	}
	bytes, header := part(r, j.Key)
	if *bytes = result.Value; j.Header {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: header, Value: result.GUID})
	}
}

// read deserializes the key or the value of r.
func (d clientDriver) read(t *testing.T, format string, r *kgo.Record, key bool) Order {
	t.Helper()
	bytes, header := part(r, key)
	return d(t, clientJob{Format: format, Topic: r.Topic, Key: key, Value: *bytes, GUID: headerOf(r)(header)}).Order
}

func startDriver(t *testing.T, cmd *exec.Cmd) clientDriver {
	t.Helper()
	in, err := cmd.StdinPipe()
	succeed(t, err)
	out, err := cmd.StdoutPipe()
	succeed(t, err)
	cmd.Stderr = os.Stderr
	succeed(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has ended it
	jobs, results := json.NewEncoder(in), json.NewDecoder(out)
	var mu sync.Mutex
	return func(t *testing.T, j clientJob) (result clientJob) {
		t.Helper()
		mu.Lock()
		defer mu.Unlock()
		succeed(t, jobs.Encode(j))
		if err := results.Decode(&result); err != nil || result.Error != "" {
			t.Fatalf("%+v: %v %s", j, err, result.Error)
		}
		return result
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func install(t *testing.T, dir string, command ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
}

// startPython runs Confluent's Python client. CONFLUENT_PYTHON names an interpreter that has it already.
func startPython(t *testing.T, url string) clientDriver {
	t.Helper()
	python, dir := os.Getenv("CONFLUENT_PYTHON"), t.TempDir()
	if python == "" {
		python = "python3"
		install(t, "", python, "-m", "pip", "install", "--target", dir, "confluent-kafka[avro,protobuf,json,schemaregistry]==2.16.2")
	}
	cmd := exec.CommandContext(t.Context(), python, "testdata/confluent_client.py", url)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
	return startDriver(t, cmd)
}

func startGo(t *testing.T, url string) clientDriver {
	t.Helper()
	program := filepath.Join(t.TempDir(), "confluentgo")
	install(t, "testdata/confluentgo", "env", "CGO_ENABLED=1", "go", "build", "-trimpath", "-ldflags=-s", "-o", program, ".")
	return startDriver(t, exec.CommandContext(t.Context(), program, url))
}

// runRegistry runs a registry on a cluster, and returns its URL.
func runRegistry(t *testing.T, c *rig.Cluster) string {
	t.Helper()
	addr := rig.FreeAddr(t)
	rig.Spawn(t, func() bool {
		resp, err := http.Get("http://" + addr + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	}, "registry", "run", "-b", c.Addr(), "--listen", addr)
	return "http://" + addr
}

// format is a format of the registry.
type format struct {
	name, converter string
	option          func(*schema.Client, ...schema.Option) rows.Option
	record          string // the full name of Order
	typed           flows  // with the format's own serde
}

func (f format) rows(client *schema.Client, opts ...schema.Option) rows.Codec[Order] {
	return rows.Serde[Order](f.option(client, opts...), rows.Name(f.record))
}

// TestRecordsOfOtherClients sends records from each client's serializers to the other clients, to our serdes, through a
// table and through a streams application, and the results back to the clients. In the gate the only client is
// franz-go's, because Confluent's must be installed.
func TestRecordsOfOtherClients(t *testing.T) {
	t.Parallel()
	worker := rig.StartWorker(t, "clients")
	url := runRegistry(t, worker.Cluster)
	drivers := map[string]clientDriver{"franz": startFranz(t, url)}
	if testkit.Full() {
		drivers["python"], drivers["go"] = startPython(t, url), startGo(t, url)
	}
	client, err := schema.NewClient(schema.Config{URLs: []string{url}})
	succeed(t, err)
	order := Order{ID: 1 << 40, Name: "чай"}
	for _, f := range []format{
		{"avro", "avro.AvroConverter", avro.Rows, "Order", flowsOf(avro.Serde[Order])},
		{"protobuf", "protobuf.ProtobufConverter", protobuf.Rows, "shop.Order", generatedFlows},
		{"json", "json.JsonSchemaConverter", jsonschema.Rows, "Order", flowsOf(jsonschema.Serde[Order])},
	} {
		ours := f.rows(client)
		readByAll := func(t *testing.T, r *kgo.Record) {
			t.Helper()
			for name, driver := range drivers {
				if got := driver.read(t, f.name, r, false); got != order {
					t.Errorf("%s read %+v from %s", name, got, r.Topic)
				}
			}
			if got, err := ours.DecodeWithHeaders(r.Topic, r.Value, headerOf(r)); err != nil || got != order {
				t.Errorf("our serde read %+v from %s: %v", got, r.Topic, err)
			}
		}
		t.Run(f.name+"/weir", func(t *testing.T) {
			value, err := ours.Append(nil, f.name, order)
			succeed(t, err)
			readByAll(t, &kgo.Record{Topic: f.name, Value: value})
		})
		for name, driver := range drivers {
			topic := f.name + "_" + name
			t.Run(f.name+"/"+name+"/table", func(t *testing.T) {
				var records []*kgo.Record
				for _, j := range []clientJob{{}, {Lookup: true}, {Header: true}} {
					j.Format, j.Order = f.name, order
					r := &kgo.Record{Topic: topic}
					driver.write(t, j, r)
					readByAll(t, r)
					records = append(records, r)
				}
				for _, r := range throughTable(t, worker, url, "io.confluent.connect."+f.converter, records) {
					readByAll(t, r)
				}
			})
			for serdes, add := range map[string]flows{"rows": flowsOf(f.rows), "typed": f.typed} {
				t.Run(f.name+"/"+name+"/streams/"+serdes, func(t *testing.T) {
					t.Parallel()
					b, input := streams.NewBuilder(), topic+"_"+serdes
					add(b, client, input)
					throughStreams(t, worker.Cluster, b, driver, f.name, input)
				})
			}
		}
	}
}

// throughTable writes records into a table with the SQL sink, and returns what the SQL source makes of its rows.
func throughTable(t *testing.T, w *rig.Worker, url, converter string, records []*kgo.Record) (out []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	topic, database := records[0].Topic, "jdbc:sqlite:"+filepath.Join(t.TempDir(), "orders.db")
	kafka := w.Cluster.Client(t, kgo.ConsumeTopics("from-"+topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer kafka.Close()
	_, err := kadm.NewClient(kafka).CreateTopics(ctx, 1, 1, nil, topic, "from-"+topic)
	succeed(t, err)
	succeed(t, kafka.ProduceSync(ctx, records...).FirstErr())
	status := func(name string) string {
		_, text := w.Request("GET", "/connectors/"+name+"-"+topic+"/status", nil)
		return text
	}
	create := func(name string, config map[string]string) {
		config["connection.url"], config["value.converter"], config["value.converter.schema.registry.url"] = database, converter, url
		path := fmt.Sprintf("/connectors/%s-%s", name, topic)
		if code, text := w.Request("PUT", path+"/config", config); code != http.StatusCreated {
			t.Fatalf("%s: %d %s", name, code, text)
		}
		t.Cleanup(func() { w.Request("DELETE", path, nil) })
	}
	create("sink", map[string]string{"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": topic, "auto.create": "true"})
	for ctx.Err() == nil { // the source reads the table once
		offsets, _ := kadm.NewClient(kafka).FetchOffsets(ctx, "connect-sink-"+topic)
		if at, _ := offsets.Lookup(topic, 0); at.At == int64(len(records)) {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	create("source", map[string]string{
		"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "mode": "bulk", "table.whitelist": topic,
		"topic.prefix": "from-", "poll.interval.ms": "3600000",
	})
	for len(out) < len(records) {
		if out = append(out, kafka.PollFetches(ctx).Records()...); ctx.Err() != nil {
			t.Fatalf("%d of %d records arrived\n%s\n%s", len(out), len(records), status("sink"), status("source"))
		}
	}
	return out
}
