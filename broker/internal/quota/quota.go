// Package quota defines the client quotas by which requests are throttled.
package quota

import "time"

// Kind is a type of quota.
type Kind int

// Kafka's quota types.
const (
	ProduceBytes        Kind = iota // producer_byte_rate: bytes
	FetchBytes                      // consumer_byte_rate: bytes
	RequestTime                     // request_percentage: seconds of handler time
	ControllerMutations             // controller_mutation_rate: partitions created or deleted
)

// Unlimited is a quota that never throttles.
type Unlimited struct{}

// Charge returns 0.
func (Unlimited) Charge(string, string, Kind, float64) time.Duration { return 0 }
