package batch

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AbortedTxn is an entry in the list of aborted transactions of a read_committed fetch.
type AbortedTxn = kmsg.FetchResponseTopicPartitionAbortedTransaction

// Filter finds the batches of a read_committed fetch that have records for consumers.
type Filter struct {
	pending []AbortedTxn // not reached yet, by first offset
	open    []int64      // the producers whose current transaction is aborted
}

// NewFilter returns a filter for one partition of a response. It sorts aborted.
func NewFilter(aborted []AbortedTxn) Filter {
	slices.SortFunc(aborted, func(a, b AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return Filter{pending: aborted}
}

// Visible reports whether a batch has committed records. It must be called for each batch, in order.
func (f *Filter) Visible(b Batch) bool {
	for ; len(f.pending) > 0 && f.pending[0].FirstOffset < b.End(); f.pending = f.pending[1:] {
		f.open = append(f.open, f.pending[0].ProducerID)
	}
	if b.IsControl() {
		f.open = slices.DeleteFunc(f.open, func(id int64) bool { return id == b.ProducerID() })
		return false
	}
	return b.Count() > 0 && (!b.IsTransactional() || !slices.Contains(f.open, b.ProducerID()))
}
