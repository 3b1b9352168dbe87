package appmetrics

// The names of the metrics of a consumer.
const (
	ConsumerHandled     = "consumer_handled_total"
	ConsumerFailures    = "consumer_failures_total"
	ConsumerTimeouts    = "consumer_timeouts_total"
	ConsumerDelayed     = "consumer_delayed_retries_total"
	ConsumerDeadLetters = "consumer_dead_letters_total"
	ConsumerPartitions  = "consumer_partitions"
	ConsumerLag         = "consumer_lag"
	ConsumerBuffered    = "consumer_buffered_records"
	ConsumerRetrying    = "consumer_retrying_records"
	ConsumerSuspended   = "consumer_suspended_records"
	ConsumerLongest     = "consumer_longest_handler_seconds"
)

// Consumer returns the metrics of a consumer.
func Consumer() []Metric {
	metric := func(name, kind, help string) Metric {
		return Metric{Name: name, Kind: kind, Help: help, Labels: []string{"group"}}
	}
	return []Metric{
		metric(ConsumerHandled, Counter, "Records that succeeded."),
		metric(ConsumerFailures, Counter, "Attempts that failed."),
		metric(ConsumerTimeouts, Counter, "Attempts that failed after HandlerTimeout."),
		metric(ConsumerDelayed, Counter, "Retries that were sent to the delay topics."),
		metric(ConsumerDeadLetters, Counter, "Records that became dead letters."),
		metric(ConsumerPartitions, Gauge, "Partitions of this member, including those of the retry topic."),
		metric(ConsumerLag, Gauge, "Offsets from the first unfinished record to the end, summed over these partitions."),
		metric(ConsumerBuffered, Gauge, "Records that were read and are not done."),
		metric(ConsumerRetrying, Gauge, "Records in memory that have failed and are not done."),
		metric(ConsumerSuspended, Gauge, "Records that have used their attempts and wait for the end of an outage."),
		metric(ConsumerLongest, Gauge, "How long the slowest running handler has worked on its record."),
	}
}
