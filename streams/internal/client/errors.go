package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// ErrFenced means that another process is using the same group instance ID.
var ErrFenced = errors.New("another process joined the group with the same instance ID: check whether the state directory is a copy")

// ErrOlderRelease means that the group has a member which this release cannot share tasks with: it would process the records that a
// cursor covers again. Such a member does not say in its subscription that it sorts or, if the app sorts a repartition topic, that it reads
// the origins of records.
var ErrOlderRelease = errors.New("the group has an instance of an older release of Weir, which cannot run beside this one: " +
	"stop all instances, then start them with this release")

// classify returns fatal errors as they are, with advice if there is any, and wraps all others in ErrRetry.
func classify(err error) error {
	if err == nil || errors.Is(err, runtime.ErrRetry) {
		return err
	}
	if errors.Is(err, kerr.FencedInstanceID) {
		return fmt.Errorf("%w: %w", ErrFenced, err)
	}
	for _, ended := range []error{context.Canceled, context.DeadlineExceeded, kgo.ErrClientClosed} {
		if errors.Is(err, ended) {
			return err
		}
	}
	if remedy := remedyFor(err); remedy != "" {
		return fmt.Errorf("%w; %s", err, remedy)
	}
	if kafka.IsFatal(err) || errors.Is(err, ErrOlderRelease) {
		return err
	}
	return fmt.Errorf("%w: %w", runtime.ErrRetry, err)
}
