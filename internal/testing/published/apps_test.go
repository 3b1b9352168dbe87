//go:build integration

package published_test

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/examples/patterns"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

type (
	builder  = streams.Builder
	lines    = streams.Stream[string, string]
	windowed = streams.Windowed[string]
)

// application is a published application, with its authors' test.
type application struct {
	source string
	build  func(b *builder) *lines
	// input has records of the form "TOPIC KEY VALUE TIME", separated by commas. The key - is null, and the time counts from [midnight].
	// They are in the order of time, also where the authors insert a bounded table in another.
	input string
	want  string // "KEY VALUE", separated by commas. The order counts within each key.
	table bool   // only the last value of each key counts
}

// The sources are in these repositories on GitHub.
const (
	tutorials = "confluentinc/tutorials: "
	examples  = "confluentinc/kafka-streams-examples: "
	beam      = "apache/beam: "
	flink     = "apache/flink: "
)

// hourlyViews are the views of the tutorial windowed-top-N, by the id of the movie. over-aggregations has four more.
const hourlyViews = `views 123 Action 19h4m, views 258 Crime 19h13m, views 678 Sci-Fi 19h25m, views 246 Crime 19h28m, views 753 Sci-Fi 20h14m,
	views 321 Drama 20h20m, views 789 Sci-Fi 20h24m, views 834 Romance 20h25m, views 369 Romance 20h26m, views 512 Sci-Fi 20h42m,
	views 654 Drama 21h54m, views 456 Action 22h1m, views 135 Crime 22h9m, views 931 Animation 22h17m, views 624 Animation 22h28m,`

func orderedApplications() map[string]application {
	return map[string]application{
		"team scores": {
			source: beam + "StatefulTeamScoreTest, per team",
			build:  teamScores,
			input:  "scores scarlet red:50 10s, scores burgundy red:50 20s, scores navy blue:70 30s, scores sky blue:80 40s, scores sky blue:50 50s",
			want:   "red 100, blue 150, blue 200",
		},
		"temperature trends": {
			source: tutorials + "pattern-matching/flinksql",
			build: func(b *builder) *lines {
				readings := streams.From(b, "readings", serde.String(), serde.JSON[float64]())
				return streams.MapValues(patterns.Trends(b, readings, 5), func(_ string, t patterns.Trend) string { return fmt.Sprint(t.First, t.Last) })
			},
			input: `readings 0 55 0s, readings 1 40 1s, readings 2 59 2s, readings 0 50 3s, readings 1 42 4s, readings 2 57 5s, readings 0 52 6s, readings 1 43 7s,
				readings 2 56 8s, readings 0 49 9s, readings 1 45 10s, readings 2 55 11s, readings 0 53 12s, readings 1 47 13s, readings 2 53 14s`,
			want: "1 40 47, 2 59 53",
		},
		"looping timer": {
			source: beam + `the blog post "Looping timers in Apache Beam"`,
			build: func(b *builder) *lines {
				counts := streams.From(b, "counts", serde.String(), serde.JSON[int64]())
				return windowLines(patterns.SumsWithoutGaps(b, counts, midnight().Add(4*time.Minute)))
			},
			input: "counts A 1 59s, counts A 2 1m59s, counts A 3 3m59s",
			want:  "A 0s 1, A 1m0s 2, A 2m0s 0, A 3m0s 3",
		},
		"views in the last hour": {
			source: tutorials + "over-aggregations/flinksql",
			build:  viewsInTheLastHour,
			input: hourlyViews + `views 147 Drama 22h56m, views 357 Crime 23h11m, views 842 Animation 23h12m, views 987 Drama 23h24m,
				views 675 Romance 23h37m, views 333 History 27h37m`,
			want: `123 1, 258 1, 678 1, 246 2, 753 2, 321 1, 789 3, 834 1, 369 2, 512 3, 654 1, 456 1, 135 1, 931 1, 624 2, 147 1, 357 1, 842 3,
				987 2, 675 1, 333 1`,
		},
	}
}

