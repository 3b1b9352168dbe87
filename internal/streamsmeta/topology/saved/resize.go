package saved

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/kafka"
)

// A resize moves an application's state to other partition counts. Its marker is an offset in its journal topic, with the metadata
// [Resetting]. Every release that knows a reset refuses to start then, and the offsets of the input keep their metadata.

// ResizeTopic returns the name of the topic with the journal of a resize.
func (a *App) ResizeTopic() string { return a.ID + "-weir-resize" }

// StagingTopic returns the name of the topic in which a resize keeps the copy of its nth store.
func (a *App) StagingTopic(n int) string { return a.ResizeTopic() + "-" + strconv.Itoa(n) }

// IsStagingTopic reports whether [App.StagingTopic] returns the name.
func (a *App) IsStagingTopic(topic string) bool {
	n, err := strconv.Atoi(strings.TrimPrefix(topic, a.ResizeTopic()+"-"))
	return err == nil && n >= 0 && topic == a.StagingTopic(n)
}

// ErrResizing means that a resize has begun and has not finished.
var ErrResizing = errors.New("a resize of the application is running or was interrupted")

// resizingError is an [ErrResizing]. It is an [ErrResetting] too, since both end a start in the same way.
type resizingError struct{}

// Error implements error.
func (resizingError) Error() string {
	return ErrResizing.Error() + ": wait for it, or call App.Resize again"
}

// Unwrap returns both sentinels.
func (resizingError) Unwrap() []error { return []error{ErrResizing, ErrResetting} }

// MarkedResizing reports whether the group's offsets have the marker of a resize.
func (a *App) MarkedResizing(offsets kadm.OffsetResponses) bool {
	o, _ := offsets.Lookup(a.ResizeTopic(), 0)
	return o.Metadata == Resetting
}

// MarkResizing sets or clears the marker of a resize. The journal topic must exist, and the group must have no members.
func (a *App) MarkResizing(ctx context.Context, set bool) error {
	marker, offsets := kadm.Offset{Topic: a.ResizeTopic(), LeaderEpoch: -1}, kadm.Offsets{}
	if set {
		marker.Metadata = Resetting
	}
	offsets.Add(marker)
	if _, err := kafka.Check(kadm.NewClient(a.Client).CommitOffsets(ctx, a.ID, offsets)); err != nil {
		return fmt.Errorf("commit offsets of group %s: %w", a.ID, err)
	}
	return nil
}
