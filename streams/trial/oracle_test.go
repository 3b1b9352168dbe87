//go:build integration

package trial_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/trial"
)

var (
	seeds     = flag.Uint64("trial-seeds", 9, "how many apps the oracle of verdicts tries")
	firstSeed = flag.Uint64("first-trial-seed", 0, "the first of them")
)

// The verdicts.
const (
	equal      = "equal"
	differs    = "differs"
	cannotTell = "cannot tell"
)

func verdict(t *testing.T, report *trial.Report, err error) string {
	t.Helper()
	if errors.Is(err, trial.ErrCannotTell) {
		return cannotTell
	}
	if must(t, err); report.Differs() {
		return differs
	}
	return equal
}

// TestVerdicts gives apps a past, and tries them unchanged and with planted changes. All input has late records, ties and floats. The
// unchanged version must never differ, and a changed one never pass. Without a disturbance in the past, the trial must be able to tell.
func TestVerdicts(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	counts := map[string]int{}
	t.Cleanup(func() {
		for _, what := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%4d %s", counts[what], what)
		}
	})
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := newShop(t, seed)
			s.live()
			plants := s.plants()
			for _, plant := range []string{"", plants[s.IntN(len(plants))], plants[len(plants)-1]} {
				report, err := trial.Run(t.Context(), s.version(plant), s.cfg, s.options)
				got, want, version := verdict(t, report, err), differs, "changed"
				if plant == "" {
					want, version = equal, "unchanged"
				}
				if got != want && (got != cannotTell || s.mustTell(plant)) {
					t.Errorf("%s after %q, with the change %q: got %s, want %s:\n%s", s.shape, s.past, plant, got, want, report)
				} else if got == cannotTell {
					t.Logf("%s after %q, with the change %q: %v", s.shape, s.past, plant, err)
				}
				mu.Lock()
				counts[fmt.Sprintf("%s, backup %t: %s", version, s.options.Backup != "", got)]++
				mu.Unlock()
			}
		})
	}
}

// mustTell reports whether the past leaves no excuse for a version.
func (s *shop) mustTell(plant string) bool {
	return s.past == "" || s.past == "other producer" && plant == "" || s.past == "overtaken" && plant == "grace"
}

type sale struct {
	Product string
	Price   float64
}

// shop is production in the oracle.
type shop struct {
	*tillApp
	*rand.Rand
	shape, past       string
	sales, rates, out string
	partitions        int32
	now               time.Time
	first             sale
	options           trial.Options
}

func newShop(t *testing.T, seed uint64) *shop {
	shapes := []string{"map", "sum", "last", "counts", "final sums", "global", "sum of global", "alerts", "join"}
	pasts := []string{"", "expired input", "expired results", "overtaken", "changed rows", "earlier version", "other producer", ""}
	id, brokers := fmt.Sprint("shop", rand.Uint32()), strings.Split(os.Getenv("WEIR_TEST_BROKERS"), ",")
	if brokers[0] == "" {
		brokers = testcluster.Start(t)
	}
	s := &shop{
		Rand: rand.New(rand.NewPCG(seed, 0)), shape: shapes[seed%9], past: pasts[seed%8], sales: id + "-sales", rates: id + "-rates", out: id + "-out",
		now: time.Now().Add(-time.Hour).Truncate(time.Minute), tillApp: &tillApp{T: t, backupDir: testkit.Dir(t), cfg: streams.Config{
			ApplicationID: id, Brokers: brokers, StateDir: testkit.Dir(t), LeaveOnStop: true, Logger: slog.New(slog.DiscardHandler),
		}},
	}
	s.client, s.partitions = mustValue(kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))), 2+s.Int32N(3)
	t.Cleanup(s.client.Close)
	for _, topic := range []string{s.sales, s.rates, s.out} {
		mustValue(kafka.EnsureTopic(t.Context(), s.client, kafka.Topic{Name: topic, Partitions: s.partitions, Replicas: 1}))
	}
	if s.IntN(2) == 0 {
		s.options.Backup = s.backupDir
	}
	return s
}

const products = 12

// live runs production on four batches of input. The disturbance comes with the second.
func (s *shop) live() {
	s.setRates(1)
	s.now = s.now.Add(time.Minute) // no late sale is older than its rate
	for batch := range 4 {
		if s.past == "overtaken" && batch == 1 { // the first partition wakes with old records
			for n := range 10 {
				s.send(s.record(0, s.now.Add(-time.Duration(90-n)*time.Second)))
			}
		}
		if s.past == "changed rows" && batch == 1 || s.shape == "join" {
			s.setRates(2 + batch)
		}
		s.sellFor(2*time.Minute, s.past == "overtaken" && batch == 0)
		if s.past == "earlier version" && batch == 0 {
			s.catchUp(s.version("prices"))
		} else {
			s.catchUp(s.version(""))
		}
		if topic := map[string]string{"expired input": s.sales, "expired results": s.out}[s.past]; topic != "" && batch == 0 {
			s.expire(topic)
		}
		if s.past == "other producer" && batch == 1 {
			s.send(&kgo.Record{Topic: s.out, Key: []byte("p0"), Value: []byte("0")})
		}
		if s.options.Backup != "" {
			s.takePoint()
		}
	}
}

func (s *shop) send(records ...*kgo.Record) {
	must(s.T, s.client.ProduceSync(s.Context(), records...).FirstErr())
}

