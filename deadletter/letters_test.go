package deadletter_test

import (
	"encoding/binary"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
)

func pairs(texts ...string) []kgo.RecordHeader {
	var all []kgo.RecordHeader
	for i := 0; i < len(texts); i += 2 {
		all = append(all, kgo.RecordHeader{Key: texts[i], Value: []byte(texts[i+1])})
	}
	return all
}

// TestFiveDialects reads the letters of five systems, and what is none, from one topic.
func TestFiveDialects(t *testing.T) {
	o := newOffice(t)
	o.topic("all-dlq", 1)
	o.topic("elsewhere", 1)
	four := string(binary.BigEndian.AppendUint32(nil, 4))
	weir := letter(&kgo.Record{Topic: "orders", Value: []byte("weir")}, "boom")
	weir.Topic = "all-dlq"
	put := func(value string, h []kgo.RecordHeader) *kgo.Record {
		return &kgo.Record{Topic: "all-dlq", Value: []byte(value), Headers: append(pairs("trace", value), h...)}
	}
	o.put(weir,
		put("connect", pairs("__connect.errors.topic", "orders", "__connect.errors.partition", "4", "__connect.errors.connector.name", "sink", "__connect.errors.exception.class.name", "E")),
		put("streams", pairs("__streams.errors.topic", "orders", "__streams.errors.partition", "4", "__streams.errors.exception", "E")),
		put("share", pairs("__dlq.errors.topic", "orders", "__dlq.errors.partition", "4", "__dlq.errors.group", "workers", "__dlq.errors.message", "m")),
		put("spring", pairs("kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", four, "kafka_dlt-exception-fqcn", "E")),
		put("none", nil),
	)
	var topics []struct {
		Name    string
		Letters int
		Writers []string `json:"written_by"`
	}
	o.get("/api/topics", &topics)
	if len(topics) != 1 || topics[0].Letters != 6 || strings.Join(topics[0].Writers, " ") != "weir connect streams share spring none" {
		t.Fatalf("%+v", topics)
	}
	var groups struct{ Kinds, Letters int }
	if o.get("/api/groups", &groups); groups.Kinds != 4 || groups.Letters != 6 {
		t.Errorf("%+v", groups) // three of them know the class E, and no more
	}
	o.refused(http.MethodPost, "/api/replays", object{}, http.StatusConflict, "5 letters (connect sink, streams, share workers, spring, none) name no group that takes them back")
	o.refused(http.MethodPost, "/api/replays", object{"to_origin": true}, http.StatusConflict, "1 letters (none) do not say which topic they came from")
	if p := o.replay(object{"to_topic": "elsewhere"}); p.Sent != 6 {
		t.Fatalf("%+v", p)
	}
	for _, r := range o.records("elsewhere") {
		got, value := headersOf(r), string(r.Value)
		switch {
		case value == "weir":
		case value == "none" && got == "trace=none dlq.replays=1 dlq.replayed.from=all-dlq/0/5":
		case value != "none" && strings.HasPrefix(got, "trace="+value+" dlq.origin.topic=orders dlq.origin.partition=4 dlq.replays=1 dlq.replayed.from=all-dlq/0/"):
		default:
			t.Errorf("%s has the headers %s", value, got)
		}
	}
}

