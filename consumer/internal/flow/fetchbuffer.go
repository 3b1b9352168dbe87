package flow

import "github.com/twmb/franz-go/pkg/kgo"

// fetchBuffer holds fetched records that have not been examined yet. A record is examined only when a worker needs
// one, so that fast handlers work on a few records at a time, which stay in the CPU caches.
type fetchBuffer struct {
	batches [][]*kgo.Record // none is empty
	index   int             // index of the next record in the first batch
}

func (b *fetchBuffer) push(records []*kgo.Record) { b.batches = append(b.batches, records) }

func (b *fetchBuffer) len() int {
	n := -b.index
	for _, records := range b.batches {
		n += len(records)
	}
	return n
}

// peek returns the next record without removing it, or nil.
func (b *fetchBuffer) peek() *kgo.Record {
	if len(b.batches) == 0 {
		return nil
	}
	return b.batches[0][b.index]
}

// pop returns the next record, or nil.
func (b *fetchBuffer) pop() *kgo.Record {
	if len(b.batches) == 0 {
		return nil
	}
	first := b.batches[0]
	r := first[b.index]
	if b.index++; b.index == len(first) {
		b.batches[0] = nil // for the garbage collector
		b.batches, b.index = b.batches[1:], 0
	}
	return r
}