func windowApplications() map[string]application {
	return map[string]application{
		"sessions of three milliseconds": {
			source: flink + "SessionWindowing, with the results in SessionWindowingData",
			build: func(b *builder) *lines {
				events := streams.GroupByKey(from(b, "events"))
				return windowLines(events.WindowedBySession(streams.Sessions(3 * time.Millisecond)).EmitStrategy(streams.OnWindowClose).Count())
			},
			input: "events a x 1ms, events b x 1ms, events b x 3ms, events b x 5ms, events c x 6ms, events a x 10ms, events c x 11ms",
			want:  "a 1ms 1, a 10ms 1, b 1ms 3, c 6ms 1, c 11ms 1",
		},
		"sessions of a page": {
			source: tutorials + "session-windows/flinksql",
			build: func(b *builder) *lines {
				pages := streams.GroupBy(from(b, "clicks"), valueOf, serde.String())
				return windowLines(pages.WindowedBySession(streams.Sessions(2 * time.Minute)).EmitStrategy(streams.OnWindowClose).Count())
			},
			input: `clicks ip1 jeeps 1h, clicks ip1 jeeps 1h30s, clicks ip1 jeeps 1h1m, clicks ip2 chickens 2h10s, clicks ip2 chickens 2h20s, clicks ip2 chickens 2h1m,
				clicks ip2 tractors 2h30m, clicks ip3 movies 9h, clicks ip3 movies 9h30s, clicks ip4 trips 12h, clicks ip2 tractors 26h31m`,
			want: "jeeps 1h0m0s 3, chickens 2h0m10s 3, tractors 2h30m0s 1, movies 9h0m0s 2, trips 12h0m0s 1, tractors 26h31m0s 1",
		},
		"top genre of each hour": {
			source: tutorials + "windowed-top-N/flinksql",
			build: func(b *builder) *lines {
				return streams.Map(patterns.TopGenres(from(b, "views")), func(hour time.Time, g patterns.Genre) (string, string) {
					return since(hour.UnixMilli()), fmt.Sprint(g.Name, " ", g.Views)
				})
			},
			input: hourlyViews + "views 842 Animation 23h12m",
			want:  "19h0m0s Crime 2, 20h0m0s Sci-Fi 3, 21h0m0s Drama 1, 22h0m0s Animation 2, 23h0m0s Animation 1",
		},
		"final counts of alerts": {
			source: tutorials + "window-final-result/kstreams",
			build: func(b *builder) *lines {
				counts := streams.GroupBy(from(b, "alerts"), valueOf, serde.String()).WindowedBy(streams.Tumbling(10 * time.Second).Grace(20 * time.Second)).Count()
				return windowLines(counts.Suppress(streams.UntilWindowCloses(streams.Unbounded())))
			},
			// The authors' last record only closes the windows. Here the end of the input does.
			input: "alerts - 101 30m1s, alerts - 101 30m2s, alerts - 101 30m3s, alerts - 101 45m1s, alerts - 101 45m3s, alerts - 101 55m10s",
			want:  "101 30m0s 3, 101 45m0s 2, 101 55m10s 1",
		},
	}
}

func joinApplications() map[string]application {
	return map[string]application{
		"hours until shipment": {
			source: tutorials + "joining-stream-stream/flinksql",
			build:  hoursUntilShipment,
			input: `orders 1 x 0h, orders 4 x 0h, orders 9 x 0h, shipments s1 1 1h, orders 5 x 2h, orders 8 x 2h, orders 7 x 3h, orders 10 x 3h, shipments s5 5 3h,
				shipments s8 8 3h, orders 2 x 4h, orders 3 x 4h, orders 6 x 4h, shipments s4 4 4h, shipments s7 7 8h, shipments s2 2 11h, shipments s3 3 11h,
				shipments s6 6 11h, shipments s9 9 48h, shipments s10 10 48h`,
			want: "1 1, 2 7, 3 7, 4 4, 5 1, 6 7, 7 5, 8 1, 9 48, 10 45",
		},
		"versioned table": {
			source: tutorials + "versioned-ktables/kstreams",
			build: func(b *builder) *lines {
				sides := streams.TableFrom(b, "sides", serde.String(), serde.String(), streams.Store("sides"), streams.Versioned(10*time.Minute))
				return streams.JoinTable(from(b, "dishes"), sides, together)
			},
			// The dishes arrive last, and are older than the second version of each row.
			input: `sides one jelly 10s, sides two cheese 20s, sides three crackers 30s, sides four biscuits 40s, sides five cream 50s,
				sides one sardines 110s, sides two tire 100s, sides three eyes 90s, sides four mold 90s, sides five salt 90s,
				dishes one peanuts 10s, dishes two ham 20s, dishes three cheese 30s, dishes four tea 40s, dishes five coffee 50s`,
			want: "one peanuts jelly, two ham cheese, three cheese crackers, four tea biscuits, five coffee cream",
		},
		"rows that expire": {
			source: tutorials + "schedule-ktable-ttl/kstreams",
			build: func(b *builder) *lines {
				rows := streams.TableFrom(b, "rows", serde.String(), serde.String(), streams.Store("rows"), streams.TTL(10*time.Second))
				return streams.LeftJoinTable(from(b, "events"), rows, func(key, event string, row *string) string {
					if row == nil {
						return event
					}
					return together(key, event, *row)
				})
			},
			input: `rows alice a 5ms, rows bobby b 10ms, events alice 11 10ms, events bobby 21 15ms, events alice 12 30ms, rows freddy f 65s,
				events alice 13 70006ms, events bobby 22 70016ms`,
			want: "alice 11 a, bobby 21 b, alice 12 a, alice 13, bobby 22",
		},
		"clicks by region": {
			source: examples + "StreamToTableJoinIntegrationTest",
			build:  clicksByRegion,
			input: `regions alice asia 1s, regions bob americas 1s, regions chao asia 1s, regions dave europe 1s, regions alice europe 1s, regions eve americas 1s,
				regions fang asia 1s, clicks alice 13 1s, clicks bob 4 1s, clicks chao 25 1s, clicks bob 19 1s, clicks dave 56 1s, clicks eve 78 1s,
				clicks alice 40 1s, clicks fang 99 1s`,
			want: "americas 101, europe 109, asia 124", table: true,
		},
	}
}

