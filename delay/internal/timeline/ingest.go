package timeline

// Ingest returns a step that adds newly read records. next has the new read position of each log. A record that is due
// and sorts before the last sent key is sent by this same step, unless the timeline is paused.
func (t *Timeline) Ingest(now int64, arrivals []Entry, next map[uint32]Log) (*Step, error) {
	s := t.begin(now)
	s.advance(next)
	s.Arrived = true
	newest := newestByID(arrivals)
	for i := range arrivals {
		e := &arrivals[i]
		if e.ID != (ID{}) {
			if older, err := s.replace(e, newest[e.ID]); err != nil {
				return nil, err
			} else if older {
				continue
			}
			s.Claims = append(s.Claims, Claim{e.ID, e.Written})
		}
		if err := s.ingest(e); err != nil {
			return nil, err
		}
	}
	s.sortSend()
	return s, nil
}

// ingest sends a newly read record or adds it to the index.
func (s *Step) ingest(e *Entry) error {
	switch {
	case e.Invalid:
		s.Send = append(s.Send, *e)
		return s.markDone(e, Sent)
	case e.Compare(s.Progress.Sent) > 0:
		s.insert(e)
	case e.Due <= s.now && (e.Due < 0 || !s.Progress.Paused): // a negative due time marks a record to dead-letter
		s.Send = append(s.Send, *e)
		s.recordResult(e.ID, Sent)
	default: // paused, or the clock is behind the last sent key: an override records that it has not been sent
		s.overrides[e.pos()] = &Override{Log: e.Log, Offset: e.Offset, Due: e.Due, Until: e.Due}
		e.overridden = true
		s.insert(e)
	}
	return nil
}

// newestByID returns the arrival that was written last for each id.
func newestByID(arrivals []Entry) (newest map[ID]*Entry) {
	for i := range arrivals {
		e := &arrivals[i]
		if e.ID == (ID{}) {
			continue
		}
		if newest == nil {
			newest = map[ID]*Entry{}
		}
		if other := newest[e.ID]; other == nil || other.Log == e.Log || other.Written <= e.Written {
			newest[e.ID] = e
		}
	}
	return newest
}

// replace removes the pending record with the same id as e. It reports whether e is the older of the two instead, which
// can happen because the logs are read in any order.
func (s *Step) replace(e, newest *Entry) (older bool, err error) {
	r, err := s.id(e.ID)
	if err != nil {
		return false, err
	}
	pending := r != nil && r.result == Pending
	if e != newest || pending && r.key.Log != e.Log && e.Written < r.written {
		s.mustCommit = true // otherwise another owner could read them in a different order and keep this one
		return true, s.markDone(e, Replaced)
	}
	if !pending {
		return false, nil
	}
	// A log's time goes back when its new leader's clock is behind. The arrival must still win over every record
	// that the claim of its predecessor drops, or none would be left.
	e.Written = max(e.Written, r.written)
	old, err := s.entry(r.key)
	if old == nil || err != nil {
		return false, err
	}
	s.remove(old)
	return false, s.markDone(old, Replaced)
}
