package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/streamsmeta/storequery"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

func succeed[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// task is one partition of the key-value store "kv" and the window store "windows".
type task map[string]statestore.Store

func (t task) Store(name string) (statestore.Store, error) { return t[name], nil }
func (task) ApplicationID() string                         { return "app" }

// instance has one worker. It runs the task of its own number, and is a standby for the next.
type instance struct {
	*Router
	number   int32
	cluster  *cluster
	handler  http.Handler
	requests atomic.Int32 // from other instances

	down, hung, stopped, noStandby, restoring atomic.Bool
	failure                                   error
}

func (in *instance) Readable(_ string, f func(processor.TaskID, bool, processor.Stores) error) error {
	in.cluster.mu.Lock()
	defer in.cluster.mu.Unlock()
	next := (in.number + 1) % 3
	err := in.failure
	if err == nil && !in.restoring.Load() {
		err = f(processor.TaskID{Partition: in.number}, false, in.cluster.tasks[in.number])
	}
	if err == nil && !in.noStandby.Load() {
		err = f(processor.TaskID{Partition: next}, true, in.cluster.tasks[next])
	}
	return err
}

type cluster struct {
	mu        sync.Mutex
	tasks     [3]task
	instances [3]*instance
}

// RoundTrip is the network between the instances.
func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	in := c.instances[r.URL.Host[0]-'0']
	in.requests.Add(1)
	switch {
	case in.down.Load():
		return nil, errors.New("connection refused")
	case in.hung.Load():
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	in.handler.ServeHTTP(w, r)
	return w.Result(), nil
}

func newCluster() *cluster {
	c, setup := &cluster{}, &runtime.Setup{}
	var all []storequery.Instance
	for p := range int32(3) {
		db := succeed(statestore.Memory().Open(""))
		c.tasks[p] = task{
			"kv": succeed(statestore.Open(db, statestore.Spec{Name: "kv", Timestamped: true}, nil)),
			"windows": succeed(statestore.Open(db,
				statestore.Spec{Name: "windows", Kind: statestore.KindWindow, RetentionMs: statestore.Forever, WindowSizeMs: 10}, nil)),
		}
		setup.Tasks = append(setup.Tasks, runtime.TaskSpec{
			ID: processor.TaskID{Partition: p}, Partitions: []runtime.TopicPartition{{Topic: "in", Partition: p}},
		})
		all = append(all, storequery.Instance{URL: fmt.Sprintf("http://%d.test", p), Partitions: map[string][]int32{"in": {p}}})
	}
	g := &graph.Topology{Subtopologies: []graph.Subtopology{{Stores: []graph.Store{
		{Name: "windows", Kind: graph.Window}, {Name: "kv"}, {Name: "inner"},
	}}}}
	codecs := map[string]untyped.Serdes{
		"kv":      {Key: untyped.SerdeOf(serde.String()), Value: untyped.SerdeOf(serde.Int64())},
		"windows": {Key: untyped.SerdeOf(serde.Int32()), Value: untyped.SerdeOf(serde.Int64())},
	}
	for p := range int32(3) {
		in := &instance{number: p, cluster: c}
		in.Router = New(Options{ApplicationID: "app", Graph: g, Workers: 1, Local: func() (Local, error) {
			if in.stopped.Load() {
				return Local{}, errors.New("the app is not running")
			}
			return Local{Setup: setup, Workers: []Worker{in}}, nil
		}})
		in.peers.set(all, all[p].URL, rest.Client{Transport: c, Timeout: peerTimeout})
		in.handler, c.instances[p] = api{in.Router, codecs}.handler(), in
	}
	return c
}

func (c *cluster) put(partition int32, key string, value []byte) {
	succeed(0, succeed(adapt.OpenKeyValue(c.tasks[partition], "kv", serde.String(), serde.Bytes())).PutAt(key, value, 7))
}

// keyOf returns a key that the default partitioner sends to a partition.
func keyOf(partition int32) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); runtime.Partition([]byte(key), 3) == partition {
			return key
		}
	}
}

// inBubble runs a test with a simulated clock.
func inBubble(t *testing.T, test func(t *testing.T, c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newCluster()) })
}

func (c *cluster) get(t *testing.T, key string) (Page, error) {
	t.Helper()
	return c.instances[0].Scan(t.Context(), Query{Store: "kv", Key: []byte(key)})
}

