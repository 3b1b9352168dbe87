package flow

import "github.com/twmb/franz-go/pkg/kgo"

// fetchBuffer holds fetched records that have not been examined yet. A record is examined only when a worker needs
// one, so that fast handlers work on a few records at a time, which stay in the CPU caches.
type fetchBuffer struct {
	batches [][]*kgo.Record // none is empty
	index   int             // index of the next record in the first batch
}

func (u *fetchBuffer) push(records []*kgo.Record) { u.batches = append(u.batches, records) }

func (u *fetchBuffer) len() int {
	n := -u.index
	for _, records := range u.batches {
		n += len(records)
	}
	return n
}

// pop returns the next record, or nil.
func (u *fetchBuffer) pop() *kgo.Record {
	if len(u.batches) == 0 {
		return nil
	}
	first := u.batches[0]
	r := first[u.index]
	if u.index++; u.index == len(first) {
		u.batches[0] = nil // for the garbage collector
		u.batches, u.index = u.batches[1:], 0
	}
	return r
}
