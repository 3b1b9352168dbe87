package jsonschema

import (
	"errors"
	"maps"
	"slices"
	"time"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// The work for one record. A step applies a subschema to a value. A step that fails keeps the path of its value, so it
// costs more in a deep record. Steps are counted, not timed, so that a busy machine reaches the same verdict.
const (
	maxCost       = 20_000_000
	stepCost      = 20 // plus the depth of the record
	stepsPerValue = 10 // are free
)

var errTooManySteps = errors.New("the record takes too many steps to validate: nest it less deeply, " +
	"or move the recursive properties of its schema out of the branches of oneOf, anyOf and allOf")

// validator validates one record at a time within the limits. The library has no limits and passes no context to its
// hooks, so each validator has its own compiled copy of the schema, whose hooks count into it. A nil validator serves
// a schema that needs no limits.
type validator struct {
	subschemas  map[string]*lib.Schema // by location
	steps       int                    // that are left
	patternTime time.Duration          // that is left
	exceeded    error
}

// subschemas returns root and all that it refers to, by location.
func subschemas(root *lib.Schema) map[string]*lib.Schema {
	all := map[string]*lib.Schema{}
	for todo := []*lib.Schema{root}; len(todo) > 0; todo = todo[1:] {
		if n := todo[0]; n.Bool == nil && all[n.Location] == nil {
			all[n.Location] = n
			todo = append(append(todo, inPlace(n)...), nested(n)...)
		}
	}
	return all
}

// needsLimits reports whether validation can take exponential time. Without references, a schema is a tree, and each
// subschema meets a value at most once.
func needsLimits(root *lib.Schema) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(subschemas(root))), func(n *lib.Schema) bool {
		return len(targets(n)) > 0 || len(backtrackingPatterns(n)) > 0
	})
}

func (s *Schema) newValidator() (*validator, error) {
	root, err := (&loader{loaded: maps.Clone(s.documents), named: s.named}).compile(s.document)
	if err != nil {
		return nil, err
	}
	c := &validator{subschemas: subschemas(root)}
	for _, n := range c.subschemas {
		n.Format = c.counting(n.Format)
		for _, p := range backtrackingPatterns(n) {
			p.validator = c
		}
	}
	return c, nil
}

// counting returns a format that also counts a step. It is the only hook that runs before the library descends.
func (c *validator) counting(format *lib.Format) *lib.Format {
	if format == nil {
		format = &lib.Format{Validate: func(any) error { return nil }}
	}
	return &lib.Format{Name: format.Name, Validate: func(v any) error {
		if c.steps--; c.steps < 0 {
			c.exceeded = errTooManySteps
		}
		if c.exceeded != nil {
			return c.exceeded
		}
		return format.Validate(v)
	}}
}

// withValidator calls use with a validator for a record and its parts. If a limit is exceeded, the verdicts mean nothing,
// and that is the error.
func (s *Schema) withValidator(record any, use func(*validator) error) (err error) {
	if !s.limited {
		return use(nil)
	}
	c, ok := s.validators.Get().(*validator)
	if !ok {
		if c, err = s.newValidator(); err != nil {
			return err
		}
	}
	defer s.validators.Put(c)
	values, depth := measure(record)
	c.steps, c.patternTime, c.exceeded = maxCost/(stepCost+depth)+stepsPerValue*values, maxPatternTime, nil
	if err = use(c); c.exceeded != nil {
		return c.exceeded
	}
	return err
}

// validate validates a value with a subschema of the validator's schema.
func (c *validator) validate(n *lib.Schema, v any) error {
	if c == nil || n.Bool != nil {
		return n.Validate(v)
	}
	counted := *c.subschemas[n.Location]
	counted.Types = n.Types // n may be one of the copies that byType makes
	return counted.Validate(v)
}

// measure returns the number of values in decoded JSON, and their depth.
func measure(v any) (values, depth int) {
	add := func(item any) {
		n, d := measure(item)
		values, depth = values+n, max(depth, d+1)
	}
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			add(item)
		}
	case map[string]any:
		for _, item := range v {
			add(item)
		}
	}
	return values + 1, depth
}
