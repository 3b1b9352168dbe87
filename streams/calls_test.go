package streams_test

import (
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
)

// compositeCalls uses the calls that add several nodes, or add them through other calls or later.
func compositeCalls(b *builder) {
	key, both := func(k, _ string) string { return k }, func(_, l, _ string) string { return l }
	add := func(_, v, _ string) string { return v }
	in, rows := streams.From(b, "in", str, str), streams.TableFrom(b, "rows", str, str)
	rekeyed := streams.ToStreamBy(rows, key)
	streams.JoinTable(rekeyed, rows, both).
		To("out", str, str)
	other := streams.TableFrom(b, "other", str, str)
	joined := streams.JoinForeign(rows, other, func(_, v string) (string, bool) { return v, true }, both)
	streams.GroupTableBy(joined, func(k, v string) (string, string) { return v, k }, str, str).
		Count()
	streams.Cogroup(streams.GroupBy(in, key, str), add).
		Aggregate(func() string { return "" }, str)
	windowed := streams.GroupByKey(in).WindowedBy(streams.Tumbling(time.Second))
	windowed.Count(streams.OnLate(func(late *streams.Stream[string, string]) {
		late.To("late", str, str)
	}))
	windowed.Count(streams.DeadLetterLate())
}

// TestEveryNodeHasItsCall checks that the line that each node refers to has the call that it is named after.
func TestEveryNodeHasItsCall(t *testing.T) {
	t.Parallel()
	topologies := operators()
	maps.Copy(topologies, windowOperators())
	maps.Copy(topologies, tableOperators())
	topologies["composite"] = compositeCalls
	node, files := regexp.MustCompile(`(?m)^  (\S.*)$`), map[string][]string{}
	label := regexp.MustCompile(`^(\w+) at (\w+_test\.go):(\d+) \(\S+\)$`)
	for name, declare := range topologies {
		b := streams.NewBuilder()
		declare(b)
		topology, err := b.Build()
		must(t, err)
		for _, n := range node.FindAllStringSubmatch(topology.DescribeCalls(), -1) {
			m := label.FindStringSubmatch(n[1])
			if m == nil {
				t.Fatalf("%s: node %s has no call", name, n[1])
			}
			if files[m[2]] == nil {
				text, err := os.ReadFile(m[2])
				must(t, err)
				files[m[2]] = strings.Split(string(text), "\n")
			}
			number, _ := strconv.Atoi(m[3])
			if line := files[m[2]][number-1]; !regexp.MustCompile(`\b` + m[1] + `[(\[]`).MatchString(line) {
				t.Errorf("%s: %s refers to the line %s", name, n[1], line)
			}
		}
	}
}

func TestDescribeCalls(t *testing.T) {
	t.Parallel()
	b := streams.NewBuilder()
	streams.GlobalTableFrom(b, "rates", str, str, streams.Store("all"))
	streams.ToStreamBy(streams.TableFrom(b, "in", str, str, streams.Store("rows")), func(_, v string) string { return v }).To("out", str, str)
	topology, err := b.Build()
	must(t, err)
	got := regexp.MustCompile(`calls_test.go:\d+`).ReplaceAllString(topology.DescribeCalls(), "POS")
	got = regexp.MustCompile(`-\d{10}`).ReplaceAllString(got, "")
	const want = `Sub-topology 0, a global table
  GlobalTableFrom at POS (KSTREAM-SOURCE)
    reads rates
    --> GlobalTableFrom at POS (KTABLE-SOURCE)
  GlobalTableFrom at POS (KTABLE-SOURCE)
    uses all
Sub-topology 1
  TableFrom at POS (KSTREAM-SOURCE)
    reads in
    --> TableFrom at POS (KTABLE-SOURCE)
  TableFrom at POS (KTABLE-SOURCE)
    uses rows
    --> ToStreamBy at POS (KTABLE-TOSTREAM)
  ToStreamBy at POS (KTABLE-TOSTREAM)
    --> ToStreamBy at POS (KSTREAM-KEY-SELECT)
  ToStreamBy at POS (KSTREAM-KEY-SELECT)
    --> To at POS (KSTREAM-SINK)
  To at POS (KSTREAM-SINK)
    writes out
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestBuildErrorHasTheCall(t *testing.T) {
	t.Parallel()
	b := streams.NewBuilder()
	streams.From(b, "in", str, str).To("no spaces", str, str)
	_, err := b.Build()
	if err == nil || !regexp.MustCompile(`^To at calls_test.go:\d+ \(KSTREAM-SINK-0000000001\): `).MatchString(err.Error()) {
		t.Errorf("got %v", err)
	}
}
