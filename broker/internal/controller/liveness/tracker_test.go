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
	type step struct {
		ms         int
		term       uint64
		before     func(w *Tracker)
		lost, late []int32
	}
	for name, steps := range map[string][]step{
		"a silent broker is probed, and lost after the session timeout": {
			{ms: 0, term: 1},
			{ms: 700, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(700)) }},
			{ms: 900, term: 1, late: []int32{2}},
			{ms: 1000, term: 1}, // the probe is in flight
			{ms: 1500, term: 1, before: func(w *Tracker) { w.Probed(2, 20, false); w.Heartbeat(1, 10, at(1500)) }, late: []int32{2}},
			{ms: 2900, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(2900)) }},
			{ms: 3100, term: 1, lost: []int32{2}},
		},
		"a dead process is lost immediately": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Probed(1, 10, false); w.Heartbeat(1, 10, at(900)); w.Probed(2, 20, true) }, lost: []int32{2}},
		},
		"a heartbeat overrides an earlier failed probe": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(900)); w.Probed(2, 20, true); w.Heartbeat(2, 20, at(950)) }},
		},
		"a lost broker is fenced even if a heartbeat follows": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Heartbeat(1, 10, at(900)); w.Probed(2, 20, true) }, lost: []int32{2}},
			{ms: 1200, term: 1, before: func(w *Tracker) {
				if w.Heartbeat(2, 20, at(1100)) || !w.Heartbeat(1, 10, at(1100)) {
					t.Error("broker 2 may renew its lease, or broker 1 may not")
				}
			}, lost: []int32{2}},
		},
		"an earlier broker epoch is ignored": {
			{ms: 0, term: 1},
			{ms: 800, term: 1, late: []int32{1, 2}},
			{ms: 1000, term: 1, before: func(w *Tracker) { w.Probed(2, 19, true); w.Heartbeat(2, 19, at(1000)) }},
		},
		"a new leader counts the silence of the former leader": {
			{ms: 0, term: 1},
			{ms: 200, term: 2, before: func(w *Tracker) { w.ObserveLeader(2, at(-700)) }, late: []int32{2}},
			{ms: 1400, term: 2, late: []int32{1}},
			{ms: 2400, term: 2, lost: []int32{2}},
		},
		"a reelected leader ignores its stale contact with the former leader": {
			{ms: 0, term: 1, before: func(w *Tracker) { w.ObserveLeader(2, at(-2900)) }, late: []int32{2}},
			{ms: 200, term: 1, before: func(w *Tracker) { w.Heartbeat(2, 20, at(200)) }},
			{ms: 400, term: 3},
		},
		"a former leader without any contact gets a full session": {
			{ms: 0, term: 1, before: func(w *Tracker) { w.ObserveLeader(2, time.Time{}) }},
		},
		"a paused leader restarts all sessions": {
			{ms: 0, term: 1},
			{ms: 9000, term: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := Tracker{SessionTimeout: 3 * time.Second}
			for _, l := range steps {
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
