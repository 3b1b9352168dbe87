package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"

	"github.com/weirstream/weir/conformance/rig"
)

type order struct {
	Country string `json:"country"`
	Cents   int64  `json:"cents"`
}

// startBilling runs an app with the defaults, and keeps writing its input.
func startBilling(t *testing.T, s *site) {
	rig.CreateTopic(t, s.client, "orders", 4, nil)
	rig.CreateTopic(t, s.client, "totals", 3, map[string]string{"cleanup.policy": "compact"})
	b, text := streams.NewBuilder(), serde.String()
	orders := streams.From(b, "orders", text, serde.JSON[order]())
	streams.Aggregate(streams.GroupByKey(orders), func() int64 { return 0 }, func(_ string, o order, sum int64) int64 { return sum + o.Cents }, serde.JSON[int64](),
		streams.Store("sums")).ToStream().To("totals", text, serde.Int64())
	streams.GroupByKey(orders).WindowedBy(streams.Tumbling(time.Minute)).Count(streams.Store("minutes"))
	streams.GroupBy(orders, func(_ string, o order) string { return o.Country }, text, streams.Named("countries")).Count(streams.Store("by-country"))
	topology, err := b.Build()
	must(t, err)
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "billing", Brokers: []string{s.addr}, StateDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	must(t, err)

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
	running.Go(func() {
		if err := app.Run(ctx); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	writer := rig.NewClient(t, []string{s.addr})
	running.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			for range 10 {
				customer := rand.IntN(500)
				writer.Produce(ctx, &kgo.Record{
					Topic: "orders", Partition: int32(customer % 4), Key: fmt.Append(nil, "c", customer), Value: marshal(order{fmt.Sprint("n", customer%7), rand.Int64N(1000)}),
				}, nil)
			}
		}
	})
	rig.Eventually(t, "the first commit", func(ctx context.Context) error {
		out, _, err := s.weir(ctx, "select 'coun' || 'ted' as state from orders, billing.minutes limit 1", "sql", "--app", "billing")
		if err == nil && !bytes.Contains(out, []byte("counted")) {
			err = errors.New("no order is counted yet")
		}
		return err
	})
}

// differences counts the rows of the output topic and of two stores that are not those of SQL over the input.
const differences = `
	with sums as (select key, sum(cents) as value from orders group by key),
		minutes as (select key, date_trunc('minute', timestamp) as start, count(*) as value from orders group by 1, 2)
	select (select count(*) from sums a full join latest.totals b using (key) where a.value is distinct from b.value)
		+ (select count(*) from sums a full join billing.sums b using (key) where a.value is distinct from b.value)
		+ (select count(*) from minutes a full join billing.minutes b on a.key = b.key and b.window_start = a.start where a.value is distinct from b.value)
		as wrong, (select count(*) > 0 from sums) as some`

// differencesByCountry is for the store behind a repartition.
const differencesByCountry = `select key from (select country as key, 1 as n from orders union all select key, -value from billing."by-country"
	union all select key, -1 from unread."billing-countries-repartition") group by key having sum(n) <> 0`

// sqlAtCut queries the app. If that has purged its repartition topic during the query, the command fails, and says to run it again.
func (s *site) sqlAtCut(t *testing.T, script string) []string {
	t.Helper()
	args := []string{"sql", "-o", "json", "--cut", "--app", "billing"}
	out, notices, err := s.weir(t.Context(), script, args...)
	if err != nil && strings.Contains(notices, "-repartition-") && strings.Contains(notices, "run it again") {
		out, _, err = s.weir(t.Context(), script, args...)
	}
	must(t, err)
	return answers(t, out)
}

func TestRunningAppEqualsSQL(t *testing.T) {
	s := startSite(t, true)
	startBilling(t, s)
	for i := range testkit.Size(10, 100) {
		if got := s.sqlAtCut(t, differences+";"+differencesByCountry); got[0] != "some:1 wrong:0" || got[1] != "" {
			t.Fatalf("query %d: %s", i, got)
		}
	}
	found := 0
	for range testkit.Size(10, 100) {
		if s.sql(t, differences)[0] != "some:1 wrong:0" {
			found++
		}
	}
	if t.Logf("without the cut, %d queries found a difference", found); found == 0 {
		t.Error("the app is not under load")
	}

	rig.Wait(t, "a warning of the records between tasks", func() bool {
		out, notices, err := s.weir(t.Context(), `select (select count(*) from orders) - (select sum(value) from billing."by-country") as lacks`,
			"sql", "-o", "json", "--cut", "--app", "billing")
		must(t, err)
		lacks := answers(t, out)[0] != "lacks:0"
		if lacks && !strings.Contains(notices, "between its tasks") {
			t.Fatalf("%s without a warning", out)
		}
		return lacks
	})
}

// TestCutSplitsNoTransaction has a writer that does nothing but commit, so that most moments are within a commit.
func TestCutSplitsNoTransaction(t *testing.T) {
	cluster := rig.StartWeirCluster(t, 3, nil)
	s := &site{addr: cluster.Addrs()[0], client: rig.NewClient(t, cluster.Addrs())}
	rig.CreateTopic(t, s.client, "debits", 6, nil)
	rig.CreateTopic(t, s.client, "credits", 6, nil)
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for id := range 3 {
		writer := rig.NewClient(t, cluster.Addrs(), kgo.TransactionalID(fmt.Sprint("writer", id)))
		writers.Go(func() {
			for err := error(nil); err == nil; {
				err = cmp.Or(writer.BeginTransaction(), writer.ProduceSync(ctx, &kgo.Record{Topic: "debits", Partition: rand.Int32N(6)},
					&kgo.Record{Topic: "credits", Partition: rand.Int32N(6)}).FirstErr(), writer.EndTransaction(ctx, kgo.TryCommit))
			}
		})
	}
	isSplit := func(cut bool) (split bool) {
		o := query.Options{Client: s.client, Reader: &readable.Reader{}, Ends: table.Ends{Cut: cut}, Limits: query.Limits{Memory: 64 << 20, Disk: 1 << 30}}
		result, err := query.Run(ctx, o, "select 1 where (select count(*) from debits) <> (select count(*) from credits)")
		must(t, err)
		defer result.Close()
		return result.Count > 0
	}
	queries := 0
	rig.Wait(t, "a split transaction without the cut", func() bool {
		queries++
		return isSplit(false)
	})
	t.Logf("without the cut, query %d has split a transaction", queries)
	for i := range testkit.Size(30, 300) {
		if isSplit(true) {
			t.Fatalf("query %d has split a transaction", i)
		}
	}
}