func (s *shop) record(partition int32, at time.Time) *kgo.Record {
	value := mustValue(json.Marshal(sale{fmt.Sprint("p", s.IntN(products)), float64(100+s.IntN(9900)) / 100}))
	if s.first == (sale{}) {
		must(s.T, json.Unmarshal(value, &s.first))
	}
	return &kgo.Record{Topic: s.sales, Partition: partition, Key: fmt.Append(nil, "c", s.IntN(50)), Value: value, Timestamp: at}
}

// sellFor writes records with equal timestamps to all partitions. Some are late for a window, and some only within its grace period.
func (s *shop) sellFor(span time.Duration, firstIsSilent bool) {
	var records []*kgo.Record
	for at := time.Duration(0); at < span; at += 2 * time.Second {
		s.now = s.now.Add(2 * time.Second)
		for p := range s.partitions {
			if p == 0 && firstIsSilent && at > 0 {
				continue
			}
			if records = append(records, s.record(p, s.now)); s.IntN(6) == 0 {
				records = append(records, s.record(p, s.now.Add(-time.Duration(1+s.IntN(25))*time.Second)))
			}
		}
	}
	s.send(records...)
}

func (s *shop) setRates(rate int) {
	s.now = s.now.Add(time.Second)
	for p := range products {
		r := &kgo.Record{Topic: s.rates, Key: fmt.Append(nil, "p", p), Value: fmt.Append(nil, rate), Timestamp: s.now}
		r.Partition = int32(kgo.StickyKeyPartitioner(nil).ForTopic(s.rates).Partition(r, int(s.partitions)))
		s.send(r)
	}
}

// plants returns the changes that the app's results show. The last is the hardest to find.
func (s *shop) plants() []string {
	all := []string{"prices", "filter", "timestamps", "partitions"}
	switch s.shape {
	case "counts":
		return append(all[1:], "grace")
	case "final sums":
		return append(all, "grace")
	case "alerts":
		return append(all, "threshold")
	case "map", "global", "join":
		if !strings.HasPrefix(s.past, "expired") && s.past != "earlier version" { // production must have the row from its present version
			return append(all, "first row")
		}
	}
	return all
}

// version returns the app with a planted change, which may be empty.
func (s *shop) version(plant string) *streams.Topology {
	b, text, number := streams.NewBuilder(), serde.String(), serde.JSON[float64]()
	var from, to []streams.Option
	grace, threshold := 10*time.Second, 300.0
	switch plant {
	case "timestamps":
		from = append(from, streams.TimestampFrom(func(m *streams.Message) (int64, error) { return m.Timestamp + 1, nil }))
	case "partitions":
		to = append(to, streams.PartitionBy(func(string, float64, int32) int32 { return 0 }))
	case "grace":
		grace = 0
	case "threshold":
		threshold = 0
	}
	sales := streams.From(b, s.sales, text, serde.JSON[sale](), from...).Filter(func(_ string, v sale) bool {
		return (plant != "filter" || v.Price > 50) && (plant != "first row" || v != s.first)
	})
	byProduct := streams.SelectKey(sales, func(_ string, v sale) string { return v.Product })
	var prices *streams.Stream[string, float64]
	if plant == "prices" { // another line makes it another build
		prices = streams.MapValues(byProduct, func(_ string, v sale) float64 { return v.Price + 0.01 })
	} else {
		prices = streams.MapValues(byProduct, func(_ string, v sale) float64 { return v.Price })
	}
	s.compute(b, prices, streams.Tumbling(10*time.Second).Grace(grace), threshold).To(s.out, text, number, to...)
	return mustValue(b.Build())
}

func (s *shop) compute(b *streams.Builder, prices *streams.Stream[string, float64], w streams.Windows, threshold float64) *streams.Stream[string, float64] {
	text, number := serde.String(), serde.JSON[float64]()
	serdes := []streams.Option{streams.KeySerde(text), streams.ValueSerde(number)}
	add, times := func(a, b float64) float64 { return a + b }, func(_ string, price, rate float64) float64 { return price * rate }
	if strings.Contains(s.shape, "global") {
		prices = streams.JoinGlobal(prices, streams.GlobalTableFrom(b, s.rates, text, number), func(k string, _ float64) (string, bool) { return k, true }, times)
	}
	switch s.shape {
	case "sum", "sum of global":
		return streams.GroupByKey(prices, serdes...).Reduce(add).ToStream()
	case "last":
		return prices.ToTable(serdes...).ToStream()
	case "counts":
		counts := streams.GroupByKey(prices, serdes...).WindowedBy(w).Count().ToStream()
		return streams.Map(counts, func(k streams.Windowed[string], n int64) (string, float64) {
			return fmt.Sprint(k.Key, k.Start), float64(n)
		})
	case "final sums":
		sums := streams.GroupByKey(prices, serdes...).WindowedBy(w).EmitStrategy(streams.OnWindowClose).Reduce(add)
		return streams.ToStreamBy(sums, func(k streams.Windowed[string], _ float64) string { return k.Key })
	case "alerts":
		return streams.GroupByKey(prices, serdes...).Reduce(add).ToStream(streams.EveryVersion()).Filter(func(_ string, sum float64) bool { return math.Mod(sum, 600) > threshold }) // so that it matters at all times
	case "join":
		return streams.JoinTable(prices, streams.TableFrom(b, s.rates, text, number), times, serdes...)
	}
	return prices
}

// expire deletes all records of a topic, as retention would.
func (a *tillApp) expire(topic string) {
	admin := kadm.NewClient(a.client)
	mustValue(kafka.Check(admin.DeleteRecords(a.Context(), mustValue(admin.ListEndOffsets(a.Context(), topic)).Offsets())))
}
