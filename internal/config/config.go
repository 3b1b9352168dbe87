// Package config declares configuration keys as data. One Key declaration drives parsing, validation, DescribeConfigs
// and the generated reference. Callers decide where values come from; see [Layer].
package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Type is the value type of a key.
type Type int

// The value types, as in Kafka's DescribeConfigs.
const (
	Bool Type = iota + 1
	String
	Int
	Short
	Long
	Double
	List
	Class
	Password
)

// String returns Kafka's name for the type.
func (t Type) String() string {
	names := [...]string{"unknown", "boolean", "string", "int", "short", "long", "double", "list", "class", "password"}
	if t < 0 || int(t) >= len(names) {
		return names[0]
	}
	return names[t]
}

// Key is one configuration key. If NoDefault is set, the default is null. If Ignored is set, the key is accepted but has
// no effect.
type Key struct {
	Name      string
	Type      Type
	Default   string
	NoDefault bool
	Doc       string                    // one sentence
	Dynamic   bool                      // takes effect without a restart
	Min, Max  *int64                    // inclusive bounds of numbers
	OneOf     []string                  // the allowed values of a string, or of each list item
	Validate  func(value string) string // optional extra check; returns why the value is invalid, or ""
	Synonyms  []string                  // the broker keys that supply a topic key's default, in order of precedence
	Fallback  string                    // a key whose value, if set, replaces Default; an explicit value of this key overrides it
	Ignored   string                    // why Kafka's key has no effect here

	MaxBytes int // of a value; 0 for 32 KiB

	PerListener bool   // may also be set as listener.name.LISTENER.NAME or listener.name.LISTENER.MECHANISM.NAME
	Plain       string // in such a prefixed key, which Set.Key derives, the name without the prefix
	Unlisted    bool   // accepted, but not described, because Kafka no longer has it
}

// Sensitive reports whether the value must never be shown.
func (k *Key) Sensitive() bool { return k.Type == Password }

// ValueError reports an invalid value or an unknown key. Its message names the key and value, and explains what is
// allowed or what to do.
type ValueError struct {
	Key, Value, Reason string
}

// Error returns a one-line message for the user.
func (e *ValueError) Error() string {
	if e.Value == "" {
		return fmt.Sprintf("config %s: %s", e.Key, e.Reason)
	}
	return fmt.Sprintf("config %s=%s: %s", e.Key, e.Value, e.Reason)
}

// Check returns a *ValueError if value is invalid for the key.
func (k *Key) Check(value string) error {
	trimmed := strings.TrimSpace(value)
	reason := k.reject(trimmed)
	if reason == "" && k.Validate != nil {
		reason = k.Validate(trimmed)
	}
	if reason == "" {
		return nil
	}
	shown := value
	if k.Sensitive() {
		shown = "***"
	}
	return &ValueError{Key: k.Name, Value: shown, Reason: reason}
}

// maxValue limits a value's size in bytes, because values are stored and displayed for as long as they are set.
const maxValue = 32 << 10

// reject returns why value is invalid, or "".
func (k *Key) reject(value string) string {
	if limit := cmp.Or(k.MaxBytes, maxValue); len(value) > limit || !utf8.ValidString(value) {
		return fmt.Sprintf("want text of at most %d bytes", limit)
	}
	switch k.Type {
	case Bool:
		if lower := strings.ToLower(value); lower != "true" && lower != "false" {
			return "want true or false"
		}
	case Int, Short, Long:
		return k.rejectInteger(value)
	case Double:
		return k.rejectDouble(value)
	case List:
		for _, item := range SplitList(value) {
			if reason := k.rejectUnlisted(item); reason != "" {
				return reason
			}
		}
	case String, Class:
		return k.rejectUnlisted(value)
	case Password:
	}
	return ""
}

func (k *Key) rejectInteger(value string) string {
	bits := map[Type]int{Int: 32, Short: 16, Long: 64}[k.Type]
	n, err := strconv.ParseInt(value, 10, bits)
	if err != nil {
		return fmt.Sprintf("want a %d-bit integer", bits)
	}
	return k.rejectBounds(float64(n))
}

func (k *Key) rejectDouble(value string) string {
	f, err := strconv.ParseFloat(value, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return "want a number"
	}
	return k.rejectBounds(f)
}

func (k *Key) rejectBounds(n float64) string {
	if k.Min != nil && n < float64(*k.Min) {
		return fmt.Sprintf("must be at least %d", *k.Min)
	}
	if k.Max != nil && n > float64(*k.Max) {
		return fmt.Sprintf("must be at most %d", *k.Max)
	}
	return ""
}

func (k *Key) rejectUnlisted(value string) string {
	if len(k.OneOf) == 0 || slices.Contains(k.OneOf, value) {
		return ""
	}
	return "want one of " + strings.Join(k.OneOf, ", ")
}

// SplitList splits a list value at commas, trims the items and drops empty ones.
func SplitList(value string) []string {
	items := []string{}
	for item := range strings.SplitSeq(value, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
