package runtime_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/serde"
)

// No input record repeats the deletion of an expired row, so a failure must not separate it from its tombstone in the changelog.
func TestExpiryReachesTheOutputAfterACrash(t *testing.T) {
	t.Parallel()
	str, ttl := serde.String(), streams.TTL(150*time.Millisecond)
	var batches [][]runtime.Message
	for i := range int64(4) {
		batches = append(batches, []runtime.Message{message("l", fmt.Sprint("k", i), "v", 100*i)})
	}
	batches = append(batches, nil) // time to recover
	for name, build := range map[string]func(*streams.Builder){
		"table": func(b *streams.Builder) {
			streams.TableFrom(b, "l", str, str, streams.Store("l"), ttl).ToStream().To("out", str, str)
		},
		"store downstream": func(b *streams.Builder) {
			l, r := streams.TableFrom(b, "l", str, str, streams.Store("l"), ttl, streams.NoCache()), streams.TableFrom(b, "r", str, str)
			left := func(_, l string, _ *string) string { return l }
			streams.LeftJoinTables(l, r, left, streams.Store("j"), streams.ValueSerde(str)).ToStream().To("out", str, str)
		},
	} {
		for _, exactlyOnce := range []bool{false, true} {
			tc := joinCase{build: build, batches: batches, faultyBatches: 4, rows: true}
			_, run := tc.play(t, exactlyOnce, func(*runtime.Simulation) {})
			for step, kind := range run.Steps() {
				if !slices.Contains([]string{"sent", "added", "ended"}, kind) {
					continue
				}
				rows, _ := tc.play(t, exactlyOnce, func(r *runtime.Simulation) { r.FailAt(step, true) })
				rows = slices.DeleteFunc(rows, func(row string) bool { return strings.Contains(row, "=@") })
				if !slices.Equal(rows, []string{"k2=v@200", "k3=v@300"}) {
					t.Errorf("%s, exactly once %t, crash at step %d (%s): the output has %v", name, exactlyOnce, step, kind, rows)
				}
			}
		}
	}
}