// TestMend changes a letter, whose record is then sent with the change.
func TestMend(t *testing.T) {
	o := newOffice(t)
	o.topic("dlq.billing", 1)
	o.topic("billing.retry", 1)
	o.put(letter(&kgo.Record{Topic: "orders", Offset: 5, Key: []byte("k"), Value: []byte(`{"price": "4,50"}`), Headers: pairs("a", "1", "a", "2")}, "bad price"))
	const at = "/api/letters/dlq.billing/0/0"
	o.refused(http.MethodPost, at, object{}, http.StatusBadRequest, "nothing changes")
	o.refused(http.MethodPost, at, object{"value": 7}, http.StatusBadRequest, "want a text, null")
	o.refused(http.MethodPost, at, object{"headers": []object{{"key": "dlq.id", "value": "x"}}}, http.StatusBadRequest, "own headers alone")
	o.refused(http.MethodPost, "/api/letters/dlq.billing/0/7", object{"value": "x"}, http.StatusNotFound, "does not exist")
	var mended struct{ Letter string }
	o.post(at, object{"value": `{"price": 4.50}`, "headers": []object{{"key": "b", "value": nil}}}, &mended)
	o.refused(http.MethodPost, at, object{"value": "again"}, http.StatusConflict, "is edited; only open ones")
	o.refused(http.MethodPost, "/api/letters/"+mended.Letter, object{"value": strings.Repeat("x", 2<<20)}, http.StatusConflict, "the letter is as it was")

	var list struct {
		Total   int
		Letters []struct{ Letter, Message string }
	}
	if o.get("/api/letters", &list); list.Total != 1 || list.Letters[0].Letter != mended.Letter || list.Letters[0].Message != "bad price" {
		t.Fatalf("%+v", list)
	}
	if p := o.replay(object{}); p.Sent != 1 {
		t.Fatalf("%+v", p)
	}
	r := o.records("billing.retry")[0]
	if string(r.Value) != `{"price": 4.50}` || string(r.Key) != "k" || !strings.HasPrefix(headersOf(r), "b= dlq.origin.topic=orders dlq.origin.partition=0 dlq.origin.offset=5") || r.Headers[0].Value != nil {
		t.Errorf("%s %s %s", r.Key, r.Value, headersOf(r))
	}
	if all := o.records("dlq.billing"); string(all[0].Value) != `{"price": "4,50"}` {
		t.Error("the record as it came is lost")
	}
}

// TestPurgeByIDLeavesEarlierLetters alone, with their states, whether the named letter is done or not.
func TestPurgeByIDLeavesEarlierLetters(t *testing.T) {
	o := newOffice(t)
	o.topic("dlq.billing", 1)
	for _, value := range []string{"resolved", "open", "purged", "open too"} {
		o.put(letter(&kgo.Record{Topic: "orders", Value: []byte(value)}, "boom"))
	}
	o.post("/api/states", object{"state": "resolved", "filter": object{"letters": []string{"dlq.billing/0/0", "dlq.billing/0/2"}}}, nil)
	for _, id := range []string{"dlq.billing/0/3", "dlq.billing/0/2"} {
		var done struct{ Deleted int }
		o.post("/api/purge", object{"filter": object{"letters": []string{id}}}, &done)
		var topics []struct{ States map[string]int }
		o.get("/api/topics", &topics)
		if left := len(o.records("dlq.billing")); done.Deleted != 0 || left != 4 || topics[0].States["open"] != 2 {
			t.Errorf("after purging %s: %d deleted, %d left, states %v", id, done.Deleted, left, topics[0].States)
		}
	}
}

// TestPurge deletes letters from the disk, and no others.
func TestPurge(t *testing.T) {
	o := newOffice(t)
	o.topic("dlq.billing", 1)
	for _, value := range []string{"a", "secret", "b", "secret too", "c"} {
		o.put(letter(&kgo.Record{Topic: "orders", Value: []byte(value)}, "boom"))
	}
	left := func() string {
		var values []string
		for _, r := range o.records("dlq.billing") {
			values = append(values, string(r.Value))
		}
		return strings.Join(values, ",")
	}
	var done struct{ Letters, Deleted, Waiting int }
	o.post("/api/states", object{"state": "resolved", "filter": object{"letters": []string{"dlq.billing/0/0"}}}, nil)
	o.post("/api/states", object{"state": "quarantined", "filter": object{"letters": []string{"dlq.billing/0/2"}}}, nil)
	if o.post("/api/purge", object{"dry_run": true}, &done); done.Letters != 1 || left() != "a,secret,b,secret too,c" {
		t.Fatalf("%+v, %s", done, left())
	}
	if o.post("/api/purge", object{}, &done); done.Deleted != 1 || left() != "secret,b,secret too,c" {
		t.Fatalf("%+v, %s", done, left())
	}
	secret := object{"text": "secret", "states": []string{"all"}}
	if o.post("/api/purge", object{"filter": secret}, &done); done.Letters != 2 || done.Deleted != 1 || done.Waiting != 1 || left() != "b,secret too,c" {
		t.Fatalf("%+v, %s", done, left())
	}
	if o.post("/api/purge", object{"filter": secret, "erase": true}, &done); done.Waiting != 0 || left() != "c,b" {
		t.Fatalf("%+v, %s", done, left())
	}
	var topics []struct {
		Letters int
		States  map[string]int
	}
	o.get("/api/topics", &topics)
	if diff := cmp.Diff(map[string]int{"open": 1, "quarantined": 1}, topics[0].States); diff != "" {
		t.Error(diff)
	}
}

