package metadata

import "slices"

// Raft assumes that no voter forgets. When voters are restored from a backup and form a majority, the log goes on from an
// earlier point, and uses the same indexes, terms and leader epochs again for other things. Neither raft nor replication
// can see that on a broker that has the lost part. Registrations can: each has a random incarnation id, and restored brokers
// register before they do anything else. So an image remembers its last registrations, and a broker its Position.
//
// No command depends on that list, so it needs no level. An older version drops it, and then fewer forks are found.

// keptRegistrations is how many registrations an image remembers.
const keptRegistrations = 1000

// Registration names one RegisterBroker command.
type Registration struct {
	Epoch       int64 `json:"epoch"` // its index
	Incarnation ID    `json:"incarnation"`
}

// Position names an image and the history that led to it.
type Position struct {
	Version int64        `json:"version"`
	Last    Registration `json:"last,omitzero"` // the last one up to Version; zero where that is not known
}

// Position returns that of the image.
func (i *Image) Position() Position {
	p := Position{Version: i.version}
	if n := len(i.registrations); n > 0 {
		p.Last = i.registrations[n-1]
	}
	return p
}

// Follows reports whether the image may have come from the one at a position. False is certain.
func (i *Image) Follows(p Position) bool {
	switch {
	case p.Version > i.version:
		return false
	case p.Last.Epoch == 0:
		return true
	}
	for _, r := range slices.Backward(i.registrations) {
		if r.Epoch <= p.Version {
			return r == p.Last
		}
	}
	return true // it is older than all that are remembered
}

// noteRegistration adds a registration to an image made by edit.
func (i *Image) noteRegistration(b *Broker) {
	kept := i.registrations[max(0, len(i.registrations)-keptRegistrations+1):]
	i.registrations = append(slices.Clip(kept), Registration{Epoch: b.Epoch, Incarnation: b.Incarnation})
}
