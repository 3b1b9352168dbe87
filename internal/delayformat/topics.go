package delayformat

// The topics that the delay service keeps for itself.
const (
	TierTopic     = "__delay_tiers"    // compacted: what each tier is
	StateTopic    = "__delay_state"    // compacted: how far each timeline is, and its notes
	CommandTopic  = "__delay_commands" // to all timelines
	ResponseTopic = "__delay_answers"  // of all timelines
)

// Group is the consumer group that the services of one Kafka are in.
const Group = "weir-delay"

// Name is under which the delay service has its dead letters.
const Name = "delay"
