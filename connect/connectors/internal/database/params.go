package database

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// effect is how a JDBC driver parameter is handled.
type effect string

const (
	supported effect = "supported"
	ignored   effect = "ignored"  // with a warning
	rejected  effect = "rejected" // unsupported, and unsafe to ignore because it protects the connection or restricts results
)

// rule describes how a group of parameters is handled. docs/connect/jdbc-urls.md is rendered from the rules.
type rule struct {
	effect     effect
	names      string // separated by spaces; a/b makes b an alias of a
	text       string // what they do, why they are harmless, or what to do instead
	noopValues string // space-separated values that are no-ops, and so cause no warning or error
}

// params are the parameters of a connection, from its URL and from connection.* keys. Reading one that has an invalid value
// records a problem, so the code that builds a connection needs no error handling for each.
//
// Problems never quote a value: it could be a password, or hold one by mistake.
type params struct {
	values   map[string]param // by the first name in their rule
	problems []plugin.Problem
}

type param struct {
	key, name string // the configuration key that set it, and the name as the user wrote it
	value     string
}

// readParams collects the parameters and applies the rules to them.
func readParams(u *jdbcURL, c plugin.Config) *params {
	var inURL []param
	for _, pair := range u.pairs {
		if name, value, _ := strings.Cut(pair, "="); name != "" {
			inURL = append(inURL, param{"connection.url", unescapeQuery(name), unescapeQuery(value)})
		}
	}
	all := slices.Concat(passedThrough(c), inURL) // the last one wins
	if u.scheme == schemeMySQL {                  // Connector/J alone lets properties override the URL
		all = slices.Concat(inURL, passedThrough(c))
	}
	p, rules := &params{values: map[string]param{}}, rulesOf(u.scheme)
	for _, given := range all {
		r, name := findRule(rules, u.scheme, given.name)
		switch {
		case r == nil && given.key != "connection.url":
			// CheckURL reports it, unless it is a key of the connector.
		case r == nil && (given.value == "" || !regexp.MustCompile(`^[\w.-]+$`).MatchString(given.name)):
			p.warn(given, "a part of the URL is not a known parameter and is ignored; an & in a value must be written as %26")
		case r == nil:
			p.warn(given, given.name+" is ignored: the JDBC driver has no such parameter")
		default:
			p.apply(r, name, given)
		}
	}
	return p
}

// passedThrough returns the keys that the Java connectors hand to the driver: Confluent's does so with connection.*, and
// Debezium's with hibernate.connection.*.
func passedThrough(c plugin.Config) []param {
	var all []param
	values := c.All()
	for _, key := range slices.Sorted(maps.Keys(values)) {
		name, ok := strings.CutPrefix(strings.TrimPrefix(key, "hibernate."), "connection.")
		if ok && name != "url" && name != "user" && name != "password" && values[key] != "" {
			all = append(all, param{key, name, values[key]})
		}
	}
	return all
}

// findRule returns the rule of a parameter and its first name, or nil.
//
// MariaDB's and SQLite's drivers match names case-insensitively. pgJDBC does not, so currentschema never had an effect and must
// not get one. TLS parameters are the exception: wrong case must not lead to a connection without TLS.
func findRule(rules []rule, scheme, name string) (*rule, string) {
	exact := scheme == schemePostgres && !strings.HasPrefix(strings.ToLower(name), "ssl")
	for i := range rules {
		for names := range strings.FieldsSeq(rules[i].names) {
			for known := range strings.SplitSeq(names, "/") {
				if known == name || !exact && strings.EqualFold(known, name) {
					first, _, _ := strings.Cut(names, "/")
					return &rules[i], first
				}
			}
		}
	}
	return nil, ""
}

func rulesOf(scheme string) []rule {
	switch scheme {
	case schemePostgres:
		return postgresRules()
	case schemeSQLite:
		return sqliteRules()
	default: // either driver may be given either URL
		return mysqlRules()
	}
}

func (p *params) apply(r *rule, name string, given param) {
	switch {
	case r.effect == supported:
		if !strings.Contains(strings.ToLower(name), "password") && name != "initSql" && holdsPassword(given.value) {
			p.fail(given, errStrayPassword.Error())
		} else if name != "user" || given.value != "" {
			p.values[name] = given
		}
	case given.value == "" || slices.Contains(strings.Fields(strings.ToLower(r.noopValues)), strings.ToLower(given.value)):
	case r.effect == rejected:
		p.fail(given, given.name+" is not supported: "+r.text)
	default:
		p.warn(given, given.name+" has no effect: "+r.text)
	}
}

func (p *params) warn(given param, text string) {
	p.problems = append(p.problems, plugin.Problem{Key: given.key, Text: text, Warning: true})
}

func (p *params) fail(given param, text string) {
	p.problems = append(p.problems, plugin.Problem{Key: given.key, Text: text})
}

// invalid records that a parameter cannot be used.
func (p *params) invalid(name string, err error) {
	p.fail(p.values[name], fmt.Sprintf("%s: %v", p.values[name].name, err))
}

// err returns the problems that are not warnings.
func (p *params) err() error {
	var all []error
	for _, problem := range p.problems {
		if !problem.Warning {
			all = append(all, fmt.Errorf("%s: %s", problem.Key, problem.Text))
		}
	}
	return errors.Join(all...)
}

func (p *params) get(name string) string { return p.values[name].value }

func (p *params) has(name string) bool {
	_, ok := p.values[name]
	return ok
}

// flag returns a boolean. A name without a value is true. Flags control TLS and writing, so a misspelled value is an error.
func (p *params) flag(name string, fallback bool) bool {
	if !p.has(name) {
		return fallback
	}
	switch strings.ToLower(strings.TrimSpace(p.get(name))) {
	case "", "true", "yes", "on", "1":
		return true
	case "false", "no", "off", "0":
		return false
	}
	p.invalid(name, errors.New("want true or false"))
	return fallback
}

// choice returns a value in lower case, which must be one of the choices, or "" if it is not set.
func (p *params) choice(name string, choices ...string) string {
	value := strings.TrimSpace(p.get(name))
	if value != "" && !slices.ContainsFunc(choices, func(c string) bool { return strings.EqualFold(c, value) }) {
		p.invalid(name, errors.New("want one of "+strings.Join(choices, ", ")))
		return ""
	}
	return strings.ToLower(value)
}

// duration returns a timeout that is given as a number of units; 0 is none. An invalid one is only a warning.
func (p *params) duration(name string, unit, fallback time.Duration) time.Duration {
	if !p.has(name) {
		return fallback
	}
	if n, err := strconv.ParseFloat(strings.TrimSpace(p.get(name)), 64); err == nil && n >= 0 && n < 1<<31 {
		return time.Duration(n * float64(unit))
	}
	p.warn(p.values[name], p.values[name].name+" is ignored: want a number that is not negative")
	return fallback
}
