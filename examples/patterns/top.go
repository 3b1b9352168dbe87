package patterns

import (
	"cmp"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// Genre is a genre with the number of its views.
type Genre struct {
	Name  string
	Views int64
}

// TopGenres emits the most viewed genre of each hour, once the hour is over. The value of a view is its genre.
//
// The counts of an hour are in different tasks, so they are grouped again under one key. Suppress comes last, since the leader can
// change until all of them are final.
func TopGenres(views *streams.Stream[string, string]) *streams.Stream[time.Time, Genre] {
	counts := streams.GroupBy(views, func(_, genre string) string { return genre }, serde.String()).
		WindowedBy(streams.Tumbling(time.Hour)).Count()
	rivals := streams.GroupWithinWindows(counts, func(w streams.Windowed[string], n int64) (string, Genre) {
		return "all", Genre{w.Key, n}
	}, serde.String(), serde.JSON[Genre]())
	leaders := streams.TopTable(rivals, 1, func(a, b Genre) int { return cmp.Compare(a.Views, b.Views) }).
		Suppress(streams.UntilWindowCloses(streams.Unbounded()))
	return streams.ToStreamBy(leaders, func(r streams.Ranked[streams.Windowed[string]], _ Genre) time.Time {
		return time.UnixMilli(r.Key.Start).UTC()
	})
}
