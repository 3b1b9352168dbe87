//go:build integration

package connect

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/connectors/httpsource"
	"github.com/weirstream/weir/connect/internal/journal"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testcluster/logintest"
)

// webhook is the HTTP source named hook.
type webhook struct {
	*restClient

	addr, journal string
}

func createWebhook(u *restClient, config map[string]string) webhook {
	u.t.Helper()
	addr, err := env.FreeAddr()
	if err != nil {
		u.t.Fatal(err)
	}
	config["connector.class"], config["topic"], config["http.listen"], config["http.auth"] = "http-source", "events", addr, "none"
	u.want(201, "PUT", "/connectors/hook/config", config)
	return webhook{u, addr, journal.TopicName("weir-connect", "hook")}
}

// post sends an event, and returns the response, or "" if there is none.
func (w webhook) post(key string) string { return w.postEvent(key, "{}") }

func (w webhook) postEvent(key, event string) string {
	req, _ := http.NewRequestWithContext(w.t.Context(), http.MethodPost, "http://"+w.addr, strings.NewReader(event))
	req.Header.Set("Idempotency-Key", key)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Sprintf("%d %s", resp.StatusCode, text)
	}
	return string(text)
}

func (w webhook) waitForResponse(want string) {
	w.t.Helper()
	got := ""
	w.waitUntil("response", func() bool { got = w.post("k"); return strings.Contains(got, `"events"`) })
	if strings.TrimSpace(got) != want {
		w.t.Fatalf("got %s, want %s", got, want)
	}
}

func (w webhook) waitForFailure(want string) {
	w.t.Helper()
	w.waitUntil("failure with "+want, func() bool {
		_, status := w.request("GET", "/connectors/hook/status", nil)
		return strings.Contains(status, "FAILED") && strings.Contains(status, want)
	})
}

// The worker restarts the failed task by itself.
func TestIdempotencyKeysInAnotherClusterNeedTheirACLs(t *testing.T) {
	u := startWorker(t, startBroker(t), nil)
	c := logintest.Start(t, "source")
	c.CreateTopics("events")
	c.AllowGroupsAndTransactions("source")
	c.Allow("source", "Write", "events")
	config := map[string]string{}
	for key, value := range c.Broker.Properties("source") {
		config["producer.override."+key] = value
	}
	w := createWebhook(u, config)
	c.Allow("source", "Read Write Create", w.journal)
	w.waitForFailure("cannot run without its offsets")

	c.Allow("source", "Read Write Create", "connect-offsets")
	w.waitForResponse(`{"events":1}`)
	u.want(200, "PATCH", "/connectors/hook/config", map[string]string{"idempotency.window.ms": "86400000"})
	w.waitForFailure("grant the connector's user AlterConfigs")

	c.Allow("source", "AlterConfigs", w.journal)
	w.waitForResponse(`{"events":1,"duplicate":true}`)
}

// The worker's user may at first not read the topic's limits either.
func TestAWebhookWithItsOwnLoginNamesItsACLsAndRefusesOldEvents(t *testing.T) {
	c := logintest.Start(t, "worker", "source")
	c.CreateTopics("events")
	keys := journal.TopicName("weir-connect", "hook")
	c.AllowGroupsAndTransactions("worker")
	c.Allow("worker", "Read Write Create DescribeConfigs AlterConfigs", "connect-configs", "connect-offsets", "connect-status", keys)
	c.AllowGroupsAndTransactions("source")
	c.Allow("source", "Write", "events", "connect-offsets")
	properties, config := c.Broker.Properties("worker"), map[string]string{"time.field": "at"}
	for key, value := range c.Broker.Properties("source") {
		config["producer.override."+key] = value
	}
	w := createWebhook(startWorker(t, properties["bootstrap.servers"], properties), config)
	w.waitForFailure("Read and Write on it")
	c.Allow("source", "Read Write", keys)
	w.waitForResponse(`{"events":1}`)

	const old = `{"at":"2020-01-01T00:00:00Z"}`
	if got := w.postEvent("old", old); !strings.HasPrefix(got, "503") || !strings.Contains(got, "grant DescribeConfigs") {
		t.Fatalf("with unknown limits, got %s", got)
	}
	c.Allow("worker", "DescribeConfigs", "events")
	got := ""
	w.waitUntil("the limits", func() bool { got = w.postEvent("old", old); return !strings.HasPrefix(got, "503") })
	if !strings.HasPrefix(got, "422") || !strings.Contains(got, "so old") {
		t.Errorf("got %s", got)
	}
}

