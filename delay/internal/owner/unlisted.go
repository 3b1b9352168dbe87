package owner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// ErrUnlistedTier means that an owner has stopped because it has read from a tier that is no longer in the tier list.
var ErrUnlistedTier = errors.New("the tier list " + delayformat.TierTopic + " is incomplete")

// checkUnlisted returns an error unless every tier that the timeline has read from is in o.Logs or was deleted.
//
// All logs share one sent position. An owner that ran without a tier would move that position past the tier's pending
// records, and every later owner would treat them as sent. The tier is not added back automatically, because only the
// list stores its default target.
func (o *Owner) checkUnlisted(ctx context.Context) error {
	absent := map[string][]uint32{} // a topic that was re-created has several log numbers
	var names []string
	for number, l := range o.tl.Logs() {
		if _, ok := o.tiers[number]; ok || l.Topic == delayformat.CommandTopic {
			continue
		}
		if absent[l.Topic] == nil {
			names = append(names, l.Topic)
		}
		absent[l.Topic] = append(absent[l.Topic], number)
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	resp, err := kafka.MetadataWithOrigins(ctx, o.cl, names)
	if err != nil {
		return fmt.Errorf("check whether the tiers %v were deleted: %w", names, err)
	}
	var errs []error
	for _, name := range names {
		errs = append(errs, checkDeleted(resp, name, absent[name], o.Partition))
	}
	return errors.Join(errs...)
}

// checkDeleted returns nil only if the metadata shows that a partition no longer exists under any of the log numbers.
func checkDeleted(resp *kmsg.MetadataResponse, name string, numbers []uint32, partition int32) error {
	i := slices.IndexFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic != nil && *t.Topic == name })
	if i < 0 {
		return fmt.Errorf("check whether tier %s was deleted: the metadata response does not include it", name)
	}
	t := &resp.Topics[i]
	lineage, err := kafka.LineageOf(resp, t)
	if err != nil {
		return err
	}
	switch err := kerr.ErrorForCode(t.ErrorCode); {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("check whether tier %s was deleted: grant the service the Describe ACL on that topic: %w", name, err)
	case err != nil:
		return fmt.Errorf("check whether tier %s was deleted: %w", name, err)
	case !slices.Contains(numbers, Number(name, lineage)):
		return nil // re-created
	case t.TopicID == [16]byte{} && int(partition) >= len(t.Partitions):
		return nil // re-created with fewer partitions, on a cluster without topic ids
	}
	return fmt.Errorf("%w: tier %s is missing and may have pending records; to resume, run `weir delay topics create %[2]s --target TOPIC` "+
		"with the tier's default target, or delete the topic %[2]s to discard its records", ErrUnlistedTier, name)
}
