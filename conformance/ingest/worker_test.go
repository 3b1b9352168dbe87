package ingest

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

func TestInAWorker(t *testing.T) { testInAWorker(t, rig.StartWeir(t)) }

func TestOnKafka(t *testing.T) {
	cluster := rig.StartSecureKafka(t)
	// After a kill, a single broker of Kafka 4.4 can log a prepared transaction as complete without writing its markers. No reader passes it then.
	t.Run("oracle", func(t *testing.T) { runOracle(t, cluster, *firstSeed, false) })
	t.Run("worker", func(t *testing.T) { testInAWorker(t, cluster) })
}

func testInAWorker(t *testing.T, cluster *rig.Cluster) {
	w := startWorker(t, cluster, "exactly.once.source.support=disabled")
	for name, test := range map[string]func(*testing.T, *rig.Worker){
		"failing events": testFailingEvents, "TLS and a token": testTLSAndAToken, "reset": testReset, "compacted topic": testACompactedTopic,
	} {
		t.Run(name, func(t *testing.T) { test(t, w) })
	}
	t.Run("topic of the keys", func(t *testing.T) { testTheTopicOfTheKeys(t, w) }) // last, since its task fails
}

// Good requests share their batches with those that a transform, the producer or the broker rejects.
func testFailingEvents(t *testing.T, w *rig.Worker) {
	e := create(t, w, "picky", "tasks.max=3", "time.field=at", "http.max.body.bytes=4000000",
		"transforms=cast,drop", "transforms.cast.type=Cast$Value", "transforms.cast.spec=n:int32", "http.headers=Drop",
		"transforms.drop.type=Filter", "transforms.drop.predicate=marked", "predicates=marked",
		"predicates.marked.type=HasHeaderKey", "predicates.marked.name=http.header.drop")
	limit := map[string]*string{"message.timestamp.after.max.ms": new("1000")}
	if err := kafka.AlterTopic(t.Context(), kadm.NewClient(e.kafka), e.name, 0, limit, nil); err != nil {
		t.Fatal(err)
	}
	at := func(offset time.Duration) string {
		return fmt.Sprintf(`{"n":-1} {"at":%d}`, time.Now().Add(offset).UnixMilli())
	}
	e.want(422, "the topic would delete the record", at(-8*24*time.Hour))
	e.want(422, "further ahead than the topic allows", at(48*time.Hour))
	var good []string
	var group sync.WaitGroup
	for n := range 40 {
		good = append(good, fmt.Sprintf(`{"n":%d,"price":0.1000000000000000000010}`, n))
		body, key := good[n], fmt.Sprint(n)
		group.Go(func() {
			switch n % 4 {
			case 0:
				e.want(422, "event 2 cannot be stored", `{"n":-1} {"n":"many"}`, "Idempotency-Key", key)
			case 1:
				e.want(422, "check the event's time", at(55*time.Second), "Idempotency-Key", key) // so near that only the broker checks it
			case 2:
				e.want(200, "", `{"n":-1}`, "Drop", "yes")
			}
			e.want(200, `{"events":1}`, body, "Idempotency-Key", key)
		})
	}
	group.Wait()
	e.want(422, "max.message.bytes", `{"noise":"`+base64.StdEncoding.EncodeToString(testkit.Noise(2<<20))+`"}`)
	e.want(200, "", `{"n":-1}`, "Drop", "yes")
	good = append(good, fmt.Sprintf(`{"at":%d,"n":1}`, time.Now().Add(-6*24*time.Hour).Unix()))
	e.want(200, "", good[len(good)-1])
	e.wantOnce(good)
	if status := e.request(http.MethodGet, "/status", nil); strings.Count(status, "RUNNING") != 2 || w.Printed("task failed")+w.Printed("reads its records again") > 0 {
		t.Errorf("want one task that has never failed, got %s", status)
	}
}

func testACompactedTopic(t *testing.T, w *rig.Worker) {
	e := create(t, w, "compacted", "key.field=id")
	if err := kafka.AlterTopic(t.Context(), kadm.NewClient(e.kafka), e.name, 0, map[string]*string{"cleanup.policy": new("compact")}, nil); err != nil {
		t.Fatal(err)
	}
	rig.Wait(t, "the broker to apply that", func() bool { status, _ := e.post(t.Context(), `{}`); return status == http.StatusUnprocessableEntity })
	e.want(422, "event 2 cannot be stored: a compacted topic accepts no event without a key", `{"id":1} {}`)
	e.want(200, "", `{"id":1}`)
}

func testTLSAndAToken(t *testing.T, w *rig.Worker) {
	const token = "token-of-the-senders"
	ca, addr := rig.NewCA(t), rig.FreeAddr(t)
	e := create(t, w, "secured")
	e.request(http.MethodPatch, "/config", map[string]string{
		"http.listen": "https://" + addr, "ssl.keystore.location": ca.Issue(t, "events"), "http.auth": "bearer", "http.auth.secret": token,
	})
	e.awaitListener(false)
	e.url, e.client.Transport = "https://"+addr, &http.Transport{TLSClientConfig: ca.TLS()}
	e.awaitListener(true)
	e.want(401, "token", `{"n":1}`, "Authorization", "Bearer "+token+"-2")
	e.want(200, "", `{"n":2}`, "Authorization", "Bearer "+token)
	e.wantOnce([]string{`{"n":2}`})
	for _, path := range []string{"", "/config", "/status", "/tasks"} {
		if text := e.request(http.MethodGet, path, nil); strings.Contains(text, token) || w.Printed(token) > 0 {
			t.Errorf("the token is in the log, or in %s", text)
		}
	}
}

