package streams

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/resize"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// Errors of a resize. They are returned wrapped; test for them with errors.Is.
var (
	// ErrResizeRefused means that [App.Resize] has left the state and the partition counts as they were. The message has the reasons.
	ErrResizeRefused = resize.ErrRefused
	// ErrResizing means that [App.Run] did not start because a resize is running or was interrupted.
	ErrResizing = saved.ErrResizing
)

// ResizeOptions configures [App.Resize].
type ResizeOptions struct {
	// Partitions has the new partition counts of source and output topics. Resize adds the partitions. Other topics keep their count.
	Partitions map[string]int32
	// DryRun returns the plan and changes nothing. It reads the changelogs to check their keys. The application may be running.
	DryRun bool
	// Force removes stopped instances from the group, where they otherwise stay for their session timeout. Resize then waits up to
	// 5 s, and is refused if one rejoins.
	Force bool
	// Place says, by store, to which partition the records go that a row belongs to. It is needed for the stores of processors, and
	// if records are not partitioned by their key as in the Java client. key is what the store's key serde wrote, without windows;
	// for the subscription store of a foreign-key join it is the foreign key. A function must not keep or change key. nil means
	// [KeyPartition].
	Place map[string]func(key []byte, partitions int32) int32
	// Discard lists stores that may lose their rows instead of moving. For one with [NoChangelog], also call [App.CleanUp] on
	// every instance.
	Discard []string
	// OnProgress is called when a step begins, and repeatedly while it reads records. Calls do not overlap.
	OnProgress func(ResizeProgress)
}

// ResizeProgress reports how far a step of a resize has come.
type ResizeProgress struct {
	// Step is for display, such as "copy".
	Step string
	// Topic is the topic that the step works on, if there is one.
	Topic string
	// Done and Total count offsets. Both are 0 for a step that reads no records.
	Done, Total int64
}

// ResizePlan lists the topics that a resize changes.
type ResizePlan []TopicResize

// TopicResize is the change of one topic.
type TopicResize struct {
	// Topic is the name of the topic.
	Topic string
	// From and To are its partition counts before and after.
	From, To int32
	// Store is set if the topic is a changelog that is written again.
	Store string
	// Records is how many records of that changelog move.
	Records int64
}

// String returns one line for each topic.
func (p ResizePlan) String() string {
	if len(p) == 0 {
		return "nothing to resize"
	}
	lines := make([]string, len(p))
	for i, t := range p {
		lines[i] = fmt.Sprintf("%s: %d to %d partitions", t.Topic, t.From, t.To)
		if t.Store != "" {
			lines[i] += fmt.Sprintf(", moving %d records of store %s", t.Records, t.Store)
		}
	}
	return strings.Join(lines, "\n")
}

// KeyPartition returns the partition of an encoded key as the Java client chooses it. partitions must be positive.
func KeyPartition(key []byte, partitions int32) int32 { return runtime.Partition(key, partitions) }

// Resize adds partitions to the application's topics, and moves its state to the tasks that get its keys from then on. It returns
// the plan that it has carried out, which is empty if all counts already fit. docs/streams/partitions.md has the procedure.
//
// Stop the producers, wait until the application is [App.Drained], and stop all instances first. The topology must be the one
// that ran last. Resize does not use the state directory, and may be called before [App.Run] of the same App.
//
// Resize copies the changelogs to temporary topics, and deletes the old ones only after it has checked all copies. Unless the error
// is an [ErrResizeRefused], call it again after a failure, a crash or a canceled ctx; until then, Run returns [ErrResizing]. Of two
// concurrent calls, the later one takes over and the earlier one fails.
func (a *App) Resize(ctx context.Context, o ResizeOptions) (ResizePlan, error) {
	options := resize.Options{Partitions: o.Partitions, DryRun: o.DryRun, Force: o.Force, Place: o.Place, Discard: o.Discard}
	if o.OnProgress != nil {
		options.OnProgress = func(p resize.Progress) { o.OnProgress(ResizeProgress(p)) }
	}
	changes, err := a.impl().Resize(ctx, options)
	var plan ResizePlan
	for _, c := range changes {
		plan = append(plan, TopicResize(c))
	}
	return plan, err
}
