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

// liveRows returns the last value of each key of the output that has one, without timestamps.
func liveRows(rows []string) (live []string) {
	for _, row := range rows {
		if row, _, _ = strings.Cut(row, "@"); !strings.HasSuffix(row, "=") {
			live = append(live, row)
		}
	}
	return live
}

// A cache does not forward the deletion of a row that its store lacks, so each store must keep the row until all after it have lost it.
func TestDeletionPassesEveryStoreAfterAFailure(t *testing.T) {
	t.Parallel()
	str, ttl := serde.String(), streams.TTL(150*time.Millisecond)
	batches := [][]runtime.Message{
		{message("l", "old", "v", 0)},
		nil, nil, // time for two commits, since a row passes two caches
		{message("l", "new", "v", 200)},
		nil, nil,
		nil, // time to recover
		{message("r", "old", "?", 201), message("r", "new", "?", 202)},
	}
	for name, build := range map[string]func(*streams.Builder){
		"after a repartition topic": func(b *streams.Builder) {
			rows := streams.TableFrom(b, "l", str, str, streams.Store("l"), ttl).ToStream().Repartition()
			rows.ToTable(streams.Store("copy")).ToStream().To("out", str, str)
			streams.From(b, "r", str, str).To("other", str, str)
		},
		"read by a node near its source": func(b *streams.Builder) {
			all := func(_, _ string) bool { return true }
			rows := streams.TableFrom(b, "l", str, str, streams.Store("l"), ttl).Filter(all, streams.Store("a"))
			streams.JoinTable(streams.From(b, "r", str, str), rows, func(_, _, row string) string { return row }).To("out", str, str)
		},
	} {
		tc := joinCase{build: build, batches: batches, faultyBatches: 6, rows: true}
		_, run := tc.play(t, false, func(*runtime.Simulation) {})
		for step, kind := range run.Steps() {
			if kind != "sent" {
				continue
			}
			rows, _ := tc.play(t, false, func(r *runtime.Simulation) { r.FailAt(step, true) })
			if !slices.Equal(liveRows(rows), []string{"new=v"}) {
				t.Errorf("%s, crash at step %d: the output has %v", name, step, rows)
			}
		}
	}
}
