package deadletter_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testcluster"
)

// office is a broker with letters, and a server that reads them.
type office struct {
	t       *testing.T
	ctx     context.Context
	brokers []string
	cl      *kgo.Client
	adm     *kadm.Client
	handler http.Handler
	stop    func() // ends the server before the test does
}

func newOffice(t *testing.T) *office {
	t.Helper()
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	brokers := testcluster.Start(t)
	o := &office{t: t, ctx: ctx, brokers: brokers}
	var err error
	o.cl, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kafka.Partitioner()), kgo.ProducerBatchMaxBytes(20<<20),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(o.cl.Close)
	o.adm = kadm.NewClient(o.cl)
	o.handler, o.stop = o.serve()
	return o
}

// serve runs one more server, as another process would, until end is called or the test ends.
func (o *office) serve(topics ...string) (h http.Handler, end func()) {
	o.t.Helper()
	s, err := deadletter.New(o.ctx, deadletter.Config{
		Properties: map[string]string{"bootstrap.servers": strings.Join(o.brokers, ",")}, Topics: topics, Log: slog.New(slog.NewTextHandler(o.t.Output(), nil)),
	})
	if err != nil {
		o.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(o.ctx)
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	ended := false
	end = func() {
		if ended {
			return
		}
		ended = true
		cancel()
		if err := <-done; err != nil {
			o.t.Error(err)
		}
	}
	o.t.Cleanup(end)
	return s.Handler(), end
}

func (o *office) topic(name string, partitions int32, configs ...string) {
	o.t.Helper()
	values := map[string]*string{}
	for i := 0; i < len(configs); i += 2 {
		values[configs[i]] = &configs[i+1]
	}
	if _, err := o.adm.CreateTopic(o.ctx, partitions, 1, values, name); err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) put(records ...*kgo.Record) {
	o.t.Helper()
	if err := o.cl.ProduceSync(o.ctx, records...).FirstErr(); err != nil {
		o.t.Fatal(err)
	}
}

// letter makes the dead letter of a record that billing could not handle.
func letter(from *kgo.Record, why string) *kgo.Record {
	const group = "billing"
	l := dlqheaders.DeadLetter{
		Origin:    dlqheaders.Origin{Topic: from.Topic, Partition: from.Partition, Offset: from.Offset, Timestamp: from.Timestamp.UnixMilli(), TimestampType: "CreateTime"},
		Component: group, Group: group, Stage: "handle", Attempts: 4, Error: dlqheaders.Error{Class: "*errors.errorString", Message: why},
	}
	return kafka.DeadLetter(&l, dlqheaders.Topic(group), from, dlqheaders.Weir)
}

// ask sends a request and reads its answer into to; it returns the status and the text.
func ask(h http.Handler, method, path string, body, to any) (int, string) {
	text, _ := json.Marshal(body)
	r := httptest.NewRequest(method, path, bytes.NewReader(text))
	r.Host = "localhost"
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	answer, _ := io.ReadAll(w.Result().Body)
	if w.Code == http.StatusOK && to != nil {
		if err := json.Unmarshal(answer, to); err != nil {
			return 0, err.Error() + ": " + string(answer)
		}
	}
	return w.Code, string(answer)
}

func (o *office) get(path string, to any) {
	o.t.Helper()
	if status, text := ask(o.handler, http.MethodGet, path, nil, to); status != http.StatusOK {
		o.t.Fatalf("GET %s: %d %s", path, status, text)
	}
}

func (o *office) post(path string, body, to any) {
	o.t.Helper()
	if status, text := ask(o.handler, http.MethodPost, path, body, to); status != http.StatusOK {
		o.t.Fatalf("POST %s: %d %s", path, status, text)
	}
}

// refused wants a request to be refused with a text.
func (o *office) refused(method, path string, body any, status int, text string) {
	o.t.Helper()
	if got, answer := ask(o.handler, method, path, body, nil); got != status || !strings.Contains(answer, text) {
		o.t.Errorf("%s %s: %d %s; want %d %s", method, path, got, answer, status, text)
	}
}

type object = map[string]any

type progress struct {
	ID, State, Error    string
	Sent, Late, Refused int
	Refusals            []struct{ Letter, Error string }
	Plan                struct {
		Letters, Quarantined int
		Targets              []struct {
			Topic           string
			Letters         int
			Readers, Others []string
		}
	}
}

// replay waits for the end of a replay.
func replay(ctx context.Context, h http.Handler, body any) (p progress, err error) {
	status, text := ask(h, http.MethodPost, "/api/replays", body, &p)
	for status == http.StatusOK && p.State == "running" && ctx.Err() == nil {
		status, text = ask(h, http.MethodGet, "/api/replays/"+p.ID+"?wait_ms=10000", nil, &p)
	}
	if status != http.StatusOK {
		return p, fmt.Errorf("%d %s", status, text)
	}
	return p, ctx.Err()
}

func (o *office) replay(body any) progress {
	o.t.Helper()
	p, err := replay(o.ctx, o.handler, body)
	if err != nil {
		o.t.Fatal(err)
	}
	return p
}

// records returns what is committed in a topic.
func (o *office) records(topic string) []*kgo.Record {
	o.t.Helper()
	ends, err := o.adm.ListEndOffsets(o.ctx, topic) // with what is committed and not yet marked
	if err != nil {
		o.t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(e kadm.ListedOffset) {
		if e.Offset > 0 {
			left[e.Partition] = e.Offset
		}
	})
	cl, err := kgo.NewClient(kgo.SeedBrokers(o.brokers...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		o.t.Fatal(err)
	}
	defer cl.Close()
	var all []*kgo.Record
	for len(left) > 0 {
		fetches := cl.PollFetches(o.ctx)
		if err := fetches.Err(); err != nil {
			o.t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			if !r.Attrs.IsControl() {
				all = append(all, r)
			}
		})
	}
	return all
}

// once fails unless each of n values is in a topic exactly once.
func (o *office) once(topic string, n int) {
	o.t.Helper()
	seen := map[string]int{}
	for _, r := range o.records(topic) {
		seen[string(r.Value)]++
	}
	for value, times := range seen {
		if times != 1 {
			o.t.Fatalf("%s came %d times to %s", value, times, topic)
		}
	}
	if len(seen) != n {
		o.t.Fatalf("%d of %d records came to %s", len(seen), n, topic)
	}
}
