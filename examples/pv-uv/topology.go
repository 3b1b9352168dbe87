package main

import (
	"iter"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// names holds the application ID and topic names of one run. They include a fingerprint of the
// input and of the flags that shape the counts, so a different run starts from scratch with its own topics.
type names struct{ app, views, output string }

func namesFor(fingerprint string) names {
	app := "pv-uv-" + fingerprint
	return names{app: app, views: app + "-views", output: app + "-output"}
}

// topology counts the views and the unique visitors of every page, and of all
// pages together, per window:
//
//	views ──FlatMap──▶ page, * ──GroupByKey──▶ WindowedBy ──Aggregate──▶ output
//
// With an unlimited grace period, a line is counted however far out of order it is, and the store keeps every window.
func topology(n names, window, grace time.Duration, uv string) (*streams.Topology, error) {
	b := streams.NewBuilder()
	views := streams.From(b, n.views, serde.String(), serde.String())
	pages := streams.FlatMap(views, pageAndTotal, streams.Named("page-and-total"))
	counts := streams.AggregateWindow(
		streams.GroupByKey(pages, streams.Named("by-page")).WindowedBy(streams.Tumbling(window).Grace(grace)),
		newStat(uv),
		func(_, visitor string, s stat) stat { return s.addView(visitor) },
		statSerde{}, streams.Store("pv-uv"))
	streams.MapValues(counts.ToStream(), func(w streams.Windowed[string], s stat) outputLine {
		return newOutputLine(row{w.Start, w.Key}, pageCounts{s.PV, s.UV})
	}).To(n.output, windowKeys(window), lineSerde{})
	return b.Build()
}

// pageAndTotal counts a view once for its page and once for all pages.
func pageAndTotal(page, visitor string) iter.Seq2[string, string] {
	token := visitorToken(visitor)
	return func(yield func(string, string) bool) {
		_ = yield(page, token) && yield(total, token)
	}
}

// windowKeys encodes a page and the start of a window as Kafka Streams does.
func windowKeys(window time.Duration) serde.Serde[streams.Windowed[string]] {
	return serde.TimeWindowed(serde.String(), window)
}
