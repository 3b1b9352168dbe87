package streamstest_test

import (
	"fmt"
	"testing"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// The default serde of an int64 writes other bytes than JSON. If the join used it, three plays in four would go to the wrong task.
func TestJoinAfterANewKeyFindsItsRows(t *testing.T) {
	const songs = 40
	d := startDriver(t, func(b *streams.Builder, in *words) {
		plays := streams.SelectKey(in, func(_, song string) (n int64) {
			_, _ = fmt.Sscan(song, &n)
			return n
		})
		titles := streams.TableFrom(b, "songs", serde.JSON[int64](), serde.String())
		streams.JoinTable(plays, titles, func(_ int64, _, title string) string { return title }).To("out", serde.JSON[int64](), serde.String())
	})
	for song := range int64(songs) {
		check(t, streamstest.Input(d, "songs", serde.JSON[int64](), serde.String()).Pipe(song, "title", 1))
		pipeAll(t, d, "in", fmt.Sprintf("listener=%d@2", song))
	}
	if n := len(d.Drain()); n != songs {
		t.Errorf("%d of %d plays have found their song", n, songs)
	}
}
