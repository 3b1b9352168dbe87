package deploy

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// feature is a part of the topology that has a store.
type feature int

const (
	join    feature = iota // looks each event up in the table users
	sums                   // sums the ids of each key
	regroup                // sums the ids by their remainder, through a repartition topic
	periods                // sums the ids of each key in windows, or in none
	side                   // sums a topic of its own; it comes first, so it renumbers the other sub-topologies
	features
)

func (f feature) String() string { return [...]string{"join", "sums", "regroup", "periods", "side"}[f] }

// version is a release of the app.
type version struct {
	number  int
	filters int    // each drops some events, and changes all generated names
	more    bool   // the topic more is read together with events
	global  string // the topic of a global table, "" for none
	has     [features]bool
	memory  [features]bool
	window  time.Duration // of periods; 0 for a key-value store
	leveldb bool
	stores  [features]string // store names; see withStoreNames

	// These stay the same for a seed.
	app         string
	generated   [features]bool // the store has a generated name
	namedGlobal bool
}

func firstVersion(r *rand.Rand, app string) version {
	v := version{app: app, namedGlobal: r.IntN(2) == 0}
	for _, f := range []feature{join, sums, regroup} {
		v.generated[f] = r.IntN(3) == 0
	}
	for range r.IntN(6) {
		v = v.mutate(r)
	}
	return v.withStoreNames()
}

func (v version) mutate(r *rand.Rand) version {
	switch f := r.IntN(int(features)); r.IntN(12) {
	case 0:
		v.filters = (v.filters + 1 + r.IntN(2)) % 3
	case 1:
		v.more = !v.more
	case 2, 3:
		v.global = []string{"", "colors", "sizes"}[r.IntN(3)]
	case 4:
		v.leveldb = !v.leveldb
	case 5:
		v.window = time.Duration(r.IntN(3)) * 2 * time.Second
	case 6, 7:
		v.memory[f] = !v.memory[f]
	default:
		v.has[f] = !v.has[f]
	}
	return v.withStoreNames()
}

func (v version) topic(name string) string { return name + "." + v.app }

func (v version) keeps(id int64) bool {
	return v.filters < 1 || id%7 != 0 && (v.filters < 2 || id%11 != 0)
}

func (v version) options(f feature) (opts []streams.Option) {
	if !v.generated[f] {
		opts = append(opts, streams.Store(f.String()))
	}
	if v.memory[f] {
		opts = append(opts, streams.InMemory())
	}
	return opts
}

// topology reads events whose value is an id. All results go to one topic, under keys that name their store or join. So do the
// records "seen/ID", which record which version has processed a record.
func (v version) topology() (*streams.Topology, error) {
	b, text, number := streams.NewBuilder(), serde.String(), serde.Int64()
	add := func(a, b int64) int64 { return a + b }
	sum := func(_ string, id, sum int64) int64 { return sum + id }
	zero := func() int64 { return 0 }
	seen := func(_ string, id int64) (string, int64) { return fmt.Sprint("seen/", id), int64(v.number) }
	send := func(s *streams.Stream[string, int64], f func(string, int64) (string, int64)) {
		streams.Map(s, f).To(v.topic("results"), text, number)
	}
	sendSums := func(f feature, t *streams.Table[string, int64]) {
		send(t.ToStream(), func(key string, sum int64) (string, int64) { return v.stores[f] + "/" + key, sum })
	}
	if v.has[side] {
		s := streams.From(b, v.topic("side"), text, number)
		send(s, seen)
		sendSums(side, streams.GroupByKey(s).Reduce(add, v.options(side)...))
	}
	events := streams.From(b, v.topic("events"), text, number)
	if v.more {
		events = events.Merge(streams.From(b, v.topic("more"), text, number))
	}
	send(events, seen)
	for _, divisor := range []int64{7, 11}[:v.filters] {
		events = events.Filter(func(_ string, id int64) bool { return id%divisor != 0 })
	}
	type match struct{ id, row int64 }
	pair := func(_ string, id int64, row *int64) match {
		if row == nil {
			return match{id, noRow}
		}
		return match{id, *row}
	}
	sendMatches := func(name string, s *streams.Stream[string, match]) {
		streams.Map(s, func(_ string, m match) (string, int64) { return fmt.Sprint(name, "/", m.id), m.row }).To(v.topic("results"), text, number)
	}
	if v.has[join] {
		opts := v.options(join)
		if v.generated[join] { // a table takes other options only together with a name
			opts = nil
		}
		users := streams.TableFrom(b, v.topic("users"), text, number, opts...)
		send(users.ToStream(), seen)
		sendMatches("join", streams.LeftJoinTable(events, users, pair))
	}
	if v.global != "" {
		var opts []streams.Option
		if v.namedGlobal {
			opts = append(opts, streams.Store("lookup"))
		}
		table := streams.GlobalTableFrom(b, v.topic(v.global), text, number, opts...)
		sendMatches("global", streams.LeftJoinGlobal(events, table, func(_ string, id int64) (string, bool) { return remainder(id), true }, pair))
	}
	if v.has[sums] {
		sendSums(sums, streams.Aggregate(streams.GroupByKey(events), zero, sum, number, v.options(sums)...))
	}
	if v.has[regroup] {
		groups := streams.GroupBy(events, func(_ string, id int64) string { return remainder(id) }, text)
		sendSums(regroup, groups.Reduce(add, v.options(regroup)...))
	}
	switch {
	case v.has[periods] && v.window == 0:
		sendSums(periods, streams.GroupByKey(events).Reduce(add, v.options(periods)...))
	case v.has[periods]:
		windows := streams.GroupByKey(events).WindowedBy(streams.Tumbling(v.window).Grace(time.Hour)).Reduce(add, v.options(periods)...)
		streams.Map(windows.ToStream(), func(w streams.Windowed[string], sum int64) (string, int64) {
			return fmt.Sprint(periods, "/", w.Key, "@", w.Start), sum
		}).To(v.topic("results"), text, number)
	}
	return b.Build()
}

func remainder(id int64) string { return strconv.FormatInt(id%5, 10) }

// withStoreNames returns the version with its store names filled in; "" marks a store that it lacks.
func (v version) withStoreNames() version {
	t, err := v.topology()
	if err != nil {
		panic(err)
	}
	prefixes := map[feature]string{join: v.topic("users"), sums: "KSTREAM-AGGREGATE", regroup: "KSTREAM-REDUCE"}
	for f := range features {
		switch {
		case !v.has[f]:
			v.stores[f] = ""
		case v.generated[f]:
			v.stores[f] = regexp.MustCompile(prefixes[f] + `-STATE-STORE-\d+`).FindString(t.Describe())
		default:
			v.stores[f] = f.String()
		}
	}
	return v
}
