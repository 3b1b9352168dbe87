package scenarios

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

type (
	stream  = *streams.Stream[string, string]
	table   = *streams.Table[string, string]
	windows = *streams.Table[streams.Windowed[string], string]
	global  = *streams.GlobalTable[string, string]
)

// text is the serde of all keys and values.
func text() serde.Serde[string] { return serde.String() }

// runOnWeir runs a scenario with streamstest. The output has a line for each output record,
// prefixed with the index of its input, and a line for each row left in a store.
func runOnWeir(s *scenario) (output []string) {
	b := builder{b: streams.NewBuilder(), nodes: map[string]any{}}
	topology, err := b.build(s)
	if err != nil {
		return []string{"build ! " + strings.ReplaceAll(err.Error(), "\n", " ")}
	}
	d, err := streamstest.New(topology, streamstest.Partitions(1))
	if err != nil {
		return []string{"run ! " + err.Error()}
	}
	defer d.Close()
	leaves := s.leaves()
	for i, in := range s.inputs {
		err := feed(d, in)
		out := d.Drain()
		slices.SortStableFunc(out, func(a, b processor.Message) int {
			return cmp.Compare(slices.Index(leaves, a.Topic), slices.Index(leaves, b.Topic))
		})
		for _, m := range out {
			output = append(output, fmt.Sprintf("%d %s %s=%s@%d", i, m.Topic, orTilde(m.Key), orTilde(m.Value), m.Timestamp))
		}
		if err != nil {
			return append(output, "run ! "+err.Error())
		}
	}
	for _, st := range b.stores {
		rows, err := st.rows(d)
		if err != nil {
			return append(output, "run ! "+err.Error())
		}
		slices.Sort(rows)
		for _, row := range rows {
			output = append(output, "store "+st.name+" "+row)
		}
	}
	return output
}

func orTilde(b []byte) string {
	if b == nil {
		return "~"
	}
	return string(b)
}

// feed applies one line of input.
func feed(d *streamstest.Driver, line string) error {
	first, rest, _ := strings.Cut(line, " ")
	if first == "wait" {
		ms, err := strconv.Atoi(rest)
		if err != nil {
			return err
		}
		return d.AdvanceWallClock(time.Duration(ms) * time.Millisecond)
	}
	at := strings.LastIndexByte(rest, '@')
	ts, err := strconv.ParseInt(rest[at+1:], 10, 64)
	if err != nil {
		return err
	}
	key, value, _ := strings.Cut(rest[:at], "=")
	r := streams.Record[string, string]{Timestamp: ts}
	r.Key, r.NullKey = orNull(key)
	r.Value, r.NullValue = orNull(value)
	return streamstest.Input(d, first, text(), text()).PipeRecord(r)
}

// builder builds the topology of a scenario.
type builder struct {
	b      *streams.Builder
	nodes  map[string]any
	stores []store
}

// store is a state store that is read at the end.
type store struct {
	name string
	rows func(d *streamstest.Driver) ([]string, error)
}

func (b *builder) build(s *scenario) (*streams.Topology, error) {
	for _, n := range s.nodes {
		b.nodes[n.name] = b.node(n)
	}
	for _, name := range s.leaves() {
		b.stream(b.nodes[name]).To(name, text(), text())
	}
	return b.b.Build()
}

func (b *builder) node(n *node) any {
	switch n.op {
	case "stream":
		return streams.From(b.b, n.in[0], text(), text())
	case "table":
		return streams.TableFrom(b.b, n.in[0], text(), text(), b.storeOptions(n, rowsOf[string])...)
	case "global":
		return streams.GlobalTableFrom(b.b, n.in[0], text(), text())
	}
	switch first := b.nodes[n.in[0]].(type) {
	case table:
		return b.buildTableOp(n, first)
	case windows:
		return buildRowOp(b, n, first)
	case stream:
		return b.buildStreamOp(n, first)
	default:
		panic(n.String())
	}
}

// stream converts a table to its change stream, with windowed keys as text. It returns a stream unchanged.
func (b *builder) stream(of any) stream {
	switch of := of.(type) {
	case stream:
		return of
	case table:
		return of.ToStream()
	case windows:
		return streams.ToStreamBy(of, func(k streams.Windowed[string], _ string) string { return formatKey(k) })
	default:
		panic(fmt.Sprintf("%T", of))
	}
}

