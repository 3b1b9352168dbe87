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
	empty := func(n int) Response {
		return Response{Seed: list[n-1], NodeInfo: peer.NodeInfo{Node: int32(n), Incarnation: strings.Repeat("x", n), Empty: true, Voters: list}}
	}
	member := func(n int, cluster string) Response {
		return Response{Seed: list[n-1], NodeInfo: peer.NodeInfo{Node: int32(n), Incarnation: "m", Cluster: cluster}}
	}
	gone := Response{Seed: list[2], Err: errors.New("refused")}
	change := func(a Response, f func(*Response)) Response { f(&a); return a }
	bootstrapped := change(member(1, "c"), func(a *Response) { a.JustBootstrapped, a.Voters = true, list })
	for name, c := range map[string]struct {
		self      Response
		responses []Response
		want      Step
		wantErr   string
	}{
		"all are empty, and this one is first":  {empty(1), []Response{empty(1), empty(2), empty(3)}, Step{Bootstrap: list}, ""},
		"one of them knows the cluster's id":    {empty(1), []Response{empty(1), change(empty(2), func(a *Response) { a.Cluster = "c" }), empty(3)}, Step{Bootstrap: list, Cluster: "c"}, ""},
		"all are empty, and another bootstraps": {empty(2), []Response{empty(1), empty(2), empty(3)}, Step{Wait: "node 1 to bootstrap the cluster"}, ""},
		"one is unreachable":                    {empty(1), []Response{empty(1), empty(2), gone}, Step{Wait: "a response from c:1 (refused)"}, ""},
		"the cluster was just bootstrapped":     {empty(2), []Response{bootstrapped, empty(2), gone}, Step{StartAsVoter: true, Cluster: "c"}, ""},
		"there is a cluster":                    {empty(2), []Response{member(1, "c"), empty(2), gone}, Step{Join: "a:1"}, ""},
		"a new cluster without this node":       {empty(2), []Response{change(bootstrapped, func(a *Response) { a.Voters = list[:1] })}, Step{Join: "a:1"}, ""},
		"an observer finds nothing to join":     {change(empty(2), func(a *Response) { a.Incarnation = "o" }), []Response{empty(1)}, Step{Wait: "a cluster: the nodes named in the configuration have none yet"}, ""},
		"a cluster other than this node's":      {change(empty(2), func(a *Response) { a.Cluster = "d" }), []Response{member(1, "c")}, Step{}, "belongs to cluster c"},
		"nodes configured for two clusters":     {change(empty(1), func(a *Response) { a.Cluster = "d" }), []Response{change(empty(2), func(a *Response) { a.Cluster = "c" })}, Step{}, "is configured for cluster c"},
		"the list has the wrong id for a node":  {empty(1), []Response{change(empty(2), func(a *Response) { a.Node = 5 })}, Step{}, "has node.id=5"},
		"two nodes with one id":                 {empty(1), []Response{{Seed: peer.Voter{Node: -1, Address: "x"}, NodeInfo: peer.NodeInfo{Node: 4, Incarnation: "1", Empty: true}}, {Seed: peer.Voter{Node: -1, Address: "y"}, NodeInfo: peer.NodeInfo{Node: 4, Incarnation: "2", Empty: true}}}, Step{}, "both have node.id=4"},
		"the nodes do not name the same voters": {empty(1), []Response{change(empty(2), func(a *Response) { a.Voters = list[:2] })}, Step{}, "do not name the same voters"},
		"a list without ids is equivalent":      {change(empty(1), func(a *Response) { a.Voters = nil }), []Response{change(empty(1), func(a *Response) { a.Seed.Node = -1 })}, Step{Bootstrap: []peer.Voter{{Node: 1, Address: "a:1"}}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := Decide(c.self.NodeInfo, c.responses)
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
