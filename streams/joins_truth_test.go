package streams_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/streamstest"
)

// eachSeed runs a subtest for each seed, so that its stores are closed before the next begins. It stops at the first failure.
func eachSeed(t *testing.T, seeds int, test func(t *testing.T, seed uint64)) {
	for seed := range uint64(seeds) {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) }) {
			return
		}
	}
}

// Each result must be that of the input so far, whatever is cached, stored or read by both sides.
func TestJoinTablesEmitsOnlyTrueResults(t *testing.T) {
	t.Parallel()
	eachSeed(t, testkit.Size(200, 20000), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 1))
		var model modelTable
		d := batchDriverOf(t, func(b *builder) *textTable {
			if model = randomJoin(b, random, false); seed%2 == 0 {
				regrouped(model.textTable)
			}
			return model.textTable
		})
		rows := map[string]string{}
		for range 30 {
			key := fmt.Sprintf("%c:%c", "lr"[random.IntN(2)], "ab"[random.IntN(2)])
			rows[key] = []string{"", "x", "y", "z"}[random.IntN(4)]
			d.emitted = nil
			d.run(key + "=" + rows[key] + []string{"", "", " commit"}[random.IntN(3)])
			for _, result := range d.emitted {
				if key, got, _ := strings.Cut(result, "="); got != model.row(rows["l:"+key], rows["r:"+key]) {
					t.Fatalf("seed %d: the result %s is not that of %v", seed, result, rows)
				}
			}
		}
	})
}

// The last join reads the filter's store at a smaller depth than the first join has.
func TestJoinOfAJoinIsFlushedLast(t *testing.T) {
	t.Parallel()
	d := batchDriverOf(t, func(b *builder) *textTable {
		l := streams.TableFrom(b, "l", str, str, store("l"), streams.NoCache())
		inner := streams.JoinTables(l, streams.TableFrom(b, "r", str, str), func(_, l, r string) string { return l + r }, store("inner"), streams.ValueSerde(str))
		return streams.OuterJoinTables(inner.Filter(yes, store("all")), l, func(_ string, joined, _ *string) string { return joinPlusOrNone("", "", joined) },
			store("outer"), streams.ValueSerde(str))
	})
	if d.play("l:a=x r:a=y"); !slices.Equal(d.emitted, []string{"a=+xy"}) {
		t.Errorf("got %q, want only the last result", d.emitted)
	}
}

func TestLeftJoinsWaitForCachedRows(t *testing.T) {
	t.Parallel()
	for name, join := range map[string]func(l, r *textTable) *textTable{
		"primary key": func(l, r *textTable) *textTable { return streams.LeftJoinTables(l, r, joinPlusOrNone) },
		"foreign key": func(l, r *textTable) *textTable { return streams.LeftJoinForeign(l, r, firstLetter, joinPlusOrNone) },
	} {
		for script, want := range map[string]string{
			"r:x=R l:x=x1 deliver":      "x=x1+R",
			"r:x=R l:x=x1 deliver r:x=": "x=x1+",
			"r:y=R l:x=x1 deliver":      "x=x1+",
		} {
			d := batchDriverOf(t, func(b *builder) *textTable {
				r := streams.TableFrom(b, "r", str, str).Filter(yes, store("r"))
				return join(streams.TableFrom(b, "l", str, str, store("l"), streams.NoCache()), r)
			})
			if d.play(script); !slices.Equal(d.emitted, []string{want}) {
				t.Errorf("%s, %s: got %q, want %q", name, script, d.emitted, want)
			}
		}
	}
}

type windowedTexts = streams.Table[streams.Windowed[string], string]

func windowName(w streams.Windowed[string]) string { return fmt.Sprint(w.Key, w.Start, "-", w.End) }

// randomWindows concatenates the values of a topic, and writes the results to the topic name.
func randomWindows(b *builder, random *rand.Rand, shape int, topic, name string) *windowedTexts {
	g, concat := streams.GroupByKey(from(b, topic)), func(a, b string) string { return a + b }
	emit := []streams.EmitStrategy{streams.OnWindowClose, streams.OnWindowClose, streams.OnWindowUpdate}[random.IntN(3)]
	grace, size := time.Duration(random.IntN(3))*7*time.Second, 10*time.Second
	var table *windowedTexts
	if windows := []streams.Windows{streams.Tumbling(size), streams.Sliding(size)}; shape < len(windows) {
		table = g.WindowedBy(windows[shape].Grace(grace)).EmitStrategy(emit).Reduce(concat)
	} else {
		table = g.WindowedBySession(streams.Sessions(size).Grace(grace)).EmitStrategy(emit).Reduce(concat)
	}
	streams.ToStreamBy(table, func(w streams.Windowed[string], _ string) string { return windowName(w) }).To(name, str, str)
	return table
}

// The sides have no Retention, and the join no Store. One input can be far ahead of the other.
func TestRegroupedJoinsOfWindowsAgainstModel(t *testing.T) {
	t.Parallel()
	eachSeed(t, testkit.Size(45, 3000), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 2))
		topics := []string{"l", []string{"l", "r", "r"}[random.IntN(3)]}
		d := start(t, func(b *builder) {
			l, r := randomWindows(b, random, int(seed%3), topics[0], "left"), randomWindows(b, random, int(seed%3), topics[1], "right")
			joined := streams.OuterJoinTables(l, r, func(_ streams.Windowed[string], l, r *string) string {
				return joinPlusOrNone("", joinPlusOrNone("", "", l), r)
			})
			counts := streams.GroupTableBy(joined, func(w streams.Windowed[string], v string) (string, string) { return windowName(w) + v, v }, str, str).Count()
			show(streams.MapTableValues(counts.Filter(func(_ string, n int64) bool { return n != 0 }), func(_ string, n int64) string { return fmt.Sprint(n) }), str)
		})
		got, times := map[string]map[string]string{"left": {}, "right": {}, "out": {}}, map[string]int64{}
		for i := range 30 {
			topic := topics[random.IntN(2)]
			times[topic] += []int64{0, 5_000, 5_000, 20_000, 200_000}[random.IntN(5)]
			m := streams.Message{Topic: topic, Key: []byte{"ab"[random.IntN(2)]}, Value: fmt.Append(nil, i, "."), Timestamp: times[topic]}
			if err := d.PipeMessage(m); err != nil {
				t.Fatal(err)
			}
		}
		finishInto(t, d, got)
		want, windows := map[string]string{}, maps.Clone(got["left"])
		maps.Copy(windows, got["right"])
		for w := range windows {
			want[w+"+"+got["left"][w]+"+"+got["right"][w]] = "1"
		}
		if diff := cmp.Diff(want, got["out"]); diff != "" {
			t.Fatalf("seed %d (-want +got):\n%s", seed, diff)
		}
	})
}

// finishInto closes all windows, and compacts the output into a table for each topic.
func finishInto(t *testing.T, d *streamstest.Driver, tables map[string]map[string]string) {
	t.Helper()
	if err := d.Finish(); err != nil {
		t.Fatal(err)
	}
	for _, m := range d.Drain() {
		if tables[m.Topic][string(m.Key)] = string(m.Value); m.Value == nil {
			delete(tables[m.Topic], string(m.Key))
		}
	}
}
