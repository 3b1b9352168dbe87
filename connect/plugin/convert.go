package plugin

import "log/slog"

// Format describes a converter plugin, which serializes keys, values and headers.
type Format struct {
	Class   string
	Aliases []string
	Keys    []Key // without the converter's prefix
	New     func(c Config, use Use) (Converter, error)
}

// Use is the converter type: whether it converts keys, values or headers.
type Use int8

// The converter types.
const (
	ForKey Use = iota
	ForValue
	ForHeader
)

// Converter serializes and deserializes values. It is used by one goroutine at a time.
type Converter interface {
	// Encode serializes a value, and returns nil for a null record value. name is the topic or the header name.
	Encode(name string, v Value) ([]byte, error)
	// Decode deserializes a value. It may retain bytes.
	Decode(name string, bytes []byte) (Value, error)
}

// Transformation describes a single message transform (SMT) plugin.
type Transformation struct {
	Class   string
	Aliases []string
	Keys    []Key
	New     func(c Config) (Transform, error)
}

// Transform transforms one record, and returns nil to drop it. It may modify the record, but not the schemas, maps
// and structs that the record refers to, which may be shared.
type Transform func(*Record) (*Record, error)

// RemarkError is a warning from a [Transform]: an error that does not fail the record. The worker logs it and
// continues with the returned record, or drops the record if that is nil.
type RemarkError struct {
	Level slog.Level
	Text  string
}

// Error returns the text.
func (r RemarkError) Error() string { return r.Text }

// Condition describes a predicate plugin.
type Condition struct {
	Class   string
	Aliases []string
	Keys    []Key
	New     func(c Config) (Predicate, error)
}

// Predicate reports whether a transform applies to a record.
type Predicate func(*Record) bool
