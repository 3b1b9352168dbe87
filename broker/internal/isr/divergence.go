package isr

import "github.com/twmb/franz-go/pkg/kerr"

// CheckEpoch compares the leader epoch in a request, -1 for none, with the current one (KIP-320). Without this check a
// leader would count fetches from replicas, and serve consumers, that follow a different leader.
func CheckEpoch(requested, current int32) error {
	switch {
	case requested >= 0 && requested < current:
		return kerr.FencedLeaderEpoch
	case requested > current:
		return kerr.UnknownLeaderEpoch
	}
	return nil
}

// History is the leader epoch history of a log.
type History interface {
	// EpochEnd returns the largest epoch that is not above the given one, and its end offset. It returns -1, -1 if the
	// given epoch is newer than all known epochs.
	EpochEnd(epoch int32) (found int32, end int64)
}

// Tail is the leader epoch of a log's last record, -1 for an empty log, and the log end offset.
type Tail struct {
	Epoch int32
	End   int64
}

// FindDivergence compares a follower's tail with the leader's epoch history. If diverged is false, the follower's log
// is a prefix of the leader's. Otherwise the logs diverge at or before the returned tail. UNKNOWN_LEADER_EPOCH means
// that the follower has records from a later leader, so this leader is stale.
//
// Invariant: if two logs have a record with the same offset and leader epoch, they are identical up to that record.
// Each epoch has only one leader, and a follower appends that leader's records only once its own log is a prefix of
// the leader's. So comparing epoch end offsets is enough, and no records need to be read.
//
// Example, written as epoch:end offset. The leader has 1:10 3:20 5:30, and the follower has 1:8 2:14 4:25.
//
//  1. The follower sends 4:25. The leader never had epoch 4, and returns the closest earlier one, 3:20.
//  2. The follower never had epoch 3. Its closest earlier epoch ends at 14, so it truncates to min(20, 14) = 14.
//  3. It sends 2:14 and gets 1:10. Its own epoch 1 ends at 8, so it truncates to 8.
//  4. It sends 1:8, which is a prefix of the leader's log, and replication continues at offset 8.
//
// Two simpler designs are wrong. A follower could truncate to its own high watermark when the leader changes. But it
// learns the high watermark late, so it would drop committed records, and they are lost if it is elected before it has
// fetched them again (KIP-101). Or the leader could return only an end offset, once. The follower above would then
// truncate to 20 and keep offsets 8 to 19 from epochs that the leader never had (KIP-279).
func FindDivergence(leader History, follower Tail) (at Tail, diverged bool, err error) {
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

// TruncationOffset returns the offset to which a follower truncates, given the tail that FindDivergence returned on the
// leader. The follower may not have the epoch that the leader named, so its next fetch may report an even earlier
// divergence (KIP-279). Each round shortens the log, so the exchange terminates.
func TruncationOffset(own History, end int64, at Tail) int64 {
	_, ownEnd := own.EpochEnd(at.Epoch)
	if ownEnd < 0 {
		ownEnd = end
	}
	return max(0, min(end, ownEnd, at.End))
}
