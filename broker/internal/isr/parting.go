package isr

import "github.com/twmb/franz-go/pkg/kerr"

// CheckEpoch holds a request's idea of the leader epoch, -1 for none, against the current one (KIP-320). Without
// it a leader would count replicas, and answer readers, that follow somebody else.
func CheckEpoch(asked, current int32) error {
	switch {
	case asked >= 0 && asked < current:
		return kerr.FencedLeaderEpoch
	case asked > current:
		return kerr.UnknownLeaderEpoch
	}
	return nil
}

// History tells how the leaders of a log followed one another.
type History interface {
	// EpochEnd returns the largest epoch not above the given one, and the offset at which it ends; -1 and
	// -1 when the epoch is newer than any known.
	EpochEnd(epoch int32) (found int32, end int64)
}

// Tail is the epoch of a log's last record, -1 without one, and the offset behind it.
type Tail struct {
	Epoch int32
	End   int64
}

// Parting compares the log of a follower with its leader's, by the follower's tail. Without parted the leader has
// all of it. Otherwise the logs part at the returned tail or before it. UNKNOWN_LEADER_EPOCH says that the
// follower has records of a later leader, so that this one is none any more.
//
// Two logs in which the same epoch ends at the same offset are equal up to there, because one leader wrote
// them. High watermarks tell nothing of the kind: a follower that cut its log at its own would drop records that
// others have committed (KIP-101).
func Parting(leader History, follower Tail) (at Tail, parted bool, err error) {
	if follower.Epoch < 0 {
		return Tail{}, false, nil
	}
	found, end := leader.EpochEnd(follower.Epoch)
	if found < 0 {
		return Tail{}, false, kerr.UnknownLeaderEpoch
	}
	if found == follower.Epoch && end >= follower.End {
		return Tail{}, false, nil
	}
	return Tail{Epoch: found, End: end}, true, nil
}

// Cut returns where a follower ends its log after the leader has told where they part. The follower then asks with
// its new tail, and may be told an earlier place: it need not know the epoch that the leader named (KIP-279). Each
// cut shortens the log.
func Cut(own History, end int64, at Tail) int64 {
	_, ownEnd := own.EpochEnd(at.Epoch)
	if ownEnd < 0 {
		ownEnd = end
	}
	return max(0, min(end, ownEnd, at.End))
}
