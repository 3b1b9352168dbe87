package statestore

import (
	"cmp"
	"slices"
)

// Relog writes existing rows to the changelog, for a store that was populated while it had none. It is meant for the
// streams runtime and is not part of [Store]. A versioned store is logged in a single call, because a restore needs the
// versions in timestamp order.
func (s *store) Relog(from []byte, limit int) (next []byte, err error) {
	if s.spec.Kind == KindVersioned {
		return nil, s.relogVersions()
	}
	first := s.layout.storePrefix(nil)
	if from == nil {
		from = first
	}
	err = s.scan(from, prefixEnd(first), Ascending, func(row []byte, v version) (bool, error) {
		if limit--; limit < 0 {
			next = slices.Clone(row)
			return false, nil
		}
		return true, s.logChange(row, v)
	})
	return next, err
}

func (s *store) relogVersions() error {
	var all []Row[[]byte, []byte]
	first := s.layout.storePrefix(nil)
	err := s.scan(first, prefixEnd(first), Ascending, func(row []byte, v version) (bool, error) {
		key, at, err := s.layout.parse([]byte{}, row)
		r := Row[[]byte, []byte]{Key: key, Timestamp: v.time}
		if at.start != at.end || at.end == Forever { // a tombstone has an empty interval
			r.Value = append([]byte{}, s.valueOf(v.row)...)
		}
		all = append(all, r)
		return true, err
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b Row[[]byte, []byte]) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	for _, r := range all {
		if err := s.log.Log(s.spec.Name, r.Key, r.Value, r.Timestamp); err != nil {
			return err
		}
	}
	return nil
}
