package deadletter_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestATruncatedLetterIsReplayedOnlyWhenItIsWholeAgain(t *testing.T) {
	o := newOffice(t)
	o.topic("dlq.billing", 1)
	o.topic("billing.retry", 1)
	cut := letter(&kgo.Record{Topic: "orders", Value: []byte("the sta")}, "too large")
	cut.Headers = append(cut.Headers, kgo.RecordHeader{Key: "dlq.truncated", Value: []byte("value")})
	o.put(cut, letter(&kgo.Record{Topic: "orders", Value: []byte("small")}, "wrong"))
	if p := o.replay(object{}); p.Sent != 1 {
		t.Fatalf("%+v", p)
	}
	o.refused("POST", "/api/replays", object{"filter": object{"states": []string{"quarantined"}}}, http.StatusConflict, "truncated: value")
	o.post("/api/letters/dlq.billing/0/0", object{"value": "the start and the rest"}, &object{})
	if p := o.replay(object{}); p.Sent != 1 {
		t.Fatalf("%+v", p)
	}
	if got := o.records("billing.retry"); len(got) != 2 || string(got[1].Value) != "the start and the rest" {
		t.Errorf("%v", got)
	}
}