func TestPagesAreOrderedAcrossInstances(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		var all []string
		for i := range 40 {
			key := strings.Repeat("k", i/20) + strings.Repeat("x", i%20) // begins with the empty key
			for p := range int32(3) {
				if i%7 == 0 || int32(i*i%3) == p { // some keys are in all tasks
					c.put(p, key, nil)
					all = append(all, fmt.Sprintf("%s %d", key, p))
				}
			}
		}
		slices.Sort(all)
		for _, order := range []statestore.Order{statestore.Ascending, statestore.Descending} {
			for limit, pause := range map[int]time.Duration{1: maxPause, 4: 0, 7: maxPause, 5000: 0} {
				for _, in := range c.instances {
					in.pause = pause // with 0, a task returns one row at a time
				}
				var got []string
				for q, n := (Query{Store: "kv", Order: order, Limit: limit}), 0; n == 0 || q.Cursor != ""; n++ {
					page := succeed(c.instances[n%3].Scan(t.Context(), q))
					if q.Cursor = page.Next; page.Stale || len(page.Rows) > limit || page.Next != "" && len(page.Rows) < limit {
						t.Fatalf("limit %d: %+v", limit, page)
					}
					for _, r := range page.Rows {
						got = append(got, fmt.Sprintf("%s %d", r.Key, r.At.Partition))
					}
				}
				if !slices.Equal(got, all) {
					t.Errorf("limit %d, descending %v:\ngot  %q\nwant %q", limit, order, got, all)
				}
			}
			slices.Reverse(all)
		}
	})
}

func TestAPageIsBoundedInBytes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for i := range 4 {
			c.put(0, fmt.Sprint(i), make([]byte, maxPageBytes/2))
		}
		if page := succeed(c.instances[0].Scan(t.Context(), Query{Store: "kv"})); len(page.Rows) != 2 || page.Next == "" {
			t.Errorf("%d rows, next %q", len(page.Rows), page.Next)
		}
	})
}

func TestAKeyTakesOneRequestUnlessItIsPartitionedDifferently(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.put(1, keyOf(1), nil)
		c.put(2, keyOf(0), nil)
		page := succeed(c.get(t, keyOf(1)))
		if n := c.instances[1].requests.Load() + c.instances[2].requests.Load(); len(page.Rows) != 1 || page.Stale || n != 1 {
			t.Errorf("%+v after %d requests", page, n)
		}
		for key, want := range map[string]int{keyOf(0): 1, "absent": 0} {
			if page := succeed(c.get(t, key)); len(page.Rows) != want || page.Stale {
				t.Errorf("%s: %+v", key, page)
			}
		}
	})
}

func TestAnOutdatedAssignmentIsOnlySlower(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.put(1, keyOf(1), nil)
		c.instances[0].peers.owners[runtime.TopicPartition{Topic: "in", Partition: 1}] = "http://2.test"
		if page := succeed(c.get(t, keyOf(1))); len(page.Rows) != 1 || page.Stale || len(c.instances[0].peers.changed) == 0 {
			t.Errorf("%+v, or no refresh", page)
		}
	})
}

func TestAStandbyAnswersForAnInstanceThatCannot(t *testing.T) {
	for name, fail := range map[string]func(*instance){
		"connection refused": func(in *instance) { in.down.Store(true) },
		"did not respond":    func(in *instance) { in.hung.Store(true) },
		"not running":        func(in *instance) { in.stopped.Store(true) },
		"restoring":          func(in *instance) { in.restoring.Store(true) },
		"disk error":         func(in *instance) { in.failure = errors.New("disk error") },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.put(1, keyOf(1), nil)
				c.put(2, keyOf(2), nil)
				fail(c.instances[2])
				for _, most := range []time.Duration{peerTimeout, 0} { // only the first query waits for a silent instance
					began := time.Now()
					if page := succeed(c.get(t, keyOf(2))); len(page.Rows) != 1 || !page.Stale || time.Since(began) > most {
						t.Errorf("%+v after %v", page, time.Since(began))
					}
				}
				c.instances[1].noStandby.Store(true)
				if page := succeed(c.get(t, keyOf(1))); len(page.Rows) != 1 || page.Stale {
					t.Errorf("the key of a running task: %+v", page)
				}
				if _, err := c.get(t, keyOf(2)); !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), name) {
					t.Errorf("without a standby: %v", err)
				}
			})
		})
	}
}

func TestAQueryWaitsForAHandover(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.instances[2].restoring.Store(true)
		c.instances[1].noStandby.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.instances[0].Scan(ctx, Query{Store: "kv"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		time.AfterFunc(time.Second, func() { c.instances[2].restoring.Store(false) })
		if page := succeed(c.get(t, "a")); page.Stale {
			t.Errorf("%+v", page)
		}
	})
}

