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

func TestARefusedResultIsReplayedOnlyToAnotherTopic(t *testing.T) {
	o := newOffice(t)
	for _, topic := range []string{"dlq.billing", "billing.retry", "orders", "totals"} {
		o.topic(topic, 1)
	}
	result := letter(&kgo.Record{Topic: "orders", Value: []byte("42")}, "refused by totals")
	result.Headers = append(result.Headers, kgo.RecordHeader{Key: "dlq.truncated", Value: []byte("input")})
	o.put(result)
	held := object{"states": []string{"quarantined"}}
	for _, r := range []object{{"filter": held}, {"filter": held, "to_origin": true}, {"filter": held, "to_topic": "orders"}} {
		o.refused("POST", "/api/replays", r, http.StatusConflict, "--to-topic")
	}
	if p := o.replay(object{"filter": held, "to_topic": "totals"}); p.Sent != 1 {
		t.Fatalf("%+v", p)
	}
	if got := o.records("totals"); len(got) != 1 || string(got[0].Value) != "42" {
		t.Errorf("%v", got)
	}
}
