package watermark

// EventTime is how far the timestamps of one or more partitions have come.
//
// A timestamp that is ahead of the wall clock does not count before the wall clock has reached it. Otherwise one device with a
// fast clock would make the records of all others late. The exception is input that lies wholly in the future, such as that of
// a simulation, which would not advance at all.
type EventTime struct {
	Past    int64 // the highest timestamp that is not ahead of the wall clock
	Latest  int64 // the highest timestamp
	Futures uint8 // how many records were ahead of the wall clock, counted up to two
	Present bool  // a record was not
}

// NoEventTime returns the time of a partition without records.
func NoEventTime() EventTime { return EventTime{Past: None, Latest: None} }

func (e EventTime) merge(other EventTime) EventTime {
	return EventTime{max(e.Past, other.Past), max(e.Latest, other.Latest), min(2, e.Futures+other.Futures), e.Present || other.Present}
}

// inFuture reports whether the input lies wholly in the future. One record is not enough to tell, and has nothing to close.
func (e EventTime) inFuture() bool { return !e.Present && e.Futures >= 2 }

// within returns the time of e as a part of the input all.
func (e EventTime) within(all EventTime) int64 {
	if all.inFuture() {
		return e.Latest
	}
	return e.Past
}

func (e EventTime) value() int64 { return e.within(e) }

// inputTime is an EventTime that follows the records of one partition.
type inputTime struct {
	EventTime
	nextFuture int64 // the lowest timestamp that waits for the wall clock, or None
	mixed      bool  // a record that was not ahead has followed it
	unsettled  int   // records that were ahead, and are not in Futures yet
}

// lookahead is how many records in a row must be ahead of the wall clock to count as input from the future, while there are more
// to read. A few at the start of a backlog may come from one fast clock.
const lookahead = 1000

func (t *inputTime) settle() { t.Futures, t.unsettled = uint8(min(2, int(t.Futures)+t.unsettled)), 0 }

func (t *inputTime) observe(at, wall int64) {
	t.Latest = max(t.Latest, at)
	switch {
	case at <= wall:
		t.Past, t.Present, t.mixed = max(t.Past, at), true, true
		return
	case t.nextFuture == None || at < t.nextFuture:
		t.nextFuture, t.mixed = at, false
	}
	if t.unsettled++; t.unsettled >= lookahead {
		t.settle()
	}
}

// mature counts the timestamps that the wall clock has reached. If all records since the first of them were ahead too, it is
// our clock that is slow, and time follows it. If not, time only steps to each, so that the others keep their grace period.
func (t *inputTime) mature(wall int64) {
	if t.nextFuture == None || wall < t.nextFuture {
		return
	}
	if t.mixed && wall < t.Latest {
		t.Past, t.nextFuture, t.mixed = max(t.Past, t.nextFuture), t.Latest, false
		return
	}
	if t.Past = max(t.Past, min(wall, t.Latest)); t.Past >= t.Latest {
		t.nextFuture = None
	}
}
