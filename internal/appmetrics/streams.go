package appmetrics

// The names of the metrics of a streams app.
const (
	StreamsState      = "streams_state"
	StreamsTasks      = "streams_tasks"
	StreamsProcessed  = "streams_processed_records_total"
	StreamsCommits    = "streams_commits_total"
	StreamsLag        = "streams_lag"
	StreamsRestored   = "streams_restored_records_total"
	StreamsUnrestored = "streams_restore_remaining"
	StreamsErrors     = "streams_errors_total"
	StreamsDropped    = "streams_dropped_records_total"
	StreamsMisses     = "streams_join_misses_total"
)

// Streams returns the metrics of a streams app.
func Streams() []Metric {
	metric := func(name, kind, help string, labels ...string) Metric {
		return Metric{Name: name, Kind: kind, Help: help, Labels: append([]string{"application"}, labels...)}
	}
	return []Metric{
		metric(StreamsState, Gauge, "1 for the state that the app is in, 0 for the others.", "state"),
		metric(StreamsTasks, Gauge, "Tasks of this instance. The role is active or standby.", "role", "state"),
		metric(StreamsProcessed, Counter, "Input records that a task is done with. A record that is processed again counts again.", "task"),
		metric(StreamsCommits, Counter, "Commits that included the task.", "task"),
		metric(StreamsLag, Gauge, "Offsets between the last commit and the end of a partition that this instance reads.", "topic", "partition"),
		metric(StreamsRestored, Counter, "Changelog records read since the task was assigned.", "task"),
		metric(StreamsUnrestored, Gauge, "Changelog offsets that the task has yet to read.", "task"),
		metric(StreamsErrors, Counter, "Failures, by the answer of OnError: fail, continue, retry, dead_letter or delay.", "operator", "decision"),
		metric(StreamsDropped, Counter, "Records that were dropped.", "operator", "reason"),
		metric(StreamsMisses, Counter, "Records for which a join found no match.", "operator", "reason"),
	}
}
