package txn

import (
	"cmp"
	"slices"
	"strconv"
)

// State is the state of a transactional id, numbered as in the log.
type State int8

// Kafka's transaction states. Clients may filter by Dead and PrepareEpochFence, but they never appear in the log: an
// expired id is deleted, and fencing aborts the transaction in the same step.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
	Dead
	PrepareEpochFence
)

// names are the states' names in DescribeTransactions and ListTransactions.
func names() [8]string {
	return [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}
}

// String returns Kafka's name for the state, or its number if it has no name.
func (s State) String() string {
	if all := names(); s >= 0 && int(s) < len(all) {
		return all[s]
	}
	return "state " + strconv.Itoa(int(s))
}

// KnownState reports whether a state has that name.
func KnownState(name string) bool {
	all := names()
	return slices.Contains(all[:], name)
}

// completing reports whether markers are still to be written.
func (s State) completing() bool { return s == PrepareCommit || s == PrepareAbort }

// settled reports whether no transaction is in progress.
func (s State) settled() bool { return s == Empty || s == CompleteCommit || s == CompleteAbort }

// canFollow reports whether the transition from the given state to s is valid.
func (s State) canFollow(from State) bool {
	switch s {
	case Empty:
		return from.settled()
	case Ongoing, PrepareAbort:
		// PrepareAbort also follows a settled state: a transaction without partitions may be aborted (KIP-890).
		return from == Ongoing || from.settled()
	case PrepareCommit:
		return from == Ongoing
	case CompleteCommit:
		return from == PrepareCommit
	case CompleteAbort:
		return from == PrepareAbort
	case Dead, PrepareEpochFence:
	}
	return false
}

// Transaction protocol versions, as in transaction.version.
const (
	version1 = 0 // partitions are added before they are produced to; Kafka records it as 0
	version2 = 2 // KIP-890: each EndTxn bumps the epoch
)

// Epochs of a producer id. The last one is never given to a client, so that it can always be fenced.
const (
	noEpoch        = -1
	lastEpoch      = 1<<15 - 1
	maxClientEpoch = lastEpoch - 1
)

const noProducer = -1

// transaction is the persisted state of a transactional id. It is immutable.
type transaction struct {
	producerID int64
	previousID int64 // producer id before the last step; identifies a retry whose response carried a new id
	nextID     int64 // given to the client with the end of this transaction, or -1
	epoch      int16
	timeout    int32 // ms
	state      State
	partitions []TopicPartition // sorted
	updated    int64            // ms
	started    int64            // ms, or -1
	version    int16            // the client's transaction protocol version
}

// transition returns a copy of the transaction in state s, for the caller to fill in.
func (x *transaction) transition(s State, now int64) *transaction {
	if !s.canFollow(x.state) {
		panic("bug: " + s.String() + " after " + x.state.String())
	}
	next := *x
	next.state, next.updated, next.previousID = s, now, x.producerID
	return &next
}

// nextProducer returns the producer id and epoch that the client was given for its next transaction.
func (x *transaction) nextProducer() Producer {
	if x.state.completing() && x.nextID != noProducer {
		return Producer{x.nextID, 0}
	}
	return Producer{x.producerID, x.epoch}
}

// exhausted reports whether a client at this epoch needs a new producer id to continue.
func exhausted(epoch int16) bool { return epoch >= maxClientEpoch }

// has reports whether a partition is part of the transaction.
func (x *transaction) has(p TopicPartition) bool {
	_, ok := slices.BinarySearchFunc(x.partitions, p, comparePartitions)
	return ok
}

// with returns the sorted union of the transaction's partitions and the given ones.
func (x *transaction) with(more []TopicPartition) []TopicPartition {
	all := slices.Concat(x.partitions, more)
	slices.SortFunc(all, comparePartitions)
	return slices.Compact(all)
}

func comparePartitions(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}
