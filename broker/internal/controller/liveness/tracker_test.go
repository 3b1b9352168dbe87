package liveness

import (
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// TestTheTrackerFindsLostBrokers follows the leader's view of brokers 1 to 3 on a timeline in milliseconds.
func TestTheTrackerFindsLostBrokers(t *testing.T) {
	brokers := []metadata.Broker{{ID: 1, Epoch: 10}, {ID: 2, Epoch: 20}, {ID: 3, Epoch: 30, Fenced: true}}
	start := time.Unix(1000, 0)
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	ids := func(list []metadata.Broker) (ids []int32) {
		for _, b := range list {
			ids = append(ids, b.ID)
		}
		return ids
	}
	type look struct {
		ms         int
		term       uint64
		before     func(w *Tracker)
		lost, late []int32
	}
	for name, looks := range map[string][]look{
		"a broker that is silent is asked, and lost after its time": {
			{ms: 0, term: 1},
			{ms: 700, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(700)) }},
			{ms: 900, term: 1, late: []int32{2}},
			{ms: 1000, term: 1}, // it is being asked
			{ms: 1500, term: 1, before: func(w *Tracker) { w.Probed(2, 20, false); w.Heartbeat(1, 10, at(1500)) }, late: []int32{2}},
			{ms: 2900, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(2900)) }},
			{ms: 3100, term: 1, lost: []int32{2}},
		},
		"a process that has ended is lost at once": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Probed(1, 10, false); w.Heartbeat(1, 10, at(900)); w.Probed(2, 20, true) }, lost: []int32{2}},
		},
		"a heartbeat is worth more than an earlier refusal": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(900)); w.Probed(2, 20, true); w.Heartbeat(2, 20, at(950)) }},
		},
		"a broker that is found lost goes, even if it is heard then": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(900)); w.Probed(2, 20, true) }, lost: []int32{2}},
			{ms: 1200, term: 1, before: func(w *Tracker) {
				if w.Heartbeat(2, 20, at(1100)) || !w.Heartbeat(1, 10, at(1100)) {
					t.Error("broker 2 may go on, or broker 1 may not")
				}
			}, lost: []int32{2}},
		},
		"an earlier life tells nothing of this one": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Probed(2, 19, true); w.Heartbeat(2, 19, at(1000)) }},
		},
		"a new leader counts the silence of the formerLeader one": {
			{ms: 0, term: 1},
			{ms: 200, term: 2, before: func(w *Tracker) { w.Follows(2, at(-700)) }, late: []int32{2}},
			{ms: 1400, term: 2, late: []int32{1}},
			{ms: 2400, term: 2, lost: []int32{2}},
		},
		"a leader that leads again has old news of the formerLeader one": {
			{ms: 0, term: 1, before: func(w *Tracker) { w.Follows(2, at(-2900)) }, late: []int32{2}},
			{ms: 200, term: 1, before: func(w *Tracker) { w.Heartbeat(2, 20, at(200)) }},
			{ms: 400, term: 3},
		},
		"a former leader that was never heard of gets its time": {
			{ms: 0, term: 1, before: func(w *Tracker) { w.Follows(2, time.Time{}) }},
		},
		"a leader that stood still gives everybody time": {
			{ms: 0, term: 1},
			{ms: 9000, term: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := Tracker{SessionTimeout: 3 * time.Second}
			for _, l := range looks {
				if l.before != nil {
					l.before(&w)
				}
				lost, late := w.Check(at(l.ms), l.term, brokers)
				if !slices.Equal(ids(lost), l.lost) || !slices.Equal(ids(late), l.late) {
					t.Fatalf("after %d ms: lost %v and late %v, want %v and %v", l.ms, ids(lost), ids(late), l.lost, l.late)
				}
			}
		})
	}
}
