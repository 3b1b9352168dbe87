package sourcetxn

import (
	"fmt"
	"maps"
	"slices"
)

// refusal is a record that the broker refused when it was sent alone.
type refusal[R any] struct {
	like   func(R) bool
	reason error
}

// search finds the records that the broker refuses, by halving. The broker refuses a whole produce batch for one bad
// record, or for its size alone. Everything that the search sends is aborted.
type search[R any] struct {
	groups   [][]R // still to be tried, the last one first
	found    bool
	accepted int // bytes of the largest group that the broker took
}

// maxRereads bounds how often a source is opened again for one transaction. A source that returns other records each
// time would be opened for ever.
const maxRereads = 100

// screen rejects the records of the batch that the broker is known to refuse.
func (m *Machine[R]) screen() Action[R] {
	if len(m.refusals) == 0 {
		return m.send()
	}
	reasons := map[int]error{}
	for i, r := range m.batch.Records {
		if reason := m.reason(r); reason != nil {
			reasons[i] = reason
		}
	}
	if len(reasons) == 0 {
		return m.send()
	}
	return Action[R]{Kind: Reject, Records: m.batch.Records, Reasons: reasons}
}

// reason returns why the broker would refuse a record, or nil.
func (m *Machine[R]) reason(r R) error {
	for _, known := range m.refusals {
		if known.like(r) {
			return known.reason
		}
	}
	return nil
}

// sent takes the broker's response to the batch, or to a group of the search.
func (m *Machine[R]) sent(refused map[int]error) Action[R] {
	if len(refused) > 0 {
		m.suspect(m.last.Records, refused)
		return Action[R]{Kind: Abort} // the producer cannot go on in this transaction
	}
	if m.search == nil {
		return m.accepted()
	}
	size := 0
	for _, r := range m.last.Records {
		size += m.config.Size(r)
	}
	m.search.accepted = max(m.search.accepted, size)
	return m.probe()
}

// suspect narrows the search to the records that were refused.
func (m *Machine[R]) suspect(sent []R, refused map[int]error) {
	if m.search == nil {
		m.search = &search[R]{}
	}
	s, indexes := m.search, slices.Sorted(maps.Keys(refused))
	if len(indexes) == 1 {
		reason := refused[indexes[0]]
		m.refusals, s.found = append(m.refusals, refusal[R]{m.config.Like(sent[indexes[0]], reason), reason}), true
		return
	}
	group := make([]R, len(indexes))
	for i, index := range indexes {
		group[i] = sent[index]
	}
	half := len(group) / 2
	s.groups = append(s.groups, group[half:], group[:half])
}

// probe sends the next group of the search, or ends the search.
func (m *Machine[R]) probe() Action[R] {
	if m.stopping {
		return m.end(nil)
	}
	for s := m.search; len(s.groups) > 0; {
		group := s.groups[len(s.groups)-1]
		s.groups = s.groups[:len(s.groups)-1]
		if group = slices.DeleteFunc(group, func(r R) bool { return m.reason(r) != nil }); len(group) > 0 {
			return m.sendRecords(group)
		}
	}
	if !m.txn.began.IsZero() {
		return Action[R]{Kind: Abort}
	}
	return m.searched()
}

// searched sends the batch again, without the records that the search found.
func (m *Machine[R]) searched() Action[R] {
	s := m.search
	m.search = nil
	if !s.found { // The records are too large only together.
		if m.chunk > 0 {
			s.accepted = min(s.accepted, m.chunk/2)
		}
		m.chunk = max(s.accepted, 1)
	}
	if m.txn.count == 0 {
		return m.screen()
	}
	if m.rereads++; m.rereads > maxRereads && s.found {
		return m.end(fmt.Errorf("the broker refused records of one transaction %d times, and each time the source had to read them all "+
			"again; change the topic so that it takes them, or drop them with the transform Filter: %w",
			m.rereads, m.refusals[len(m.refusals)-1].reason))
	}
	return m.reopen(m.longest)
}