func testReset(t *testing.T, w *rig.Worker) {
	e := create(t, w, "reset")
	e.want(200, `{"events":1}`, `{}`, "Idempotency-Key", "k")
	if offsets := e.request(http.MethodGet, "/offsets", nil); !strings.Contains(offsets, `"offsets":[]`) {
		t.Errorf("the keys are listed: %s", offsets)
	}
	e.request(http.MethodPut, "/stop", nil)
	e.awaitListener(false)
	rig.Wait(t, "the reset", func() bool {
		status, _ := w.Request(http.MethodDelete, "/connectors/reset/offsets", nil)
		return status == http.StatusOK
	})
	e.request(http.MethodPut, "/resume", nil)
	e.awaitListener(true)
	e.want(200, `{"events":1}`, `{}`, "Idempotency-Key", "k")
	e.wantOnce([]string{`{}`, `{}`})
}

// keysTopic is the journal of the connector named keys.
const keysTopic = "__connect.ingest.keys.b1825839"

func testTheTopicOfTheKeys(t *testing.T, w *rig.Worker) {
	e := create(t, w, "keys")
	e.want(200, `{"events":1}`, `{}`, "Idempotency-Key", "k")
	adm := kadm.NewClient(e.kafka)
	e.request(http.MethodPatch, "/config", map[string]string{"idempotency.window.ms": "86400000"})
	rig.Wait(t, "a retention of 25 hours", func() bool {
		described, _ := adm.DescribeTopicConfigs(t.Context(), keysTopic)
		return len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
			return c.Key == "retention.ms" && c.MaybeValue() == "90001000"
		})
	})
	e.awaitListener(true)
	e.want(200, "duplicate", `{}`, "Idempotency-Key", "k")
	e.want(200, `{"events":1}`, `{"n":1}`, "Idempotency-Key", "l") // with the new window, its commit packs the first key
	e.request(http.MethodPut, "/pause", nil)
	e.awaitListener(false)
	e.request(http.MethodPut, "/resume", nil)
	e.awaitListener(true)
	e.want(200, "duplicate", `{}`, "Idempotency-Key", "k")
	if _, err := kafka.Check(adm.DeleteRecords(t.Context(), kadm.Offsets{keysTopic: {1: {Topic: keysTopic, Partition: 1, At: -1}}})); err != nil {
		t.Fatal(err)
	}
	e.request(http.MethodPost, "/restart?includeTasks=true", nil)
	rig.Wait(t, "the task to fail", func() bool {
		return strings.Contains(e.request(http.MethodGet, "/status", nil), "has lost the connector's state")
	})
	e.request(http.MethodDelete, "", nil)
	e.wantOnce([]string{`{}`, `{"n":1}`})
}

// The test writes packs in their stored form, since sending so many requests would take an hour.
func TestATaskStartsWithManyKeys(t *testing.T) {
	w := startWorker(t, rig.StartWeir(t))
	e, keys := create(t, w, "keys"), testkit.Size(10_000, 3_600_000)
	e.want(200, `{"events":1}`, `{}`, "Idempotency-Key", "first")
	w.Stop()
	var packs []*kgo.Record
	for n := range keys {
		if n%keysInAPack == 0 {
			packs = append(packs, &kgo.Record{Topic: keysTopic, Partition: 1})
		}
		pack, sum := packs[len(packs)-1], sha256.Sum256([]byte(strconv.Itoa(n)))
		pack.Value = binary.BigEndian.AppendUint32(append(pack.Value, sum[:12]...), crc32.ChecksumIEEE([]byte(`{}`)))
		pack.Value = binary.BigEndian.AppendUint32(pack.Value, uint32(time.Now().Unix()))
	}
	if err := kafka.Produce(t.Context(), rig.NewClient(t, []string{w.Broker}, kgo.RecordPartitioner(kgo.ManualPartitioner())), packs...); err != nil {
		t.Fatal(err)
	}
	w.Start()
	e.awaitListener(true)
	t.Logf("with %d keys, the worker listens after %s of CPU time", keys, rig.CPUTime(t, w.PID()))
	for _, key := range []string{"first", "0", strconv.Itoa(keys / 2), strconv.Itoa(keys - 1)} {
		e.want(200, "duplicate", `{}`, "Idempotency-Key", key)
	}
	e.want(200, `{"events":1}`, `{}`, "Idempotency-Key", strconv.Itoa(keys))
}

func TestInWeirDev(t *testing.T) {
	broker, api := rig.FreeAddr(t), rig.FreeAddr(t)
	dev := rig.Spawn(t, func() bool { return true }, "dev", "--data", testkit.Dir(t), "--free-ports", "--listen", broker, "--connect-listen", api)
	cluster := &rig.Cluster{Properties: map[string]string{"bootstrap.servers": broker}}
	e := create(t, &rig.Worker{Process: *dev, Cluster: cluster, Broker: broker, URL: "http://" + api}, "events")
	e.want(200, `{"events":2}`, `[{"n": 1.10}, {}]`)
	e.wantOnce([]string{`{"n": 1.10}`, `{}`})
}
