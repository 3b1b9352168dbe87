package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/console/internal/overview"
	"github.com/weirstream/weir/console/internal/proxy"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

// service returns a service with fixed responses by path.
func (f *views) service(responses map[string]string) *proxy.Service {
	s, err := proxy.New(proxy.Options{Name: "service", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == "" {
			http.Error(w, `{"message":"it is starting"}`, http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, responses[r.URL.Path])
	})})
	f.must(err)
	return s
}

func (f *views) report(r *appreport.Report) {
	f.Helper()
	f.must(appreport.CreateTopic(f.Context(), f.client))
	at, err := appreport.Locate(f.Context(), f.client)
	f.must(err)
	topology, err := r.TopologyRecord()
	f.must(err)
	figures, err := r.FiguresRecord()
	f.must(err)
	f.must(at.Write(f.Context(), f.client, topology, figures))
}

// describe returns a line for each edge, and for each node that has none or is not healthy.
func describe(f overview.Flow) (lines []string) {
	for _, e := range f.Edges {
		line := e.From + " > " + e.To
		if e.Rate != nil && *e.Rate > 0 {
			line += fmt.Sprint(" rate ", *e.Rate)
		}
		if e.Lag != nil {
			line += fmt.Sprint(" lag ", *e.Lag)
		}
		if e.Side {
			line += " side"
		}
		lines = append(lines, line)
	}
	edges := " " + strings.Join(lines, " ") + " "
	for _, n := range f.Nodes {
		if n.Health != "ok" || !strings.Contains(edges, " "+n.ID+" ") {
			lines = append(lines, n.ID+" "+n.Health)
		}
	}
	return lines
}

func TestFlow(t *testing.T) {
	t.Parallel()
	f := newViews(t, testcluster.Start(t))
	f.create(1, "shop.public.orders", "totals", "sum-by-repartition", "sum-s-changelog", "rejects", "dlq.mail", "mail.retry", "delay-5s",
		"reminders", "unused", "unused.DLT", "alone", "connect-status", "dlq.sum", "delayed", "sum-weir-topology", "mail-x-changelog")
	f.api.Connect = f.service(map[string]string{
		"/connectors": `{
			"cdc": {"status": {"type": "source", "connector": {"state": "RUNNING"}},
				"info": {"config": {"database.hostname": "db", "topic.prefix": "shop"}}},
			"out": {"status": {"type": "sink", "connector": {"state": "RUNNING"}, "tasks": [{"state": "FAILED"}]},
				"info": {"config": {"connection.url": "jdbc:postgresql://db/x?password=secret", "topics": "totals",
					"table.name.format": "report_${topic}", "errors.deadletterqueue.topic.name": "rejects"}}}}`,
		"/connectors/cdc/topics": `{"cdc": {"topics": ["shop.public.orders", "connect-status"]}}`,
	})
	f.api.Delay = f.service(map[string]string{
		"/delay":          `{"tiers": [{"topic": "delay-5s", "waiting": 2, "target": "delayed"}]}`,
		"/delay/messages": `{"messages": [{"target": "reminders"}, {"target": "mail.retry"}]}`,
	})
	f.api.DeadLetters = f.service(map[string]string{"/api/topics": `[{"name": "dlq.mail", "states": {"open": 2}}]`})
	f.report(&appreport.Report{
		App: "sum", Instance: "i", State: appreport.Running, TopologyID: "1",
		Topology: &appreport.Topology{Subtopologies: []appreport.Subtopology{{
			Nodes: []appreport.Node{
				{Name: "in", Type: appreport.Source, SourceTopics: []string{"shop.public.orders"}},
				{Name: "by", Type: appreport.Sink, SinkTopic: "sum-by-repartition", Internal: true},
				{Name: "out", Type: appreport.Sink, SinkTopic: "totals"},
				{Name: "later", Type: appreport.Sink, SinkTopic: "delay-5s"},
			},
			Stores: []appreport.StoreSpec{{Name: "s", Changelog: "sum-s-changelog"}},
		}}},
		Operators: []appreport.Operator{{Name: "in", InRate: 7}, {Name: "out", OutRate: 6}},
		Tasks:     []appreport.Task{{ID: "0_0", Inputs: []appreport.Input{{Topic: "shop.public.orders", Lag: 4}}}},
	})
	f.produce("totals", 30)
	f.produce("dlq.mail", 2)
	for _, c := range [][2]string{
		{"sum", "shop.public.orders"}, {"connect-out", "totals"}, {"mail", "reminders"}, {"mail", "mail.retry"}, {"weir-delay", "delay-5s"},
	} {
		f.commit(c[0], c[1], 0)
	}
	f.call("GET /api/apps/sum", 200, `"in_rate":7`, `"tasks"`)
	f.call("GET /api/apps?sort=-lag", 200, `"id":"sum"`, `"total":1`)
	f.call("GET /api/why/sum", 200, `"app":true`)
	f.call("GET /api/groups?q=sum", 200, `"app":true`)
	f.produce("shop.public.orders", 50)
	f.commit("connect-out", "totals", 20)
	f.later(10 * time.Second)

	flow := getView[overview.Flow](f, "/api/flow")
	equal(t, []overview.Problem{}, flow.Problems)
	equal(t, []string{
		"app:sum > delay:delays side",
		"app:sum > topic:totals rate 6",
		"connector:cdc > topic:shop.public.orders rate 5",
		"connector:out > dead_letters:rejects side",
		"connector:out > table:out/report_totals rate 2",
		"delay:delays > group:mail side",
		"delay:delays > topic:reminders side",
		"group:mail > dead_letters:dlq.mail side",
		"group:mail > delay:delays side",
		"table:cdc/public.orders > connector:cdc rate 5",
		"topic:reminders > group:mail lag 0",
		"topic:shop.public.orders > app:sum rate 7 lag 4",
		"topic:totals > connector:out rate 2 lag 10",
		"topic:unused > dead_letters:unused.DLT side",
		"connector:out error",
		"dead_letters:dlq.mail warn",
		"topic:alone ok",
	}, describe(flow))
	equal(t, []string{"topic:unused > dead_letters:unused.DLT side"}, describe(getView[overview.Flow](f, "/api/flow?q=.dlt")))
}

func TestFlowWithoutItsServices(t *testing.T) {
	t.Parallel()
	f := newViews(t, testcluster.Start(t))
	f.create(1, "orders")
	f.api.Connect, f.api.Delay, f.api.DeadLetters = f.service(nil), f.service(nil), f.service(nil)
	flow := getView[overview.Flow](f, "/api/flow")
	equal(t, []overview.Problem{
		{Source: "connect", Message: "it is starting"}, {Source: "delay", Message: "it is starting"}, {Source: "dlq", Message: "it is starting"},
	}, flow.Problems)
	equal(t, []string{"topic:orders ok"}, describe(flow))
}