func from(b *builder, topic string) *lines {
	return streams.From(b, topic, serde.String(), serde.String())
}

func valueOf(_, value string) string { return value }

func together(_, left, right string) string { return left + " " + right }

// windowLines formats the result of each window after its start.
func windowLines(t *streams.Table[windowed, int64]) *lines {
	return streams.Map(t.ToStream(), func(w windowed, n int64) (string, string) { return w.Key, fmt.Sprint(since(w.Start), " ", n) })
}

// timestamps replaces the value of each record by its timestamp.
func timestamps(s *lines) *streams.Stream[string, int64] {
	return streams.ProcessFunc(s, func(ctx streams.Context[string, int64], r streams.Record[string, string]) error {
		return ctx.Forward(streams.Record[string, int64]{Key: r.Key, Value: r.Timestamp, Timestamp: r.Timestamp})
	})
}

// teamScores emits the score of a team whenever it passes a multiple of 100.
func teamScores(b *builder) *lines {
	type score struct{ Before, Now int }
	points := streams.TryMap(from(b, "scores"), func(_, event string) (string, int, error) {
		team, text, _ := strings.Cut(event, ":")
		n, err := strconv.Atoi(text)
		return team, n, err
	})
	scores := streams.Aggregate(streams.GroupByKey(points), func() score { return score{} },
		func(_ string, n int, s score) score { return score{s.Now, s.Now + n} }, serde.JSON[score]())
	passed := scores.ToStream().Filter(func(_ string, s score) bool { return s.Now/100 > s.Before/100 })
	return streams.MapValues(passed, func(_ string, s score) string { return strconv.Itoa(s.Now) })
}

// viewsInTheLastHour gives each view the number of views that its genre has had in the hour up to it.
func viewsInTheLastHour(b *builder) *lines {
	type view struct {
		Movie     string
		At, Count int64
	}
	views := streams.ProcessFunc(from(b, "views"), func(ctx streams.Context[string, view], r streams.Record[string, string]) error {
		return ctx.Forward(streams.Record[string, view]{Key: r.Value, Value: view{r.Key, r.Timestamp, 1}, Timestamp: r.Timestamp})
	})
	latest := streams.GroupByKey(views.Repartition()).WindowedBy(streams.Sliding(time.Hour)).EmitStrategy(streams.OnWindowClose).
		Reduce(func(all, next view) view { return view{next.Movie, next.At, all.Count + next.Count} })
	endAtAView := latest.ToStream().Filter(func(w windowed, v view) bool { return w.End == v.At })
	return streams.Map(endAtAView, func(_ windowed, v view) (string, string) { return v.Movie, fmt.Sprint(v.Count) })
}

// hoursUntilShipment joins each order with its shipment, if that follows within a week.
func hoursUntilShipment(b *builder) *lines {
	ordered, shipped := timestamps(from(b, "orders")), timestamps(streams.SelectKey(from(b, "shipments"), valueOf))
	return streams.Join(ordered, shipped, func(_ string, ordered, shipped int64) string {
		return fmt.Sprint((shipped - ordered) / time.Hour.Milliseconds())
	}, streams.Within(7*24*time.Hour).Before(0))
}

func clicksByRegion(b *builder) *lines {
	type visit struct {
		Region string
		Clicks int64
	}
	visits := streams.JoinTable(streams.From(b, "clicks", serde.String(), serde.JSON[int64]()), streams.TableFrom(b, "regions", serde.String(), serde.String()),
		func(_ string, clicks int64, region string) visit { return visit{region, clicks} })
	byRegion := streams.Map(visits, func(_ string, v visit) (string, int64) { return v.Region, v.Clicks })
	sums := streams.GroupByKey(byRegion).Reduce(func(a, b int64) int64 { return a + b })
	return streams.MapValues(sums.ToStream(), func(_ string, n int64) string { return fmt.Sprint(n) })
}
