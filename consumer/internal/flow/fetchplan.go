package flow

// Steer returns the partitions whose fetching has to pause or to go on, compared with the last
// call, and how many records may be fetched now.
//
// A partition pauses when it holds as much as is still free. So one that is stuck takes a half of
// the memory at most, two take a third each, and the others always have the rest to themselves. It
// goes on when half of that is done, as each pause makes the client drop what it has fetched. A fetch
// may bring one partition alone, so it gets no more than half of what is free.
func (f *Flow) Steer() (pause, resume []Place, room int) {
	resume, f.resume = f.resume, nil
	records, bytes := f.o.Records-f.records, f.o.Bytes-f.bytes
	open := len(f.parts) == 0
	for _, p := range f.parts {
		switch {
		case p.paused && p.low():
			p.paused = false
			resume = append(resume, p.Place)
		case !p.paused && p.records > 0 && (p.records >= records || p.bytes >= bytes):
			p.paused, p.lowRecords, p.lowBytes = true, p.records/2, p.bytes/2
			pause = append(pause, p.Place)
		}
		open = open || !p.paused
	}
	f.stirred = false
	if open && records > 0 && bytes > 0 {
		room = max(1, min(records, bytes/f.average())/2)
	}
	f.starved = room == 0
	return pause, resume, room
}

// Calm reports whether three quarters of the memory are free.
func (f *Flow) Calm() bool { return f.records <= f.o.Records/4 && f.bytes <= f.o.Bytes/4 }

// average is the size of a record, as far as those in memory tell.
func (f *Flow) average() int {
	if f.records == 0 {
		return overhead
	}
	return max(overhead, f.bytes/f.records)
}

// low reports whether a partition has done half of what it had when it paused.
func (p *Part) low() bool { return p.records <= p.lowRecords && p.bytes <= p.lowBytes }

// eased looks whether a partition that got on changes what Steer says.
func (f *Flow) eased(p *Part) {
	if p.paused && p.low() || f.starved && !p.paused && f.records < f.o.Records && f.bytes < f.o.Bytes {
		f.stirred = true
	}
	if p.stopped && !f.scarce(p.outputs) {
		f.goOn(p)
	}
}

// Stirred reports whether Steer has something new to say.
func (f *Flow) Stirred() bool { return f.stirred }
