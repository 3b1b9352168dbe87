package timeline

// Take returns the step that takes records which were read from the logs, and up to where those were read. Records
// that are due, and whose turn is over, are sent in this very step, unless the timeline is paused.
func (t *Timeline) Take(now int64, arrivals []Entry, next map[uint32]Log) (*Step, error) {
	s := t.begin(now)
	s.read(next)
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
		if err := s.arrive(e); err != nil {
			return nil, err
		}
	}
	s.inOrder()
	return s, nil
}

// arrive sends an arrival, or lets it wait.
func (s *Step) arrive(e *Entry) error {
	switch {
	case e.Invalid:
		s.Send = append(s.Send, *e)
		return s.gone(e, Sent)
	case e.Compare(s.Progress.Sent) > 0:
		s.wait(e)
	case e.Due <= s.now && (e.Due < 0 || !s.Progress.Paused): // a negative due time is invalid, and makes a dead letter
		s.Send = append(s.Send, *e)
		s.remember(e.ID, Sent)
	default: // the clock went back, or ours is behind that of an earlier owner: a note tells that it was not sent
		s.notes[e.place()] = &Note{Log: e.Log, Offset: e.Offset, Due: e.Due, Until: e.Due}
		e.noted = true
		s.wait(e)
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

// replace makes an arrival take the place of the record that waits under its id. It reports whether the arrival is
// the older one instead: logs are read in any order.
func (s *Step) replace(e, newest *Entry) (older bool, err error) {
	r, err := s.id(e.ID)
	if err != nil {
		return false, err
	}
	waits := r != nil && r.result == Waits
	if e != newest || waits && r.key.Log != e.Log && e.Written < r.written {
		s.matter = true // else another owner may read them in another order, and let this one wait
		return true, s.gone(e, Replaced)
	}
	if !waits {
		return false, nil
	}
	// A log's time goes back when its new leader's clock is behind. The arrival must still win over every record
	// that the claim of its predecessor drops, or none would be left.
	e.Written = max(e.Written, r.written)
	old, err := s.waiting(r.key)
	if old == nil || err != nil {
		return false, err
	}
	s.leave(old)
	return false, s.gone(old, Replaced)
}
