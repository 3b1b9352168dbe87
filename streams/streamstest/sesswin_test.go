package streamstest_test

// sessWinRig is the rig of the op sesswin. As in the tests that the cases come from, its store retains sessions for three
// gaps, so records may merge with closed sessions.
func sessWinRig(c *testCase) (*rig, error) {
	wc, err := parseWindows(c, "gap")
	if err != nil {
		return nil, err
	}
	if err := wc.session(c); err != nil {
		return nil, err
	}
	r := wc.rig()
	r.cached = !c.replaces()
	return r, nil
}

// replaces reports whether a tombstone is directly followed by an update of the same key, which a cache would merge.
func (c *testCase) replaces() bool {
	for _, l := range c.body {
		for i := 1; i < len(l.recs); i++ {
			if l.verb != "in" && l.recs[i-1].value == nil && text(l.recs[i-1].key) == text(l.recs[i].key) {
				return true
			}
		}
	}
	return false
}
