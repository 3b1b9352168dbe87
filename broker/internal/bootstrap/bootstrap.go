// Package bootstrap decides how an empty node comes to its cluster. It asks the nodes that its configuration names who
// they are, and from their answers it follows what to do: to found a cluster with them, to begin as a voter of one that
// was just founded, to join one that there is, or to wait.
//
// A cluster is founded only when all named nodes are there and empty. Otherwise a node that has lost its disk, or one
// that cannot reach the others, would begin a second cluster beside the first.
package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/peer"
)

// Answer is what came of asking one of the named nodes.
type Answer struct {
	Seed peer.Voter // as the configuration names it; Node is -1 where it gives no id
	peer.Introduction
	Err error // why nobody answered
}

// Step is what follows from the answers.
type Step struct {
	Found   []peer.Voter // found a cluster of these voters
	Begin   bool         // begin as a voter of a cluster that was just founded
	Join    string       // ask the node at this address for a place
	Wait    string       // for what, in words; ask again later
	Cluster string       // its id, "" where the founder draws one
}

// Decide returns the step of a node. The error says that the configuration cannot lead to a cluster.
func Decide(self peer.Introduction, answers []Answer) (Step, error) {
	for _, a := range answers {
		if a.Err != nil || a.Empty {
			continue
		}
		if self.Cluster != "" && self.Cluster != a.Cluster {
			return Step{}, fmt.Errorf("the node at %s belongs to cluster %s, this one to cluster %s; name nodes of one cluster, or another log.dirs", a.Seed.Address, a.Cluster, self.Cluster)
		}
		if a.Young && slices.ContainsFunc(a.Voters, func(v peer.Voter) bool { return v.Node == self.Node }) {
			return Step{Begin: true, Cluster: a.Cluster}, nil
		}
		return Step{Join: a.Seed.Address}, nil
	}
	if err := check(self, answers); err != nil {
		return Step{}, err
	}
	var missing []string
	var voters []peer.Voter
	cluster := self.Cluster
	for _, a := range answers {
		if a.Err != nil {
			missing = append(missing, fmt.Sprintf("%s (%v)", a.Seed.Address, a.Err))
			continue
		}
		voters = append(voters, peer.Voter{Node: a.Node, Address: a.Seed.Address})
		if cluster == "" {
			cluster = a.Cluster
		}
	}
	slices.SortFunc(voters, func(a, b peer.Voter) int { return int(a.Node) - int(b.Node) })
	switch {
	case len(missing) > 0:
		return Step{Wait: "an answer of " + strings.Join(missing, ", ")}, nil
	case !slices.ContainsFunc(answers, func(a Answer) bool { return a.Life == self.Life }):
		return Step{Wait: "a cluster: the nodes named in the configuration have none yet"}, nil
	case voters[0].Node != self.Node:
		return Step{Wait: fmt.Sprintf("node %d to found the cluster", voters[0].Node)}, nil
	}
	return Step{Found: voters, Cluster: cluster}, nil
}

// check finds what would never become one cluster.
func check(self peer.Introduction, answers []Answer) error {
	seen := map[int32]Answer{}
	for _, a := range answers {
		if a.Err != nil {
			continue
		}
		if a.Seed.Node >= 0 && a.Seed.Node != a.Node {
			return fmt.Errorf("the node at %s has node.id=%d, and controller.quorum.voters calls it %d", a.Seed.Address, a.Node, a.Seed.Node)
		}
		if other, twice := seen[a.Node]; twice && other.Life != a.Life {
			return fmt.Errorf("the nodes at %s and %s both have node.id=%d; give each its own", other.Seed.Address, a.Seed.Address, a.Node)
		}
		seen[a.Node] = a
		if a.Cluster != "" && self.Cluster != "" && a.Cluster != self.Cluster {
			return fmt.Errorf("the node at %s was made for cluster %s, this one for cluster %s", a.Seed.Address, a.Cluster, self.Cluster)
		}
		if want, has := names(self.Voters), names(a.Voters); a.Life != self.Life && len(has) > 0 && want != has {
			return fmt.Errorf("the nodes do not name the same voters: this one %s, the one at %s %s; give all the same list", want, a.Seed.Address, has)
		}
	}
	return nil
}

// names is a list of voters as text, in a fixed order.
func names(voters []peer.Voter) string {
	all := make([]string, 0, len(voters))
	for _, v := range voters {
		name := v.Address
		if v.Node >= 0 {
			name = fmt.Sprintf("%d@%s", v.Node, v.Address)
		}
		all = append(all, name)
	}
	slices.Sort(all)
	return strings.Join(all, ",")
}
