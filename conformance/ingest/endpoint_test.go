package ingest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

const partitions = 3

// endpoint is an HTTP source, whose connector and topic have one name.
type endpoint struct {
	t      *testing.T
	worker *rig.Worker
	name   string
	url    string
	client *http.Client
	kafka  *kgo.Client
}

// startWorker starts a worker whose offsets topic has the default size.
func startWorker(t *testing.T, cluster *rig.Cluster, properties ...string) *rig.Worker {
	t.Helper()
	return rig.StartWorkerOn(t, cluster, "ingest", append(properties, "offset.storage.partitions=25")...)
}

// create creates a topic and a connector with more key=value settings, and waits until it listens.
func create(t *testing.T, w *rig.Worker, name string, settings ...string) *endpoint {
	t.Helper()
	addr := rig.FreeAddr(t)
	e := &endpoint{
		t: t, worker: w, name: name, url: "http://" + addr, kafka: w.Cluster.Client(t),
		client: &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: connections}},
	}
	t.Cleanup(e.kafka.Close)
	t.Cleanup(e.client.CloseIdleConnections)
	rig.CreateTopic(t, e.kafka, name, partitions, nil)
	config := map[string]string{"connector.class": "http-source", "topic": name, "http.listen": addr, "http.auth": "none"}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		config[key] = value
	}
	e.request(http.MethodPut, "/config", config)
	e.awaitListener(true)
	return e
}

// request calls the REST API for the connector until that succeeds.
func (e *endpoint) request(method, path string, body any) (response string) {
	e.t.Helper()
	rig.Wait(e.t, method+" "+path, func() bool {
		var status int
		if status, response = e.worker.Request(method, "/connectors/"+e.name+path, body); status == http.StatusBadRequest {
			e.t.Fatal(response)
		}
		return status/100 == 2
	})
	return response
}

func (e *endpoint) awaitListener(isOpen bool) {
	e.t.Helper()
	rig.Wait(e.t, fmt.Sprint("the port to be open: ", isOpen), func() bool {
		status, _ := e.post(e.t.Context(), "")
		return status != 0 == isOpen
	})
}

// post returns the status and the body of the response, or 0 and the error. headers has pairs of a name and a value.
func (e *endpoint) post(ctx context.Context, body string, headers ...string) (int, string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

func (e *endpoint) want(status int, part, body string, headers ...string) {
	e.t.Helper()
	if got, text := e.post(e.t.Context(), body, headers...); got != status || !strings.Contains(text, part) {
		e.t.Errorf("%.100s: got %d %s, want %d with %q", body, got, text, status, part)
	}
}

// records returns the committed records of the topic, once it has no open transaction.
func (e *endpoint) records() (all []*kgo.Record) {
	e.t.Helper()
	rig.Eventually(e.t, "read "+e.name, func(ctx context.Context) error {
		all = nil
		ends, err := kadm.NewClient(e.kafka).ListEndOffsets(ctx, e.name)
		if err != nil {
			return err
		}
		for p := range int32(partitions) {
			log, err := rig.ReadLog(ctx, e.kafka, e.name, p, true)
			if err != nil {
				return err
			}
			if end := ends[e.name][p]; end.Err != nil || log.End < end.Offset {
				return fmt.Errorf("partition %d is stable up to %d, and ends at %+v", p, log.End, end)
			}
			all = append(all, log.Records...)
		}
		return nil
	})
	return all
}

// wantOnce checks that the topic has each of the values once, and nothing else.
func (e *endpoint) wantOnce(values []string) {
	e.t.Helper()
	surplus, lost, extra := map[string]int{}, 0, 0
	for _, r := range e.records() {
		surplus[string(r.Value)]++
	}
	for _, value := range values {
		surplus[value]--
	}
	for value, n := range surplus {
		if lost, extra = lost+max(-n, 0), extra+max(n, 0); n != 0 && lost+extra <= 5 {
			e.t.Errorf("%+d of %.200s", n, value)
		}
	}
	if lost+extra > 0 {
		e.t.Errorf("of %d acknowledged events, %d are lost, and the topic has %d others or repeats", len(values), lost, extra)
	}
}