// TestATopicMadeAnew: what became of a letter says nothing about another one at the same place.
func TestATopicMadeAnew(t *testing.T) {
	o := newOffice(t)
	var list struct {
		Letters []struct{ State, Message string }
	}
	for _, message := range []string{"first", "second"} {
		o.topic("dlq.billing", 1)
		o.put(letter(&kgo.Record{Topic: "orders", Value: []byte("x")}, message))
		o.get("/api/letters", &list)
		if len(list.Letters) != 1 || list.Letters[0].State != "open" || list.Letters[0].Message != message {
			t.Fatalf("%+v", list)
		}
		o.post("/api/states", object{"state": "resolved"}, nil)
		if _, err := o.adm.DeleteTopic(o.ctx, "dlq.billing"); err != nil {
			t.Fatal(err)
		}
		o.cl.PurgeTopicsFromClient("dlq.billing")
		if o.get("/api/letters?state=all", &list); len(list.Letters) != 0 {
			t.Fatalf("%+v", list)
		}
	}
}

// TestOtherPagesDoNoHarm: the page of another site runs in the browser of somebody who reaches this one.
func TestOtherPagesDoNoHarm(t *testing.T) {
	o := newOffice(t)
	for _, test := range []struct {
		method, path, host string
		headers            []string
		status             int
	}{
		{"POST", "/api/purge", "localhost:8085", []string{"Content-Type", "application/json", "Origin", "http://evil.example"}, 403},
		{"POST", "/api/purge", "localhost:8085", []string{"Content-Type", "application/json", "Sec-Fetch-Site", "cross-site"}, 403},
		{"POST", "/api/purge", "localhost:8085", []string{"Content-Type", "text/plain"}, 415}, // a form of an old browser
		{"DELETE", "/api/replays/1", "localhost:8085", []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"GET", "/api/letters", "evil.example", nil, 403}, // a name that suddenly means this address
		{"GET", "/api/letters", "127.0.0.1:8085", nil, 200},
		{"GET", "/api/letters", "[::1]:8085", nil, 200},
		{"POST", "/api/purge", "localhost:8085", []string{"Content-Type", "application/json", "Sec-Fetch-Site", "same-origin"}, 200},
		{"GET", "/api/nothing", "localhost", nil, 404},
		{"PUT", "/api/letters", "localhost", nil, 404},
	} {
		r := httptest.NewRequest(test.method, test.path, strings.NewReader("{}"))
		r.Host = test.host
		for i := 0; i < len(test.headers); i += 2 {
			r.Header.Set(test.headers[i], test.headers[i+1])
		}
		w := httptest.NewRecorder()
		o.handler.ServeHTTP(w, r)
		if w.Code != test.status {
			t.Errorf("%s %s at %s %v: %d %s", test.method, test.path, test.host, test.headers, w.Code, w.Body)
		}
	}
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Host = "localhost"
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, r)
	if policy := w.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "script-src 'sha256-") || strings.Contains(policy, "unsafe") || !strings.Contains(w.Body.String(), "Dead letters") {
		t.Errorf("%d %s", w.Code, policy)
	}
}

// TestWatch: lists tell which letters are new.
func TestWatch(t *testing.T) {
	o := newOffice(t)
	o.topic("dlq.billing", 1)
	var list struct {
		Letters []struct {
			Message string
			Time    int64 `json:"time_ms"`
		}
		Last int64
	}
	o.put(letter(&kgo.Record{Topic: "orders"}, "old"))
	o.get("/api/letters?limit=0", &list)
	o.put(letter(&kgo.Record{Topic: "orders"}, "new"))
	path := "/api/letters?after=" + string(rune('0'+list.Last))
	if o.get(path, &list); len(list.Letters) != 1 || list.Letters[0].Message != "new" || time.Since(time.UnixMilli(list.Letters[0].Time)) > time.Minute {
		t.Errorf("%+v", list)
	}
	for _, path := range []string{"/api/letters?after=x", "/api/letters?state=lost", "/api/letters?since_ms=5&until_ms=4", "/api/letters?letter=x", "/api/letters/dlq.billing/x/0", "/api/export?state=lost"} {
		o.refused(http.MethodGet, path, nil, http.StatusBadRequest, "")
	}
}
