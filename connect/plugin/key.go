package plugin

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/config"
)

// Type is the type of a configuration value, like Kafka's ConfigDef.Type. The zero value is Text.
type Type int8

// The configuration types.
const (
	Text   Type = iota // string
	Flag               // boolean
	Whole              // int (32 bits)
	Long               // long (64 bits)
	Number             // double
	Items              // list, separated by commas
	Class              // class: the name of a plugin
	Secret             // password
)

// Importance is the importance of a key. The zero value is Medium.
type Importance int8

// The levels of importance.
const (
	Medium Importance = iota
	High
	Low
)

// Key defines one configuration key.
type Key struct {
	Name       string   // may contain wildcards, as in mask.*.chars; Config.All has the values of such keys
	Aliases    []string // alternative names used by other connectors
	Type       Type
	Default    string // "" for none
	Required   bool
	Doc        string // one sentence
	Importance Importance
	Group      string   // heading under which tools show it
	Label      string   // display name
	OneOf      []string // the allowed values; one in another case counts as listed
	Min, Max   *int64
	Refuse     func(value string) string    // custom validator, run last: returns why a value is invalid, or ""
	Recommend  func(others Config) []string // recommended values; may be nil
	Ignored    string                       // if set, the reason why the key is accepted but has no effect
	// Refused marks the key as unsupported, and explains why and what to do instead. A value other than Default is an
	// error, even when a stored connector starts. Use it for keys that filter, mask or protect data, which are not safe
	// to ignore.
	Refused string
	// Former is the value that the key had when it was not set, before its default changed or began to follow from the facts. For a
	// connector with offsets from that time, the worker records it once, and the connector then sees the key as set ([Config.Has]).
	// Check sees it too. A new connector never gets it, and a key that the user sets wins. It is "" if the meaning has never changed.
	Former string
}

// maxTextBytes limits a text or a list. A request to a worker has at most twice as much.
const maxTextBytes = 4 << 20

// Check validates a value for the key.
func (k *Key) Check(value string) error {
	types := map[Type]config.Type{
		Text: config.String, Flag: config.Bool, Whole: config.Int, Long: config.Long, Number: config.Double,
		Items: config.List, Class: config.Class, Secret: config.Password,
	}
	c := config.Key{Name: k.Name, Type: types[k.Type], Min: k.Min, Max: k.Max, OneOf: k.OneOf, Validate: k.Refuse}
	if k.Type == Items || k.Type == Text { // it may list thousands of topics or tables
		c.MaxBytes = maxTextBytes
	}
	return c.Check(k.asListed(value))
}

// asListed returns the spelling that OneOf has for a text. Java's connectors ignore its case.
func (k *Key) asListed(value string) string {
	i := slices.IndexFunc(k.OneOf, func(listed string) bool { return strings.EqualFold(listed, value) })
	if i < 0 || slices.Contains(k.OneOf, value) {
		return value
	}
	return k.OneOf[i]
}

// Problem is a configuration error or warning. Key is empty if it does not concern a single key.
type Problem struct {
	Key, Text string
	Warning   bool // the connector can still start
	// Code and Table are for programs, as in a [TaskError]. They may be empty.
	Code, Table string
}

// Config holds configuration values. Keys that are not set have their default values.
type Config struct {
	values map[string]string
	keys   map[string]*Key
}

// NewConfig resolves values against keys. An alias is used only if the key itself is not set.
func NewConfig(keys []Key, values map[string]string) Config {
	c := Config{values: maps.Clone(values), keys: make(map[string]*Key, len(keys))}
	for i := range keys {
		k := &keys[i]
		c.keys[k.Name] = k
		for _, alias := range k.Aliases {
			if value, set := values[alias]; set {
				if _, has := c.values[k.Name]; !has {
					c.values[k.Name] = value
				}
			}
		}
		if value, set := c.values[k.Name]; set {
			c.values[k.Name] = k.asListed(value)
		}
	}
	return c
}

// Has reports whether a key is set to a non-empty value.
func (c Config) Has(name string) bool { return c.values[name] != "" }

// All returns a copy of the values that were set, without defaults.
func (c Config) All() map[string]string { return maps.Clone(c.values) }

// String returns a value, or the default of its key.
func (c Config) String(name string) string {
	if value, set := c.values[name]; set {
		return value
	}
	if k := c.keys[name]; k != nil {
		return k.Default
	}
	return ""
}

// List returns the items of a comma-separated value.
func (c Config) List(name string) []string { return config.SplitList(c.String(name)) }

// Flag returns a boolean value.
func (c Config) Flag(name string) bool {
	return strings.EqualFold(strings.TrimSpace(c.String(name)), "true")
}

// Int returns an integer value. The worker has already validated it; a non-numeric value yields 0.
func (c Config) Int(name string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(c.String(name)), 10, 64)
	return n
}

// Float returns a floating-point value.
func (c Config) Float(name string) float64 {
	f, _ := strconv.ParseFloat(strings.TrimSpace(c.String(name)), 64)
	return f
}

// Duration returns a value in milliseconds as a duration.
func (c Config) Duration(name string) time.Duration {
	return time.Duration(c.Int(name)) * time.Millisecond
}
