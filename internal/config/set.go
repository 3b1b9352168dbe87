package config

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// Set is an ordered collection of keys with distinct names. It is immutable
// and safe for concurrent use.
type Set struct {
	keys   []Key
	byName map[string]int
}

// NewSet builds a set in the given order. It rejects duplicate names and invalid defaults.
func NewSet(keys ...Key) (*Set, error) {
	s := &Set{keys: keys, byName: make(map[string]int, len(keys))}
	for i := range keys {
		k := &keys[i]
		if _, duplicate := s.byName[k.Name]; duplicate {
			return nil, fmt.Errorf("config key %s is declared twice", k.Name)
		}
		s.byName[k.Name] = i
		if k.NoDefault {
			continue
		}
		if err := k.Check(k.Default); err != nil {
			return nil, fmt.Errorf("default of a declared key: %w", err)
		}
	}
	return s, nil
}

// Keys returns all keys in declaration order. The caller must not modify them.
func (s *Set) Keys() []Key { return s.keys }

// Key returns the key with the given name, which may have a listener's prefix.
func (s *Set) Key(name string) (*Key, bool) {
	i, ok := s.byName[name]
	if !ok {
		return s.prefixed(name)
	}
	return &s.keys[i], true
}

// Check returns a *ValueError if the key is unknown or the value is invalid.
func (s *Set) Check(name, value string) error {
	k, ok := s.Key(name)
	if !ok {
		return s.Unknown(name)
	}
	return k.Check(value)
}

// Unknown returns the error for an unknown key, suggesting the closest known one.
func (s *Set) Unknown(name string) error {
	reason := "no such key"
	if strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) { // usually pasted from a web page
		reason += "; the name has a non-printing character: " + strconv.QuoteToASCII(name)
	}
	if name == "security.protocol" || name == "sasl.mechanism" { // many tutorials put them into a broker's file
		reason += "; it is for clients, so remove it; a broker has listeners and sasl.enabled.mechanisms"
	} else if near := s.Nearest(name); near != "" {
		reason += "; did you mean " + near + "?"
	} else {
		reason += "; remove it"
	}
	return &ValueError{Key: name, Reason: reason}
}

// Nearest returns the known name with the smallest edit distance to name, or
// "" when none is close enough to be a typo.
func (s *Set) Nearest(name string) string {
	names := make([]string, len(s.keys))
	for i := range s.keys {
		names[i] = s.keys[i].Name
	}
	return nearest(name, names, len(name)/3+1)
}