func (b *builder) buildStreamOp(n *node, s stream) any {
	switch n.op {
	case "filter":
		return s.Filter(n.keeps)
	case "filternot":
		return s.FilterNot(n.keeps)
	case "valued":
		return s.Filter(func(_, v string) bool { return v != "" }) // null; no value is empty
	case "mapvalues":
		return streams.MapValues(s, func(_, v string) string { return mix(v, "", n.name) })
	case "map":
		return streams.Map(s, func(_, v string) (string, string) { return n.keyOf(v), mix(v, "", n.name) })
	case "selectkey":
		return streams.SelectKey(s, func(_, v string) string { return n.keyOf(v) })
	case "flatmapvalues":
		return streams.FlatMapValues(s, func(_, v string) iter.Seq[string] {
			return slices.Values([]string{mix(v, "", "1"), mix(v, "", "2")}[:sum(v)%3])
		})
	case "merge":
		return s.Merge(b.nodes[n.in[1]].(stream))
	case "repartition":
		return s.Repartition(streams.Named(n.name))
	case "totable":
		return s.ToTable(b.storeOptions(n, rowsOf[string])...)
	case "process":
		ref := streams.NewStore(b.b, n.name, text(), text())
		return streams.Process(s, func() streams.Processor[string, string, string, string] { return &batchProcessor{n: n, ref: ref} }, ref)
	case "join", "jointable", "joinglobal":
		return b.joined(n, s)
	default:
		return b.aggregated(n, s)
	}
}

func (b *builder) joined(n *node, s stream) any {
	inner := func(_, l, r string) string { return pair(&l, &r) }
	left := func(_, l string, r *string) string { return pair(&l, r) }
	outer := func(_ string, l, r *string) string { return pair(l, r) }
	switch r := b.nodes[n.in[1]].(type) {
	case stream:
		w := streams.Within(0).Before(n.time("before")).After(n.time("after")).Grace(n.time("grace"))
		switch n.arg("kind") {
		case "left":
			return streams.LeftJoin(s, r, left, w)
		case "outer":
			return streams.OuterJoin(s, r, outer, w)
		}
		return streams.Join(s, r, inner, w)
	case table:
		var opts []streams.Option
		if n.arg("grace") != "" {
			opts = append(opts, streams.Grace(n.time("grace")))
		}
		if n.is("kind", "left") {
			return streams.LeftJoinTable(s, r, left, opts...)
		}
		return streams.JoinTable(s, r, inner, opts...)
	case global:
		if n.is("kind", "left") {
			return streams.LeftJoinGlobal(s, r, n.foreign, left)
		}
		return streams.JoinGlobal(s, r, n.foreign, inner)
	default:
		panic(n.String())
	}
}

func (b *builder) buildTableOp(n *node, t table) any {
	if n.op != "joinforeign" {
		return buildRowOp(b, n, t)
	}
	r := b.nodes[n.in[1]].(table)
	if n.is("kind", "left") {
		return streams.LeftJoinForeign(t, r, n.foreign, func(_, l string, r *string) string { return pair(&l, r) }, b.storeOptions(n, rowsOf[string])...)
	}
	return streams.JoinForeign(t, r, n.foreign, func(_, l, r string) string { return pair(&l, &r) }, b.storeOptions(n, rowsOf[string])...)
}

