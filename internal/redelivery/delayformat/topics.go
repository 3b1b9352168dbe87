package delayformat

// The internal topics of the delay service.
const (
	TierTopic     = "__delay_tiers"    // compacted: the settings of each tier
	StateTopic    = "__delay_state"    // compacted: the progress and overrides of each timeline
	CommandTopic  = "__delay_commands" // commands, read by all timelines
	ResponseTopic = "__delay_answers"  // the timelines' responses to commands
)

// Group is the consumer group that all delay service instances of a cluster join.
const Group = "weir-delay"

// Name is the component name in the delay service's dead letters.
const Name = "delay"
