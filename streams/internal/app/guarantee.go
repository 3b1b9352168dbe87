package app

import (
	"fmt"
	"strconv"
)

// Guarantee is the processing guarantee.
type Guarantee int

// Package streams documents the guarantees.
const (
	AtLeastOnce Guarantee = iota
	ExactlyOnceV2
)

// String returns Kafka's name of the guarantee: at_least_once or
// exactly_once_v2.
func (g Guarantee) String() string {
	switch g {
	case AtLeastOnce:
		return "at_least_once"
	case ExactlyOnceV2:
		return "exactly_once_v2"
	default:
		return "guarantee(" + strconv.Itoa(int(g)) + ")"
	}
}

// MarshalText implements encoding.TextMarshaler, for flags and files.
func (g Guarantee) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. It accepts the names that String returns.
func (g *Guarantee) UnmarshalText(text []byte) error {
	for _, known := range []Guarantee{AtLeastOnce, ExactlyOnceV2} {
		if string(text) == known.String() {
			*g = known
			return nil
		}
	}
	return fmt.Errorf("%w: guarantee %q: want %s or %s", ErrConfig, text, AtLeastOnce, ExactlyOnceV2)
}
