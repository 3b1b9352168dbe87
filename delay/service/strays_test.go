package service

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/delaytopics"
)

// notes keeps what is logged.
type notes struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (n *notes) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.Write(b)
}

func (n *notes) count(text string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Count(n.text.String(), text)
}

// TestATopicThatIsNoTierYet has the name of one, and a record waits in it. It is named until it is a tier.
func TestATopicThatIsNoTierYet(t *testing.T) {
	b := newBench(t)
	if _, err := kadm.NewClient(b.cl).CreateTopics(t.Context(), 1, -1, nil, "delay-4ms", "delay-5m", "delay-statistics"); err != nil {
		t.Fatal(err)
	}
	b.send(plain("delay-4ms", "tea", "delay.target.topic", "orders"))
	var log notes
	s, _ := b.serve(Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	mend := "weir delay topics create delay-4ms -b " + b.brokers[0]
	for _, want := range []string{mend, "delay-5m is no name of a tier"} {
		if _, text := callAPI(t, s, "GET", "/delay", ""); !strings.Contains(text, want) || strings.Contains(text, "statistics") {
			t.Errorf("want %q: %s", want, text)
		}
		if n := log.count(want); n != 1 {
			t.Errorf("%q is logged %d times", want, n)
		}
	}
	tier := delayformat.Tier{Topic: "delay-4ms", Delay: 4 * time.Millisecond, Target: "orders"}
	if err := delaytopics.Create(t.Context(), b.cl, []delayformat.Tier{tier}, delaytopics.Form{Partitions: 1, Replicas: -1}); err != nil {
		t.Fatal(err)
	}
	if r := b.arrivals(1)[0]; string(r.Value) != "tea" {
		t.Errorf("%s has arrived", r.Value)
	}
	if _, text := callAPI(t, s, "GET", "/delay", ""); strings.Contains(text, mend) || !strings.Contains(text, "delay-5m is") {
		t.Error(text)
	}
	if n := log.count("delay-5m is"); n != 1 {
		t.Errorf("delay-5m is logged %d times", n)
	}
}