func TestAStandbyAnswersForALockedWorker(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for _, p := range []int32{0, 2} {
			c.put(p, keyOf(p), nil)
			c.instances[p].turns[0] <- struct{}{}
			if page := succeed(c.get(t, keyOf(p))); len(page.Rows) != 1 || !page.Stale {
				t.Errorf("partition %d: %+v", p, page)
			}
			synctest.Wait()
			<-c.instances[p].turns[0]
		}
	})
}

func TestTheLastAssignmentOutlastsARebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var url atomic.Value
		r := New(Options{Local: func() (Local, error) {
			return Local{Find: func(context.Context) ([]storequery.Instance, error) {
				if url.Load() == "" {
					return nil, storequery.ErrRebalancing
				}
				return []storequery.Instance{{URL: "own"}, {URL: url.Load().(string)}}, nil
			}}, nil
		}})
		go r.follow(t.Context(), "own", rest.Client{}, slog.New(slog.DiscardHandler))
		for _, step := range []struct {
			found   string
			refresh bool
			want    string
		}{{"a", true, "a"}, {"b", false, "a"}, {"", true, "a"}, {"b", false, "b"}} {
			if url.Store(step.found); step.refresh {
				r.Refresh()
			}
			time.Sleep(2 * time.Second)
			if got := r.peers.urls(); !slices.Equal(got, []string{step.want}) {
				t.Errorf("%+v: got %q", step, got)
			}
		}
	})
}

func TestAPI(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.put(1, "<b>", succeed(serde.Int64().Append(nil, "", 9007199254740993)))
		c.put(2, "damaged", []byte{1})
		for start := range int64(4) {
			succeed(succeed(adapt.OpenWindow(c.tasks[2], "windows", serde.Int32(), serde.Int64())).Put(5, 10*start, start, 0))
		}
		const stores = "GET /apps/app/stores"
		expect := func(request string, status int, want string) {
			t.Helper()
			words := append(strings.SplitN(request, " ", 3), "")
			w := httptest.NewRecorder()
			c.instances[0].handler.ServeHTTP(w, httptest.NewRequest(words[0], words[1], strings.NewReader(words[2])))
			if w.Code != status || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: %d %s", request, w.Code, w.Body)
			}
		}
		expect(stores, 200, `{"items":[{"name":"kv","kind":"key-value"},{"name":"windows","kind":"window"}]}`)
		expect(stores+"/kv?key=%3Cb%3E", 200, `[{"key":"<b>","value":"9007199254740993","timestamp":7,"partition":1}],"stale":false`)
		expect(stores+"/kv?from=a&to=e", 200, `[{"key":"damaged","value":"0x01","timestamp":7,"partition":2,"error":"int64 in 1 bytes`)
		expect(stores+"/kv?key=", 200, `"rows":[]`)
		expect(stores+"/windows?key=5&since=10&until=1970-01-01T00:00:00.025Z&order=desc&limit=1", 200,
			`[{"key":"5","value":"2","start":20,"end":30,"partition":2}],"next":"`)
		for query, want := range map[string]string{
			"kv?kye=a": "unknown parameter", "kv?key=a&to=b": "either", "kv?limit=-1": "negative", "kv?limit=x": "limit:", "kv?order=up": "asc or",
			"kv?cursor=AA": "cursor", "kv?since=5": "only to window", "kv?key=%zz": "escape", "windows?since=x": "milliseconds",
			"windows?key=a": "JSON of a int32",
		} {
			expect(stores+"/"+query, 400, want)
		}
		expect(stores+"/none", 404, "no store none")
		expect(stores+"/inner", 404, "no store inner")
		expect("GET /apps/other/stores/kv", 421, "not an instance")
		expect(`POST /apps/app/stores/kv/tasks {"partitions":[0],"limit":1,"later_field":1}`, 200, `"partition":0`)
		expect(`POST /apps/app/stores/kv/tasks {"partitions":"0"}`, 400, "invalid request")
		expect(`POST /apps/app/stores/kv/tasks {`, 400, "invalid request")
		c.instances[1].down.Store(true)
		c.instances[2].down.Store(true)
		expect(stores+"/kv", 503, "partitions [2]")
		c.instances[0].stopped.Store(true)
		expect(stores+"/kv", 421, "not running")
	})
}

// opaque is a value that only its serde can encode.
type opaque struct{ text string }

type opaqueSerde struct{}

func (opaqueSerde) Append(b []byte, _ string, v opaque) ([]byte, error) {
	return append(b, v.text...), nil
}
func (opaqueSerde) Decode(_ string, b []byte) (opaque, error) { return opaque{string(b)}, nil }

