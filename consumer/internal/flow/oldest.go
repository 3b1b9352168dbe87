package flow

// Oldest returns the earliest timestamp among the first unfinished records of the partitions, in Unix milliseconds, or 0 if there is none.
func (f *Flow) Oldest() (oldest int64) {
	for _, p := range f.partitions {
		if at := p.oldest(); at > 0 && (oldest == 0 || at < oldest) {
			oldest = at
		}
	}
	return oldest
}

func (p *PartitionState) oldest() int64 {
	if it := p.window.first(); it != nil {
		return it.timestamp
	}
	if r := p.fetched.peek(); r != nil {
		return r.Timestamp.UnixMilli()
	}
	if p.read < p.end { // fast handlers finish all records between the fetches of a backlog, and have not caught up by that
		return p.backlogTime
	}
	return 0
}
