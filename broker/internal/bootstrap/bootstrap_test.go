package bootstrap

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/broker/internal/peer"
)

func TestDecide(t *testing.T) {
	list := []peer.Voter{{Node: 1, Address: "a:1"}, {Node: 2, Address: "b:1"}, {Node: 3, Address: "c:1"}}
	empty := func(n int) Answer {
		return Answer{Seed: list[n-1], Introduction: peer.Introduction{Node: int32(n), Life: strings.Repeat("x", n), Empty: true, Voters: list}}
	}
	member := func(n int, cluster string) Answer {
		return Answer{Seed: list[n-1], Introduction: peer.Introduction{Node: int32(n), Life: "m", Cluster: cluster}}
	}
	gone := Answer{Seed: list[2], Err: errors.New("refused")}
	change := func(a Answer, f func(*Answer)) Answer { f(&a); return a }
	bootstrapped := change(member(1, "c"), func(a *Answer) { a.JustBootstrapped, a.Voters = true, list })
	for name, c := range map[string]struct {
		self      Answer
		responses []Answer
		want      Step
		wantErr   string
	}{
		"all are empty, and this one is first":  {empty(1), []Answer{empty(1), empty(2), empty(3)}, Step{Found: list}, ""},
		"one of them knows the cluster's id":    {empty(1), []Answer{empty(1), change(empty(2), func(a *Answer) { a.Cluster = "c" }), empty(3)}, Step{Found: list, Cluster: "c"}, ""},
		"all are empty, and another bootstraps": {empty(2), []Answer{empty(1), empty(2), empty(3)}, Step{Wait: "node 1 to bootstrap the cluster"}, ""},
		"one is unreachable":                    {empty(1), []Answer{empty(1), empty(2), gone}, Step{Wait: "a response from c:1 (refused)"}, ""},
		"the cluster was just bootstrapped":     {empty(2), []Answer{bootstrapped, empty(2), gone}, Step{Begin: true, Cluster: "c"}, ""},
		"there is a cluster":                    {empty(2), []Answer{member(1, "c"), empty(2), gone}, Step{Join: "a:1"}, ""},
		"a new cluster without this node":       {empty(2), []Answer{change(bootstrapped, func(a *Answer) { a.Voters = list[:1] })}, Step{Join: "a:1"}, ""},
		"an observer finds nothing to join":     {change(empty(2), func(a *Answer) { a.Life = "o" }), []Answer{empty(1)}, Step{Wait: "a cluster: the nodes named in the configuration have none yet"}, ""},
		"a cluster other than this node's":      {change(empty(2), func(a *Answer) { a.Cluster = "d" }), []Answer{member(1, "c")}, Step{}, "belongs to cluster c"},
		"nodes configured for two clusters":     {change(empty(1), func(a *Answer) { a.Cluster = "d" }), []Answer{change(empty(2), func(a *Answer) { a.Cluster = "c" })}, Step{}, "is configured for cluster c"},
		"the list has the wrong id for a node":  {empty(1), []Answer{change(empty(2), func(a *Answer) { a.Node = 5 })}, Step{}, "has node.id=5"},
		"two nodes with one id":                 {empty(1), []Answer{{Seed: peer.Voter{Node: -1, Address: "x"}, Introduction: peer.Introduction{Node: 4, Life: "1", Empty: true}}, {Seed: peer.Voter{Node: -1, Address: "y"}, Introduction: peer.Introduction{Node: 4, Life: "2", Empty: true}}}, Step{}, "both have node.id=4"},
		"the nodes do not name the same voters": {empty(1), []Answer{change(empty(2), func(a *Answer) { a.Voters = list[:2] })}, Step{}, "do not name the same voters"},
		"a list without ids is equivalent":      {change(empty(1), func(a *Answer) { a.Voters = nil }), []Answer{change(empty(1), func(a *Answer) { a.Seed.Node = -1 })}, Step{Found: []peer.Voter{{Node: 1, Address: "a:1"}}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := Decide(c.self.Introduction, c.responses)
			if c.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), c.wantErr) {
					t.Errorf("%+v, %v, want %q", got, err, c.wantErr)
				}
				return
			}
			if diff := cmp.Diff(c.want, got); diff != "" || err != nil {
				t.Error(err, diff)
			}
		})
	}
}
