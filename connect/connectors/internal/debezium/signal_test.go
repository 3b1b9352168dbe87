package debezium

import (
	"log/slog"
	"testing"
)

func TestOffsetKeepsHowASignalWantsATableRead(t *testing.T) {
	var q Queue
	target := SignalTarget{Log: slog.New(slog.DiscardHandler), Tables: func() ([]string, error) { return []string{"s.t"}, nil }}
	data := `{"data-collections": ["s.t"], "type": "BLOCKING", "surrogate-key": "code"}`
	if err := q.Execute(Signal{Type: "execute-snapshot", Data: data}, target); err != nil {
		t.Fatal(err)
	}
	offset := map[string]any{}
	q.AddTo(offset)
	if r := ParseQueue(offset).Requests[0]; r.SurrogateKey != "code" || !r.Blocking {
		t.Errorf("got %+v", r)
	}
}
