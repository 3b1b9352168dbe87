package httpsource

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

const address = "127.0.0.1:8088"

// rig plays the worker of one task, and its senders, in simulated time.
type rig struct {
	t          *testing.T
	env        env.Env
	config     plugin.Config
	source     *source
	client     *http.Client
	conditions conditiontest.Set
	log        strings.Builder

	journal fakeJournal
	stored  []*plugin.Record
}

// parseConfig reads key=value words, on top of those that are required.
func parseConfig(words string) plugin.Config {
	values := map[string]string{"topic": "events", "http.auth": "none"}
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		values[key] = value
	}
	return plugin.NewConfig(Source(env.Env{}).Keys, values)
}

func simulate(t *testing.T, config string, test func(*testing.T, *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, env: env.Real(), config: parseConfig(config)}
		r.env.Net = env.NewMemNetwork()
		r.client = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return r.env.Net.Dial(ctx, addr)
		}}}
		r.open()
		defer time.Sleep(time.Second) // a server lingers before it closes a connection with unread data
		defer func() { r.source.Close() }()
		defer r.client.CloseIdleConnections()
		test(t, r)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) task() plugin.Task {
	return plugin.Task{Config: r.config, Log: slog.New(slog.NewTextHandler(&r.log, nil)), Conditions: &r.conditions}
}

// fakeJournal passes entries through a position, so that they are stored only if their batch is.
type fakeJournal struct {
	entries []byte
	err     error
}

func (j *fakeJournal) Replay(_ context.Context, _ time.Duration, apply func([]byte)) error {
	apply(j.entries)
	return j.err
}

func (*fakeJournal) Append(entries []byte) []plugin.Position {
	return []plugin.Position{{Offset: map[string]any{"entries": entries}}}[:min(len(entries), 1)]
}

func (*fakeJournal) Committed() {}

func (r *rig) tryOpen() (*source, error) {
	s, err := Source(r.env).Source(r.t.Context(), r.task())
	if err != nil {
		return nil, err
	}
	if err = s.(*source).Start(r.t.Context(), &r.journal); err != nil {
		s.Close()
	}
	return s.(*source), err
}

func (r *rig) open() { r.source = must(r.tryOpen()) }

func (r *rig) restart() {
	r.source.Close()
	r.client.CloseIdleConnections()
	r.open()
}

func (r *rig) read() plugin.Batch { return must(r.source.Read(r.t.Context())) }

// idle lets time pass, and then lets the task do what has become due.
func (r *rig) idle(d time.Duration) {
	time.Sleep(d)
	ctx, stop := context.WithTimeout(r.t.Context(), time.Nanosecond)
	defer stop()
	r.source.Read(ctx)
}

// write stores a batch, without telling the source.
func (r *rig) write(b plugin.Batch) {
	r.stored = append(r.stored, b.Records...)
	for _, p := range b.Positions {
		entries, _ := p.Offset["entries"].([]byte)
		r.journal.entries = append(r.journal.entries, entries...)
	}
}

func (r *rig) commit(b plugin.Batch) {
	r.write(b)
	if err := r.source.Committed(r.t.Context(), b.Positions); err != nil {
		r.t.Fatal(err)
	}
}

// values returns the values of the stored records.
func (r *rig) values() string {
	var all []string
	for _, record := range r.stored {
		all = append(all, fmt.Sprint(record.Value.Data))
	}
	return strings.Join(all, " ")
}

// call is a request, and its response once it has one.
type call struct {
	t      *testing.T
	text   string // the status, a space and the body
	header http.Header
}

// send sends a request, and returns when nothing more happens. headers has pairs of a name and a value.
func (r *rig) send(method, path string, body io.Reader, headers ...string) *call {
	c := &call{t: r.t}
	req := must(http.NewRequest(method, "http://"+address+path, body))
	for i := 0; i < len(headers); i += 2 {
		req.Header.Add(headers[i], headers[i+1])
	}
	go func() {
		resp, err := r.client.Do(req)
		if err != nil {
			c.text = err.Error()
			return
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		c.text, c.header = fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(text))), resp.Header
	}()
	synctest.Wait()
	return c
}

// start posts a body, and leaves its commit to the test.
func (r *rig) start(body string, headers ...string) *call {
	return r.send(http.MethodPost, "/", strings.NewReader(body), headers...)
}

// post posts a body, and commits what is queued.
func (r *rig) post(body string, headers ...string) *call {
	c := r.start(body, headers...)
	for c.text == "" {
		r.commit(r.read())
		synctest.Wait()
	}
	return c
}

func (c *call) want(status int, part string) *call {
	c.t.Helper()
	if synctest.Wait(); !strings.HasPrefix(c.text, fmt.Sprint(status, " ")) || !strings.Contains(c.text, part) {
		c.t.Errorf("got %.300q, want %d with %q", c.text, status, part)
	}
	return c
}

func (c *call) wantWaiting() {
	c.t.Helper()
	if synctest.Wait(); c.text != "" {
		c.t.Errorf("got %.300q before the commit", c.text)
	}
}

func (r *rig) wantValues(want string) {
	r.t.Helper()
	if got := r.values(); got != want {
		r.t.Errorf("stored %.300s, want %.300s", got, want)
	}
}
