package apporacle

import (
	"cmp"
	"fmt"
	"iter"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// operator is a link of a pipeline, with its loop in the model. [pipeline.add] declares it in an app.
type operator struct {
	name   string
	model  func(m *model, in []fact) []fact
	topic  string     // its second input
	table  bool       // it emits the updates of a table, so at the end of a pipeline only the last rows count
	delay  int64      // the longest time for which it holds a result
	lags   bool       // its results leave later than their timestamps
	grace  int64      // of sessions, joins and timers
	window *windowing // nil for other operators
	total  bool       // a result may depend on all earlier records
}

const rekey, restamp, tableWindows = "rekey", "restamp", "table-windows"

func allOperators() []operator {
	windowed := func(name string, w windowing) operator {
		if w.advance = cmp.Or(w.advance, windowLength); !w.final {
			return operator{name: name, model: w.apply, window: &w, table: true}
		}
		return operator{name: name, model: w.apply, window: &w, delay: windowLength + w.grace, lags: true}
	}
	lagging := func(name, topic string, grace int64, apply func(*model, []fact, int64) []fact) operator {
		return operator{name: name, topic: topic, grace: grace, delay: joinSpan + grace + 1, lags: true, model: func(m *model, in []fact) []fact {
			return apply(m, in, grace)
		}}
	}
	timed := func(name string, grace int64) operator {
		return operator{name: name, grace: grace, delay: 2*timerDelay + grace, total: true, model: func(m *model, in []fact) []fact {
			return m.timers(in, grace)
		}}
	}
	return []operator{
		{name: rekey, model: (*model).rekey},
		{name: "to-table", model: (*model).toTable, table: true, total: true},
		{name: "keep-last", model: (*model).keepLast, table: true, total: true},
		{name: "list", model: (*model).list, table: true, total: true},
		{name: "count", model: (*model).count, table: true, total: true},
		{name: "filter-count", model: (*model).filterCount, total: true},
		{name: "flat-map", model: (*model).flatMap},
		{name: "fork", model: (*model).fork},
		{name: "merge", model: (*model).merge, topic: mergedTopic},
		{name: "join-table", model: (*model).joinTable, topic: tableTopic},
		{name: "join-list", model: (*model).joinList, topic: foldedTopic, total: true},
		{name: "process", model: (*model).process, total: true},
		{name: restamp, model: (*model).restamp},
		timed("timers", 0),
		timed("timers-grace", shortGrace),
		windowed("window-counts", windowing{grace: updatesGrace, counts: true}),
		windowed("window-counts-grace-0", windowing{hasGrace: true, counts: true}),
		windowed("hopping-lists-grace", windowing{advance: windowLength / 2, grace: shortGrace, hasGrace: true}),
		windowed("final-lists", windowing{grace: finalGrace, final: true}),
		windowed("final-lists-grace-0", windowing{hasGrace: true, final: true}),
		windowed("final-hopping-counts-grace", windowing{advance: windowLength / 2, grace: shortGrace, hasGrace: true, final: true, counts: true}),
		windowed("suppressed-lists", windowing{grace: finalGrace, final: true, suppressed: true}),
		{name: tableWindows, model: (*model).tableWindows, delay: 3*windowLength + finalGrace, lags: true, total: true},
		lagging("sessions", "", 0, (*model).sessions),
		lagging("sessions-grace", "", shortGrace, (*model).sessions),
		lagging("outer-join", partnerTopic, 0, (*model).outerJoin),
		lagging("outer-join-grace", partnerTopic, shortGrace, (*model).outerJoin),
	}
}

// outputKey returns the key under which the last operator of a pipeline writes a record.
func (o operator) outputKey(key int, v item) string {
	switch {
	case !o.table:
		return v.ID
	case o.window != nil:
		return fmt.Sprint(key, " ", v.Start)
	default:
		return fmt.Sprint(key)
	}
}

func outputValue(key int, v item) string { return fmt.Sprint(key, " ", v) }

// keyType is a Go type of keys, with its serdes.
type keyType[K comparable] struct {
	of     func(n int) K
	number func(key K) int
	serdes map[string]serde.Serde[K] // by topic
}

// pipeline declares chains of operators, which share their sources.
type pipeline[K comparable] struct {
	*program
	keyType[K]

	sources map[string]*streams.Stream[K, item]
	rows    *streams.Table[K, item]
	stores  int
	stage   int  // see [model.stage]
	bounded bool // see [model.bounded]
	moved   bool // the stream has keys that may belong to other tasks
	mapped  bool // a Map or a processor has kept its keys, which only the user knows
}

func (k keyType[K]) declare(p *program, chains [][]operator, bounded bool) {
	l := &pipeline[K]{program: p, keyType: k, sources: map[string]*streams.Stream[K, item]{}, bounded: bounded}
	for n, chain := range chains {
		s := l.source(mainTopic)
		l.moved, l.mapped = false, false
		for i, o := range chain {
			l.stage = i
			s = l.add(s, o)
		}
		streams.Map(s, func(key K, v item) (string, string) {
			return chain[len(chain)-1].outputKey(k.number(key), v), outputValue(k.number(key), v)
		}).To(p.topic(outputOf(n)), serde.String(), serde.String())
	}
}

func outputOf(chain int) string { return fmt.Sprint("output", chain) }

func (l *pipeline[K]) source(topic string) *streams.Stream[K, item] {
	if l.sources[topic] == nil {
		l.sources[topic] = streams.From(l.b, l.topic(topic), l.serdes[topic], serde.JSON[item]()).Peek(func(K, item) { l.work() })
	}
	return l.sources[topic]
}

func (l *pipeline[K]) otherKey(key K, v item) K { return l.of(otherKey(l.number(key), v)) }

func (l *pipeline[K]) add(s *streams.Stream[K, item], o operator) *streams.Stream[K, item] {
	switch o.name {
	case rekey:
		l.moved = true
		return streams.SelectKey(s, l.otherKey)
	case "flat-map":
		l.moved = true
		return streams.FlatMap(s, func(key K, v item) iter.Seq2[K, item] {
			return func(yield func(K, item) bool) {
				for i := range v.N % 4 {
					if !yield(l.of(otherKey(l.number(key)+i/2, v)), v.marked(fmt.Sprint(".", i))) {
						return
					}
				}
			}
		})
	case "fork":
		l.moved = true
		sign := mark("'", l.stage)
		even := s.Filter(func(_ K, v item) bool { return v.N%2 == 0 })
		return streams.Map(even, func(key K, v item) (K, item) { return l.otherKey(key, v), v.marked(sign) }).Repartition().Merge(s)
	case "merge":
		l.moved = l.moved || l.serdes[mainTopic] != l.serdes[mergedTopic] || l.mapped && l.isMisplaced
		return s.Merge(l.source(mergedTopic))
	case restamp:
		return streams.ProcessFunc(s, func(ctx streams.Context[K, item], r streams.Record[K, item]) error {
			r.Timestamp -= shift
			return ctx.Forward(r)
		})
	case "process", "timers", "timers-grace":
		if l.moved {
			s, l.moved = s.Repartition(), false
		}
		l.mapped = true
		return l.processor(s, o)
	}
	l.moved = false
	if o.window != nil || o.lags {
		return l.addTimed(s, o)
	}
	return l.addKeyed(s, o)
}

func emptyList() item { return item{} }

func addToList[K any](_ K, v, list item) item { return fold(list, v) }

func (l *pipeline[K]) list(s *streams.Stream[K, item]) *streams.Table[K, item] {
	return streams.Aggregate(streams.GroupByKey(s), emptyList, addToList[K], serde.JSON[item]())
}

func (l *pipeline[K]) addKeyed(s *streams.Stream[K, item], o operator) *streams.Stream[K, item] {
	asItem := func(key K, n int64) item { return counted(l.number(key), n) }
	switch o.name {
	case "to-table":
		return s.ToTable().ToStream()
	case "keep-last":
		return streams.GroupByKey(s).Reduce(func(_, v item) item { return v }).ToStream()
	case "list":
		return l.list(s).ToStream()
	case "count":
		return streams.MapValues(streams.GroupByKey(s).Count().ToStream(), asItem)
	case "filter-count":
		return streams.MapValues(streams.GroupByKey(s).Count().ToStream().Filter(func(_ K, n int64) bool { return n%3 == 0 }), asItem)
	case deduplicate:
		return streams.Deduplicate(s, func(_ K, v item) string { return v.ID }, millis(updatesGrace), streams.PerKey())
	case limitedList, joinVersions:
		return l.addBuffering(s, o)
	case "join-table":
		if l.rows == nil {
			l.rows = streams.TableFrom(l.b, l.topic(tableTopic), l.serdes[tableTopic], serde.JSON[item]())
		}
		return streams.JoinTable(s, l.rows, func(_ K, v, row item) item { return lookedUp(v, &row) })
	default:
		lists := l.list(streams.SelectKey(l.source(foldedTopic), l.otherKey))
		return streams.LeftJoinTable(s, lists, func(_ K, v item, row *item) item { return lookedUp(v, row) })
	}
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func (l *pipeline[K]) addTimed(s *streams.Stream[K, item], o operator) *streams.Stream[K, item] {
	var results *streams.Stream[streams.Windowed[K], item]
	switch {
	case o.topic == partnerTopic:
		within := streams.Within(millis(joinSpan))
		if o.grace > 0 {
			within = within.Grace(millis(o.grace))
		}
		return streams.OuterJoin(s, l.source(partnerTopic), func(_ K, left, right *item) item { return paired(left, right) }, within)
	case o.name == tableWindows:
		results = l.tableWindows(s)
	case o.window == nil:
		gap := streams.Sessions(millis(sessionGap))
		if o.grace > 0 {
			gap = gap.Grace(millis(o.grace))
		}
		sessions := streams.GroupByKey(s).WindowedBySession(gap).EmitStrategy(streams.OnWindowClose)
		results = streams.AggregateSession(sessions, emptyList, addToList[K], func(_ K, a, b item) item { return fold(a, b) }, serde.JSON[item]()).ToStream()
	default:
		results = l.windows(s, *o.window)
	}
	// The key stays that of the task, so a processor can follow without a repartition. Behind a Map, the app cannot know that.
	l.mapped = true
	return streams.Map(results, func(w streams.Windowed[K], v item) (K, item) { return w.Key, v.inWindow(l.number(w.Key), w.Start) })
}

func (l *pipeline[K]) windows(s *streams.Stream[K, item], w windowing) *streams.Stream[streams.Windowed[K], item] {
	windows := streams.Hopping(millis(windowLength), millis(w.advance))
	if w.hasGrace {
		windows = windows.Grace(millis(w.grace))
	}
	grouped := streams.GroupByKey(s).WindowedBy(windows)
	if w.final && !w.suppressed {
		grouped = grouped.EmitStrategy(streams.OnWindowClose)
	}
	asItem := func(w streams.Windowed[K], n int64) item { return counted(l.number(w.Key), n) }
	if w.distinct {
		return streams.MapValues(grouped.CountDistinct(func(_ K, v item) string { return v.ID }).ToStream(), asItem)
	}
	if w.counts {
		return streams.MapValues(grouped.Count().ToStream(), asItem)
	}
	lists := streams.AggregateWindow(grouped, emptyList, addToList[K], serde.JSON[item]())
	if w.suppressed {
		lists = lists.Suppress(streams.UntilWindowCloses(streams.Unbounded()))
	}
	return lists.ToStream()
}

// tableWindows makes each record a row of a table, and counts the rows in the windows of their times.
func (l *pipeline[K]) tableWindows(s *streams.Stream[K, item]) *streams.Stream[streams.Windowed[K], item] {
	rows := streams.ProcessFunc(s, func(ctx streams.Context[string, item], r streams.Record[K, item]) error {
		row := item{N: l.number(r.Key), Start: rowTime(r.Value, r.Timestamp)}
		return ctx.Forward(streams.Record[string, item]{Key: r.Value.ID, Value: row, Timestamp: r.Timestamp})
	}).ToTable()
	counts := streams.GroupTableByWindow(rows, streams.Tumbling(millis(windowLength)), func(_ string, row item) (K, item, time.Time) {
		return l.of(row.N), row, time.UnixMilli(row.Start)
	}, l.serdes[mainTopic], serde.JSON[item]()).Count().Suppress(streams.UntilWindowCloses(streams.Unbounded()))
	return streams.MapValues(counts.ToStream(), func(w streams.Windowed[K], n int64) item { return counted(l.number(w.Key), n) })
}

// processor adds a processor that remembers the last record of each key.
func (l *pipeline[K]) processor(s *streams.Stream[K, item], o operator) *streams.Stream[K, item] {
	type (
		context = streams.Context[K, item]
		record  = streams.Record[K, item]
	)
	l.stores++
	store := streams.NewStore(l.b, fmt.Sprint("last", l.stores), l.serdes[mainTopic], serde.JSON[item]())
	// withLast calls f with the last record of the key, which it replaces if asked to.
	withLast := func(replace bool, f func(ctx context, r record, last item) error) func(context, record) error {
		return func(ctx context, r record) error {
			rows, err := store.Open(ctx)
			if err != nil {
				return err
			}
			last, _, err := rows.Get(r.Key)
			if replace && err == nil {
				err = rows.Put(r.Key, r.Value)
			}
			return cmp.Or(err, f(ctx, r, last))
		}
	}
	if o.name == "process" {
		return streams.ProcessFunc(s, withLast(true, func(ctx context, r record, last item) error {
			if r.Value = fold(last, r.Value); last.N%3 == 0 {
				return nil
			}
			return ctx.Forward(r)
		}), store)
	}
	ref := streams.NewTimers(l.b, fmt.Sprint("timers", l.stores), streams.WatermarkTime, l.serdes[mainTopic], serde.JSON[item](), streams.Grace(millis(o.grace)))
	set := func(ctx context, r record, v item, cancel bool) error {
		timers, err := ref.Open(ctx)
		switch {
		case err != nil:
			return err
		case cancel:
			return timers.Cancel(r.Key)
		default:
			return timers.Set(r.Key, v, time.UnixMilli(r.Timestamp+timerDelay))
		}
	}
	stage := l.stage
	fire := withLast(false, func(ctx context, r record, last item) (err error) {
		if r.Value.N%4 == 1 && !l.bounded {
			err = set(ctx, r, r.Value.marked(mark("+", stage)), false)
		}
		r.Value = fold(last, r.Value.marked(mark("!", stage)))
		return cmp.Or(err, ctx.Forward(r))
	})
	return streams.ProcessFunc(s, withLast(true, func(ctx context, r record, _ item) (err error) {
		if r.Value.N%2 == 0 {
			err = ctx.Forward(r)
		}
		return cmp.Or(err, set(ctx, r, r.Value, r.Value.N%3 == 0))
	}), store, streams.OnTimer(ref, fire))
}
