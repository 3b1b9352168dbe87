package metadata

import "slices"

// Raft assumes that no voter forgets. When voters are restored from a backup and form a majority, the log goes on from an
// earlier point, and uses the same indexes, terms and leader epochs again for other things. Neither raft nor replication
// can see that on a broker that has the lost part.
//
// So an image remembers its last anchors: the commands with which a restored cluster must begin, which are the empty one of a
// starting broker, a fence or a registration. A broker remembers its Position. If that lies in the lost part, then either an
// anchor of the new history comes before it that the broker does not have, or the first anchor has skipped its index.
//
// A checksum over all commands would be simpler, but an older version drops what it does not know from its snapshots, and
// brokers would then disagree about one history. A list that is dropped only finds fewer forks. No command depends on it.

// keptAnchors is how many anchors an image remembers.
const keptAnchors = 1000

// Anchor names one command in one history.
type Anchor struct {
	Index       int64 `json:"index"`
	Previous    int64 `json:"previous"`             // the index of the command before it
	Incarnation ID    `json:"incarnation,omitzero"` // of a registration, which makes it unique
}

// Position names an image and the history that led to it.
type Position struct {
	Version int64  `json:"version"`
	Last    Anchor `json:"last,omitzero"` // the last one up to Version; zero where that is not known
}

// Position returns that of the image.
func (i *Image) Position() Position {
	p := Position{Version: i.version}
	if n := len(i.anchors); n > 0 {
		p.Last = i.anchors[n-1]
	}
	return p
}

// Follows reports whether the image may have come from the one at a position. False is certain.
func (i *Image) Follows(p Position) bool {
	for _, a := range slices.Backward(i.anchors) {
		switch {
		case p.Version > a.Previous && p.Version < a.Index:
			return false
		case p.Version >= a.Index:
			return p.Version <= i.version && (p.Last == a || p.Last == Anchor{})
		}
	}
	return p.Version <= i.version // it is older than all that are remembered
}

// noteAnchor remembers a command if it is an anchor. The image is the one that the command has made, with the old version.
func (i *Image) noteAnchor(c Command, index int64) {
	a := Anchor{Index: index, Previous: i.version}
	switch c := c.(type) {
	case RegisterBroker:
		a.Incarnation = c.Broker.Incarnation
	case FenceBroker, SetFeatures:
	default:
		return
	}
	i.anchors = append(slices.Clip(i.anchors[max(0, len(i.anchors)-keptAnchors+1):]), a)
}
