package plugin

import (
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/config"
)

// Type is the type of a configuration value. The zero Type is text.
type Type int8

// The types.
const (
	Text  Type = iota
	Flag       // true or false
	Whole      // a whole number of 32 bits
	Long       // a whole number of 64 bits
	Number
	Items // a list, separated by commas
	Class // the name of a plugin
	Secret
)

// Importance says how much a key matters. The zero Importance is medium.
type Importance int8

// The levels of importance.
const (
	Medium Importance = iota
	High
	Low
)

// Key is one configuration key.
type Key struct {
	Name       string   // with stars for a family of keys, such as mask.*.chars; Config.All has their values
	Aliases    []string // names that other connectors have for it
	Type       Type
	Default    string // "" for none
	Required   bool
	Doc        string // one sentence
	Importance Importance
	Group      string // heading under which tools show it
	Label      string // name for people
	OneOf      []string
	Min, Max   *int64
	Refuse     func(value string) string    // why a value that passed all that is refused, or ""
	Recommend  func(others Config) []string // values to offer; may be nil
	Ignored    string                       // why the key is accepted and has no effect
	// Refused says why the key cannot be obeyed, and what to do instead. A value other than Default is an error, also
	// when a stored connector starts. It is for keys that narrow, mask or protect, which are not safe to ignore.
	Refused string
}

// Check returns why a value does not fit the key, or nil.
func (k *Key) Check(value string) error {
	types := map[Type]config.Type{
		Text: config.String, Flag: config.Bool, Whole: config.Int, Long: config.Long, Number: config.Double,
		Items: config.List, Class: config.Class, Secret: config.Password,
	}
	c := config.Key{Name: k.Name, Type: types[k.Type], Min: k.Min, Max: k.Max, OneOf: k.OneOf, Refuse: k.Refuse}
	return c.Check(value)
}

// Problem is something wrong with a configuration. Key is empty when it is about no key
// alone.
type Problem struct {
	Key, Text string
	Warning   bool // the connector can start all the same
}

// Config holds the values of a configuration; those that are not set are the defaults of
// their keys.
type Config struct {
	values map[string]string
	keys   map[string]*Key
}

// NewConfig resolves values against keys. A value under an alias counts where the key
// itself is not set.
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
	}
	return c
}

// Has says that a key is set to a value other than "".
func (c Config) Has(name string) bool { return c.values[name] != "" }

// All returns what was set, as it was written.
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

// List returns the items of a value.
func (c Config) List(name string) []string { return config.SplitList(c.String(name)) }

// Flag returns whether a value is true.
func (c Config) Flag(name string) bool {
	return strings.EqualFold(strings.TrimSpace(c.String(name)), "true")
}

// Int returns a whole number. The worker has checked it; what is none counts as 0.
func (c Config) Int(name string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(c.String(name)), 10, 64)
	return n
}

// Float returns a number.
func (c Config) Float(name string) float64 {
	f, _ := strconv.ParseFloat(strings.TrimSpace(c.String(name)), 64)
	return f
}

// Duration returns a time that is given in milliseconds.
func (c Config) Duration(name string) time.Duration {
	return time.Duration(c.Int(name)) * time.Millisecond
}
