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

// ErrFenced means that another process runs under the same instance name.
var ErrFenced = errors.New("another process joined the group under the same name: is the state directory a copy")

// classify says which errors are final; every other one becomes an ErrRetry.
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
	if kafka.IsFatal(err) {
		return err
	}
	return fmt.Errorf("%w: %w", runtime.ErrRetry, err)
}
