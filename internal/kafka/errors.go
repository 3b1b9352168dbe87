package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// IsFatal says that an answer stays the same however often a program asks: somebody has to change the
// program, its rights or the cluster.
func IsFatal(err error) bool {
	for _, final := range []*kerr.Error{
		kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed, kerr.InvalidTransactionTimeout,
		kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.UnsupportedVersion,
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp,
		kerr.InvalidTopicException, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID,
		kerr.InvalidSessionTimeout, kerr.InconsistentGroupProtocol, kerr.InvalidGroupID,
		kerr.OffsetMetadataTooLarge, kerr.GroupMaxSizeReached, kerr.PolicyViolation,
		kerr.UnsupportedForMessageFormat, kerr.InvalidConfig, kerr.InvalidReplicationFactor, kerr.InvalidPartitions,
	} {
		if errors.Is(err, final) {
			return true
		}
	}
	return false
}

// IsRetriable says that a commit may succeed in a moment, with the generation that the member of the
// group has by then.
func IsRetriable(err error) bool {
	return errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || kerr.IsRetriable(err)
}
