package build

import "time"

// The grace periods of time windows that do not set one. Waiting delays no update, but it delays each final result.
const (
	graceOfUpdates      = time.Minute
	graceOfFinalResults = 2 * time.Second
)

// DefaultGrace has the unset grace periods on which some windows depend: their own, or those of the aggregations whose windows they
// keep. It is empty if the user has set them all.
//
// An operator that is added later can shorten them, so [DefaultGrace.Period] is only an upper bound until the topology is built.
type DefaultGrace []*time.Duration

// NewDefaultGrace returns the grace period of one aggregation that emits updates.
func NewDefaultGrace() DefaultGrace { return DefaultGrace{new(graceOfUpdates)} }

// EmitOnce records that the results are held until their windows close.
func (g DefaultGrace) EmitOnce() {
	for _, period := range g {
		*period = graceOfFinalResults
	}
}

// Period returns the longest of the periods, or 0.
func (g DefaultGrace) Period() (longest time.Duration) {
	for _, period := range g {
		longest = max(longest, *period)
	}
	return longest
}
