package service

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/redelivery/delaytopics"
)

// TestAnUnlistedTierStopsItsPartition checks that a service does not skip the pending records of a tier that is missing
// from the list, and that it resumes after each remedy that its error names.
func TestAnUnlistedTierStopsItsPartition(t *testing.T) {
	for _, name := range []string{"new index", "same index", "topic deleted"} {
		t.Run(name, func(t *testing.T) {
			b, dir := newFixture(t), t.TempDir()
			_, stop := b.serve(Config{Dir: dir})
			write := b.writer()
			write("delay-5min", 0, "", "pending", "delay.ms", "3000")
			due := time.Now().Add(3 * time.Second)
			write("delay-5min", 0, "", "before", "delay.ms", "0")
			b.expect("before")
			stop()
			tombstone := &kgo.Record{Topic: delayformat.TierTopic, Key: []byte("delay-5min")}
			if err := b.cl.ProduceSync(t.Context(), tombstone).FirstErr(); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Until(due))
			write("delay-1min", 0, "", "later", "delay.ms", "0") // sending it moves the sent position past "pending"
			if name != "same index" {
				dir = t.TempDir()
			}
			s, _ := b.serve(Config{Dir: dir})
			awaitHealth(t, s, false, "weir delay topics create delay-5min --target")

			if name == "topic deleted" {
				if _, err := kadm.NewClient(b.cl).DeleteTopic(t.Context(), "delay-5min"); err != nil {
					t.Fatal(err)
				}
				b.expect("later")
			} else {
				tiers := []delayformat.Tier{{Topic: "delay-5min", Delay: 5 * time.Minute, Target: "orders"}}
				if err := delaytopics.Create(t.Context(), b.cl, tiers, delaytopics.Options{Partitions: 4, Replicas: -1}); err != nil {
					t.Fatal(err)
				}
				b.expect("pending", "later")
			}
			awaitHealth(t, s, true, "")
		})
	}
}

// awaitHealth waits until the health check has the given result and its response contains want.
func awaitHealth(t *testing.T, s *Service, healthy bool, want string) {
	t.Helper()
	for deadline := time.Now().Add(15 * time.Second); ; <-time.After(20 * time.Millisecond) {
		status, text := callAPI(t, s, "GET", "/healthz", "")
		if (status == 200) == healthy && strings.Contains(text, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("/healthz returns %d %q, want healthy=%t and %q", status, text, healthy, want)
		}
	}
}
