package flow

import "github.com/twmb/franz-go/pkg/kgo"

// unseen are records as they were read. A record is looked at when a worker needs one, not before:
// quick handlers then work on a few at a time, which stay in the caches of the processor.
type unseen struct {
	fetched [][]*kgo.Record // none is empty
	at      int             // first of the first
}

func (u *unseen) push(records []*kgo.Record) { u.fetched = append(u.fetched, records) }

func (u *unseen) len() int {
	n := -u.at
	for _, records := range u.fetched {
		n += len(records)
	}
	return n
}

// pop returns the next record, nil for none.
func (u *unseen) pop() *kgo.Record {
	if len(u.fetched) == 0 {
		return nil
	}
	first := u.fetched[0]
	r := first[u.at]
	if u.at++; u.at == len(first) {
		u.fetched[0] = nil // for the garbage collector
		u.fetched, u.at = u.fetched[1:], 0
	}
	return r
}
