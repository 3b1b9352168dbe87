package streamstest_test

import (
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// cogroupRig returns the rig for op cogroup, which concatenates the values of the streams one, two and three.
func cogroupRig(c *testCase) (*rig, error) {
	return &rig{
		build: func(opts ...streams.Option) (*streams.Topology, error) {
			b := streams.NewBuilder()
			add := func(_, v, agg string) string { return agg + v }
			group := func(topic string) *streams.Grouped[string, string] {
				return streams.GroupByKey(streams.From(b, c.topic(topic), serde.String(), serde.String()))
			}
			all := streams.Cogroup(group("one"), add)
			all = streams.CogroupWith(streams.CogroupWith(all, group("two"), add), group("three"), add)
			none := func() string { return "" }
			all.Aggregate(none, serde.String(), opts...).ToStream().To(c.topic("out"), serde.String(), serde.String())
			return b.Build()
		},
		inputs: texts("one", "two", "three"), out: serde.String(), cached: true, uncached: true,
	}, c.only()
}
