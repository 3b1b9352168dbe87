package sourcetxn

import (
	"fmt"
	"maps"
	"slices"
)

// rejection describes a record that the broker rejected when it was sent alone.
type rejection[R any] struct {
	matches func(R) bool
	reason  error
}

// search finds the records that the broker rejects, by bisection. The broker rejects a whole produce batch because of one
// bad record, or just because of its size. Everything that the search sends is aborted.
type search[R any] struct {
	groups   [][]R // stack of groups that remain to be sent
	found    bool
	accepted int // size in bytes of the largest group that the broker accepted
}

// maxRereads limits how often a source is reopened for one transaction. Otherwise a source that returns different records
// each time would be reopened forever.
const maxRereads = 100

// filterRejected rejects the records of the batch that match an earlier rejection, and otherwise sends the batch.
func (m *Machine[R]) filterRejected() Action[R] {
	if len(m.rejections) == 0 {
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

// reason returns why the broker would reject a record, or nil.
func (m *Machine[R]) reason(r R) error {
	for _, known := range m.rejections {
		if known.matches(r) {
			return known.reason
		}
	}
	return nil
}

// sent handles the broker's response to the batch, or to a group of the search.
func (m *Machine[R]) sent(rejected map[int]error) Action[R] {
	if len(rejected) > 0 {
		m.rejected = true
		m.narrowSearch(m.last.Records, rejected)
		return Action[R]{Kind: Abort} // the producer cannot continue this transaction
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

// narrowSearch narrows the search to the records that were rejected.
func (m *Machine[R]) narrowSearch(sent []R, rejected map[int]error) {
	if m.search == nil {
		m.search = &search[R]{}
	}
	s, indexes := m.search, slices.Sorted(maps.Keys(rejected))
	if len(indexes) == 1 {
		reason := rejected[indexes[0]]
		m.rejections, s.found = append(m.rejections, rejection[R]{m.config.SimilarTo(sent[indexes[0]], reason), reason}), true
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
	return m.finishSearch()
}

// finishSearch resends the batch without the records that the search found.
func (m *Machine[R]) finishSearch() Action[R] {
	s := m.search
	m.search = nil
	if !s.found { // The records are too large only together.
		if m.chunk > 0 {
			s.accepted = min(s.accepted, m.chunk/2)
		}
		m.chunk = max(s.accepted, 1)
	}
	if m.txn.count == 0 {
		return m.filterRejected()
	}
	if m.rereads++; m.rereads > maxRereads && s.found {
		return m.end(fmt.Errorf("the broker rejected records of one transaction %d times, and each time the source had to read them all "+
			"again; change the topic so that it accepts them, or drop them with the Filter transform: %w",
			m.rereads, m.rejections[len(m.rejections)-1].reason))
	}
	return m.reopen(m.maxTimeout)
}