func TestIdempotencyKeysThatTheUserCannotReadStopTheFirstStart(t *testing.T) {
	c := logintest.Start(t, "source")
	c.AllowGroupsAndTransactions("source")
	c.Allow("source", "Write", "events", "connect-offsets", journal.TopicName("weir-connect", "hook"))
	properties, config := c.Broker.Properties(testcluster.Admin), map[string]string{}
	for key, value := range c.Broker.Properties("source") {
		config["producer.override."+key] = value
	}
	createWebhook(startWorker(t, properties["bootstrap.servers"], properties), config).waitForFailure("Read and Write on it")
}

// After a deletion, the producer has the broker create the topic again, which must not hide that the keys are gone.
func TestIdempotencyKeysThatAreLostAreMissedUntilAReset(t *testing.T) {
	for _, test := range []struct{ loss, partitions string }{{"delete", "1"}, {"delete", "3"}, {"purge", "1"}} {
		t.Run(test.loss+test.partitions, func(t *testing.T) {
			t.Parallel()
			broker := testcluster.StartWith(t, map[string]string{"num.partitions": test.partitions})[0]
			w := createWebhook(startWorker(t, broker, nil), map[string]string{})
			w.waitForResponse(`{"events":1}`)
			cl, err := kgo.NewClient(kgo.SeedBrokers(broker))
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			if test.loss == "delete" {
				_, err = kadm.NewClient(cl).DeleteTopic(t.Context(), w.journal)
			} else {
				_, err = kadm.NewClient(cl).DeleteRecords(t.Context(), kadm.Offsets{w.journal: {0: {Topic: w.journal, At: 1}}})
			}
			if err != nil {
				t.Fatal(err)
			}
			if w.post("l"); test.loss == "purge" {
				w.want(200, "PATCH", "/connectors/hook/config", map[string]string{"key.field": "id"})
			}
			w.waitForFailure("has lost")
			w.request("PUT", "/connectors/hook/stop", nil)
			w.waitUntil("reset", func() bool {
				status, _ := w.request("DELETE", "/connectors/hook/offsets", nil)
				return status == http.StatusOK
			})
			w.request("PUT", "/connectors/hook/resume", nil)
			w.waitForResponse(`{"events":1}`)
			w.waitForResponse(`{"events":1,"duplicate":true}`)
		})
	}
}

// Whenever one of them paused or restarted, the other would acknowledge its events, and store them in the wrong topic.
func TestTwoWebhooksCannotShareAnAddress(t *testing.T) {
	w := createWebhook(startWorker(t, startBroker(t), nil), map[string]string{})
	w.waitForResponse(`{"events":1}`)
	w.request("PUT", "/connectors/hook/pause", nil)
	_, port, _ := strings.Cut(w.addr, ":")
	for _, host := range []string{"127.0.0.1", "localhost", "0.0.0.0", "", "[::]"} {
		config := map[string]string{"connector.class": "http-source", "topic": "other", "http.listen": host + ":" + port, "http.auth": "none"}
		if status, text := w.request("PUT", "/connectors/other/config", config); status != 400 || !strings.Contains(text, "connector hook") {
			t.Errorf("%s: got %d %s", host, status, text)
		}
	}
	w.want(201, "POST", "/connectors", map[string]any{"name": "apart", "initial_state": "STOPPED", "config": map[string]string{
		"connector.class": "http-source", "topic": "other", "http.listen": "127.0.0.2:" + port, "http.auth": "none",
	}})
	w.want(400, "PATCH", "/connectors/apart/config", map[string]string{"http.listen": w.addr})
	w.want(200, "PATCH", "/connectors/hook/config", map[string]string{"key.field": "id"})
}

func TestIdempotencyKeysCanHaveTheLongestWindow(t *testing.T) {
	keys := httpsource.Source(env.Env{}).Keys
	window := keys[slices.IndexFunc(keys, func(k plugin.Key) bool { return k.Name == "idempotency.window.ms" })]
	broker := startBroker(t)
	w := createWebhook(startWorker(t, broker, nil), map[string]string{window.Name: fmt.Sprint(*window.Max)})
	w.waitForResponse(`{"events":1}`)
	w.stop()
	w.restClient = startWorker(t, broker, nil)
	w.waitForResponse(`{"events":1,"duplicate":true}`)
}

func TestIdempotencyKeysWhoseTopicCannotBeCompletedNameTheRemedy(t *testing.T) {
	c := logintest.Start(t, "worker")
	keys := journal.TopicName("weir-connect", "hook")
	c.CreateTopics("events", keys)
	c.AllowGroupsAndTransactions("worker")
	c.Allow("worker", "Read Write Create DescribeConfigs AlterConfigs", "connect-configs", "connect-offsets", "connect-status", "events", keys)
	properties := c.Broker.Properties("worker")
	w := createWebhook(startWorker(t, properties["bootstrap.servers"], properties), map[string]string{})
	w.waitForFailure("grant the worker Alter on it")
	c.Allow("worker", "Alter", keys)
	w.waitForResponse(`{"events":1}`)
}
