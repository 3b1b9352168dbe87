package conditions

import "github.com/weirstream/weir/connect/plugin"

// The codes that the worker and the transforms raise, for any connector.
const (
	RecordsExpired    = "records_expired"
	TopicStartsLate   = "topic_starts_late"
	TopicRecreated    = "topic_recreated"
	OffsetsReused     = "offsets_reused"
	TruncationDropped = "truncation_dropped"
	CompactedDeltas   = "compacted_deltas"
	RowsLeft          = "rows_left"
	OffsetsUnreadable = "offsets_unreadable"
	TooMany           = "too_many_conditions"
)

// WithoutCascades follows a remedy that has the user empty the copy of a table.
const WithoutCascades = "If foreign keys refer to the copy, empty it in a session with session_replication_role=replica (PostgreSQL) " +
	"or foreign_key_checks=0 (MySQL), so that other tables keep their rows."

// Common returns their types.
func Common() []plugin.ConditionType {
	const rebuild = "empty the copy, take a new snapshot of the table, and then dismiss this condition. " + WithoutCascades
	return []plugin.ConditionType{
		{
			Code: RecordsExpired, Severity: plugin.DataDiffers, Repair: plugin.Resend,
			Doc:    "Retention has deleted records of a topic before the sink read them.",
			Remedy: "Raise the topic's retention.ms or retention.bytes. If it has the changes of a table, " + rebuild,
		},
		{
			Code: TopicStartsLate, Severity: plugin.Advice, Lasting: true, Repair: plugin.Resend,
			Doc:    "A sink has begun to read a topic from which retention had already deleted records.",
			Remedy: "If the target must have those records, send them again, as with a new snapshot. Then dismiss this condition.",
		},
		{
			Code: TopicRecreated, Severity: plugin.Advice, Lasting: true, Repair: plugin.Resend,
			Doc:    "A sink reads a topic from its start again, because it was re-created or truncated.",
			Remedy: "If the sink had not read all of the old records, send them again, as with a new snapshot. Then dismiss this condition.",
		},
		{
			Code: OffsetsReused, Severity: plugin.DataDiffers, Repair: plugin.Rebuild,
			Doc: "A restore, a failover or an unclean election has removed records that a sink had read, and their offsets may hold other records.",
			Remedy: "The target may have records that the topic lacks. Stop the connector, empty the target and reset the offsets. Or keep the target, " +
				"follow the task's error, and dismiss this condition.",
		},
		{
			Code: TruncationDropped, Severity: plugin.DataDiffers, Repair: plugin.Configure,
			Doc:    "A transform has dropped the truncation of a table, so its copy keeps the old rows.",
			Remedy: "Let a sink read the change events without the transform, or use DELETE in the source. To repair the copy, " + rebuild,
		},
		{
			Code: CompactedDeltas, Severity: plugin.Advice, Repair: plugin.Configure,
			Doc:    "A source writes records that omit unchanged values to a compacted topic.",
			Remedy: "Set cleanup.policy=delete, or make the source send whole values. Then take a new snapshot.",
		},
		{
			Code: RowsLeft, Severity: plugin.DataDiffers, Repair: plugin.Resend,
			Doc: "A repair has sent a table's rows, but cannot tell which are gone, because errors.tolerance or a filter has left one out, " +
				"repair.mode is archive, or a sink's target has older rows.",
			Remedy: "Delete the rows that the table lacks from its copies, and dismiss this condition. A later repair without that cause does both.",
		},
		{
			Code: OffsetsUnreadable, Severity: plugin.Advice, Repair: plugin.Grant,
			Doc:    "A source that produces to another cluster may not read its offsets there.",
			Remedy: "Create that compacted topic in the producer's cluster, allow the producer's user to read it, and restart the task.",
		},
		{
			Code: TooMany, Severity: plugin.DataDiffers, Doc: "A connector has more conditions than the worker keeps, and some say that data differs.",
			Remedy: "The worker's log has the others. Fix or dismiss those that are shown, and then this one.",
		},
	}
}

// TopicInherited is raised by the worker, for the sources that declare [TopicInheritedType].
const TopicInherited = "topic_inherited"

// TopicInheritedType is declared by the sources whose topics hold the changes of tables.
func TopicInheritedType() plugin.ConditionType {
	t := LastingAdvice(TopicInherited, "A new connector has begun to write to a topic that has the records of a deleted one, or of another program.",
		"Copies keep the rows that were deleted while neither connector ran. If there are such copies, empty them and take a new snapshot. "+
			"Then dismiss this condition. "+WithoutCascades)
	t.Repair = plugin.Resend
	return t
}

// RemarkError is a [plugin.RemarkError] with which a transform also raises a condition.
type RemarkError struct {
	plugin.RemarkError

	Condition plugin.TaskCondition
}

// Unwrap returns the plain remark.
func (r RemarkError) Unwrap() error { return r.RemarkError }