func checkText[T any](t *testing.T, s serde.Serde[T], v T, want string, parses bool) {
	t.Helper()
	stored := succeed(Encode(s, "", v))
	if got, err := format(untyped.SerdeOf(s), "", stored); got != want || err != nil {
		t.Errorf("format %v: %q, %v", v, got, err)
	}
	if got, err := parse(untyped.SerdeOf(s), "", want); parses && (string(got) != string(stored) || got == nil || err != nil) {
		t.Errorf("parse %s: %q, %v", want, got, err)
	}
}

func TestText(t *testing.T) {
	type name string
	checkText(t, serde.String(), "", "", true)
	checkText(t, serde.JSON[name](), "a b", "a b", true)
	checkText(t, serde.Int64(), 0x7b2261223a31307d, "8872761015506382973", true) // its bytes are JSON
	checkText(t, serde.Float64(), math.NaN(), "NaN", false)
	checkText(t, serde.Bytes(), []byte("é"), "é", true)
	checkText(t, serde.Bytes(), []byte("0x"), "0x3078", true)
	checkText(t, serde.Bytes(), []byte{0xff, 0}, "0xff00", true)
	checkText(t, serde.JSON[map[string]json.Number](), map[string]json.Number{"id": "9007199254740993"}, `{"id":9007199254740993}`, true)
	checkText(t, serde.SessionWindowed(serde.String()), serde.Windowed[string]{Key: "<", End: 2}, `{"Key":"<","Start":0,"End":2}`, true)
	checkText[opaque](t, opaqueSerde{}, opaque{`{"a":1}`}, `{"a":1}`, false)
	checkText[opaque](t, opaqueSerde{}, opaque{"a"}, "{text:a}", false)
	if got, err := format(untyped.SerdeOf(serde.String()), "", []byte("a\xff")); got != "0x61ff" || err == nil {
		t.Errorf("a string that is not UTF-8: %q, %v", got, err)
	}
}

func TestAddress(t *testing.T) {
	for a, want := range map[Address]string{
		{"127.0.0.1:0", ""}: "http://127.0.0.1:1", {"https://[::1]:0", ""}: "https://[::1]:1", {"https://:7", "a.test:8"}: "https://a.test:8",
		{"0.0.0.0:7", "https://a.test/"}: "https://a.test",
		{":7", ""}:                       "", {"0.0.0.0:7", ""}: "", {"7", ""}: "", {"", "a.test:8"}: "", {":7", "a.test/path"}: "",
		{":7", "ftp://a.test"}: "", {":7", "user@a.test"}: "",
	} {
		if got, _ := a.url("1"); got != want || (a.Check() == nil) != (want != "") {
			t.Errorf("%+v: %q, %v", a, got, a.Check())
		}
	}
}

func TestListenerIsGuarded(t *testing.T) {
	in, log := newCluster().instances[0], slog.New(slog.DiscardHandler)
	o := ServerOptions{Address: Address{Listen: "127.0.0.1:0"}, Metrics: http.NotFoundHandler(), Log: log}
	o.Properties = map[string]string{"rest.hosts": "lb.test"}
	s := succeed(in.Listen(t.Context(), o))
	var running sync.WaitGroup
	running.Go(func() { succeed(0, s.Run(t.Context())) })
	t.Cleanup(running.Wait)
	for _, tc := range []struct {
		method, path, host, origin string
		want                       int
	}{
		{"GET", "", "lb.test", "", 200},
		{"GET", "", "other.test", "", 403},
		{"POST", "/kv/tasks", "", "https://other.test", 403},
		{"POST", "/kv/tasks", "", "", 415},
	} {
		req := succeed(http.NewRequestWithContext(t.Context(), tc.method, s.URL+"/apps/app/stores"+tc.path, nil))
		req.Host = tc.host
		req.Header.Set("Origin", tc.origin)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if text := succeed(io.ReadAll(resp.Body)); resp.StatusCode != tc.want {
			t.Errorf("%+v: %d %s", tc, resp.StatusCode, text)
		}
		resp.Body.Close()
	}
	for want, change := range map[string]func(){
		"QueryListen=":        func() { o.Listen = strings.TrimPrefix(s.URL, "http://") },
		"needs a certificate": func() { o.Listen = "https://127.0.0.1:0" },
		"security.protocol":   func() { o.Properties["rest.login"] = "true" },
		"none.pem":            func() { o.Properties["ssl.truststore.location"] = t.TempDir() + "/none.pem" },
	} {
		o.Listen, o.Properties = "127.0.0.1:0", map[string]string{}
		change()
		if _, err := in.Listen(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