// buildRowOp builds the operators that apply to any table, whatever its key type.
func buildRowOp[K any](b *builder, n *node, t *streams.Table[K, string]) any {
	var opts []streams.Option
	if _, plain := any(t).(table); plain && n.op != "suppress" && n.op != "tostream" && n.op != "regroup" && !n.is("store", "no") {
		opts = b.storeOptions(n, rowsOf[string])
	}
	switch n.op {
	case "filter":
		return t.Filter(func(k K, v string) bool { return n.keeps(formatKey(k), v) }, opts...)
	case "filternot":
		return t.FilterNot(func(k K, v string) bool { return n.keeps(formatKey(k), v) }, opts...)
	case "mapvalues":
		return streams.MapTableValues(t, func(_ K, v string) string { return mix(v, "", n.name) }, opts...)
	case "transform":
		return streams.TransformTableValues(t, func() streams.RowTransformer[K, string, string] { return transformer[K]{n} }, opts...)
	case "tostream":
		return b.stream(t)
	case "suppress":
		return t.Suppress(suppressed(n))
	case "regroup":
		return b.regrouped(n, streams.GroupTableBy(t, func(k K, v string) (string, string) {
			if n.is("by", "key") {
				return n.keyOf(formatKey(k)), v
			}
			return n.keyOf(v), v
		}, text(), text()))
	case "join":
		r := b.nodes[n.in[1]].(*streams.Table[K, string])
		switch n.arg("kind") {
		case "left":
			return streams.LeftJoinTables(t, r, func(_ K, l string, r *string) string { return pair(&l, r) }, opts...)
		case "outer":
			return streams.OuterJoinTables(t, r, func(_ K, l, r *string) string { return pair(l, r) }, opts...)
		}
		return streams.JoinTables(t, r, func(_ K, l, r string) string { return pair(&l, &r) }, opts...)
	default:
		panic(n.String())
	}
}

func suppressed(n *node) streams.Suppressed {
	switch {
	case n.is("until", "close"):
		return streams.UntilWindowCloses(streams.Unbounded())
	case n.arg("max") != "":
		return streams.UntilTimeLimit(n.time("until"), streams.MaxRecords(int64(n.number("max"))).EmitEarlyWhenFull())
	default:
		return streams.UntilTimeLimit(n.time("until"), streams.Unbounded())
	}
}

// storeOptions returns the options for a node's store, and registers the store to be read at the end.
func (b *builder) storeOptions(n *node, rows func(d *streamstest.Driver, name string) ([]string, error)) []streams.Option {
	if n.is("store", "no") {
		return nil
	}
	opts := []streams.Option{streams.Store(n.name)}
	if n.arg("history") != "" {
		return append(opts, streams.Versioned(n.time("history")))
	}
	if n.is("cache", "off") {
		opts = append(opts, streams.NoCache())
	}
	if n.arg("keep") != "" {
		opts = append(opts, streams.Retention(n.time("keep")))
	}
	b.stores = append(b.stores, store{n.name, func(d *streamstest.Driver) ([]string, error) { return rows(d, n.name) }})
	return opts
}

// serdeOf returns the serde for an aggregation's results: string, or int64 for Count.
func serdeOf[V any]() serde.Serde[V] {
	if s, ok := any(serde.String()).(serde.Serde[V]); ok {
		return s
	}
	return any(serde.Int64()).(serde.Serde[V])
}

func rowsOf[V any](d *streamstest.Driver, name string) ([]string, error) {
	s, err := streamstest.KeyValue(d, name, text(), serdeOf[V]())
	if err != nil {
		return nil, err
	}
	return list(s.All(statestore.Ascending), func(r statestore.Row[string, V]) string { return r.Key })
}

func windowsOf[V any](d *streamstest.Driver, name string) ([]string, error) {
	s, err := streamstest.Window(d, name, text(), serdeOf[V]())
	if err != nil {
		return nil, err
	}
	return list(s.All(statestore.Ascending), func(r statestore.Row[string, V]) string { return fmt.Sprintf("%s[%d]", r.Key, r.Start) })
}

func sessionsOf[V any](d *streamstest.Driver, name string) ([]string, error) {
	s, err := streamstest.Session(d, name, text(), serdeOf[V]())
	if err != nil {
		return nil, err
	}
	return list(s.All(statestore.Ascending), func(r statestore.Row[string, V]) string {
		return fmt.Sprintf("%s[%d;%d]", r.Key, r.Start, r.End)
	})
}

func list[V any](rows iter.Seq2[statestore.Row[string, V], error], key func(statestore.Row[string, V]) string) (all []string, err error) {
	for r, err := range rows {
		if err != nil {
			return nil, err
		}
		at := r.Timestamp
		if at == statestore.NoTimestamp {
			at = r.End
		}
		all = append(all, fmt.Sprintf("%s=%v@%d", key(r), r.Value, at))
	}
	return all, nil
}
