package global

// Ends reports whether the tables have been read to the end offsets of their topics. Those are listed on demand, and the listings are
// numbered from 1. Any goroutine may call it.
type Ends interface {
	// Next returns the number of the first listing that has not begun.
	Next() int64
	// Reached reports whether a topic has been read to its end as of a listing, and asks for one if necessary. It waits
	// for about as long as that takes without an open transaction.
	Reached(topic string, listing int64) bool
}

// SetEnds must be called before tasks run. Without it, the tables count as complete.
func (t *Tables) SetEnds(e Ends) { t.ends = e }

// Ends returns what was passed to [Tables.SetEnds], or nil. It may be called on nil.
func (t *Tables) Ends() Ends {
	if t == nil {
		return nil
	}
	return t.ends
}
