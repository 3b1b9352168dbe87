package registry

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

func TestKilledRegistriesLoseNoID(t *testing.T) {
	t.Parallel()
	registerWhileKilling(t, rig.StartWeir(t).Addr())
}

func TestKilledRegistriesLoseNoIDOnKafka(t *testing.T) {
	t.Parallel()
	registerWhileKilling(t, strings.Join(rig.StartKafkaCluster(t, 1, func(m *rig.MultiBroker) {
		m.Nodes[0].Set("offsets.topic.replication.factor=1", "default.replication.factor=1", "min.insync.replicas=1",
			"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=1")
	}).Addrs(), ","))
}

// instance is a registry process and a client for it alone.
type instance struct {
	*rig.Process
	*sr.Client
}

func startInstance(t *testing.T, brokers string) instance {
	t.Helper()
	addr := rig.FreeAddr(t)
	transport := &http.Transport{MaxIdleConnsPerHost: 400}
	t.Cleanup(transport.CloseIdleConnections)
	client, err := sr.NewClient(sr.URLs("http://"+addr), sr.HTTPClient(&http.Client{Transport: transport, Timeout: time.Minute}))
	if err != nil {
		t.Fatal(err)
	}
	up := func() bool {
		_, err := client.Subjects(t.Context())
		return err == nil
	}
	return instance{rig.Spawn(t, up, "registry", "run", "-b", brokers, "--listen", addr), client}
}

// registerWhileKilling has 1,000 clients register at once, and kills an instance each time that some have been answered.
// Each client registers one schema after another until the last kill, so that every kill meets writes in progress.
func registerWhileKilling(t *testing.T, brokers string) {
	const clients = 1000
	kills := testkit.Size(3, 12)
	instances := []instance{startInstance(t, brokers), startInstance(t, brokers), startInstance(t, brokers)}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var answered, retried atomic.Int64
	var killing atomic.Bool
	killing.Store(true)
	answers := make([][]sr.SubjectSchema, clients)
	for c := range clients {
		running.Go(func() {
			for round := 0; round == 0 || killing.Load(); round++ {
				// Two clients send each schema, under different subjects, and must get the same id.
				text := fmt.Sprintf(`{"type":"record","name":"R","doc":"%d %d","fields":[]}`, c/2, round)
				a := sr.SubjectSchema{Subject: fmt.Sprint("s", c), Version: round + 1, Schema: sr.Schema{Schema: text}}
				for attempt := 0; ; attempt++ {
					var err error
					if a.ID, err = instances[(c+attempt)%3].RegisterSchema(ctx, a.Subject, a.Schema, -1, -1); err == nil {
						break
					}
					retried.Add(1)
					if !(env.Backoff{Min: 20 * time.Millisecond, Max: time.Second}).Wait(ctx, env.RealClock(), attempt) {
						t.Errorf("register %s: %v", a.Subject, err)
						return
					}
				}
				answers[c] = append(answers[c], a)
				answered.Add(1)
			}
		})
	}
	for k := range kills {
		before := answered.Load()
		rig.Wait(t, "registrations", func() bool { return answered.Load() >= before+50 })
		if instances[k%3].Kill(); k == kills-1 {
			killing.Store(false)
		}
		instances[k%3].Start()
	}
	running.Wait()
	t.Logf("%d registrations, %d kills, %d retries", answered.Load(), kills, retried.Load())
	for _, in := range append(instances, startInstance(t, brokers)) {
		checkAnswers(t, in, answers)
	}
}

// checkAnswers checks that an instance has exactly the answered versions, and that ids and schemas map one to one.
func checkAnswers(t *testing.T, in instance, answers [][]sr.SubjectSchema) {
	t.Helper()
	all, err := in.AllSchemas(sr.WithParams(t.Context(), sr.RawParams(url.Values{"limit": {"-1"}})))
	if err != nil {
		t.Fatal(err)
	}
	key := func(s sr.SubjectSchema) string {
		return fmt.Sprint(s.Subject, "/", s.Version, "=", s.ID, s.Schema.Schema)
	}
	stored, texts, ids := map[string]bool{}, map[int]string{}, map[string]int{}
	for _, s := range all {
		if text, ok := texts[s.ID]; ok && text != s.Schema.Schema {
			t.Fatalf("the id %d means %s and %s", s.ID, text, s.Schema.Schema)
		}
		if id, ok := ids[s.Schema.Schema]; ok && id != s.ID {
			t.Fatalf("%s has the ids %d and %d", s.Schema.Schema, id, s.ID)
		}
		stored[key(s)], texts[s.ID], ids[s.Schema.Schema] = true, s.Schema.Schema, s.ID
	}
	for _, ofClient := range answers {
		for _, a := range ofClient {
			if !stored[key(a)] {
				t.Fatalf("lost: %s", key(a))
			}
			delete(stored, key(a))
		}
	}
	if len(stored) > 0 {
		t.Errorf("%d versions were never answered: a retry has added a second one", len(stored))
	}
}
