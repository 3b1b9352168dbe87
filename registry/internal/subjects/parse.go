package subjects

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Parse parses a stored schema with its references.
func (s *State) Parse(v *Schema) (schemaformat.Schema, error) {
	parsed, err := s.parse(v, true)
	if err != nil {
		return nil, Errorf(CodeInvalidSchema, "Version %d of subject '%s' cannot be read: %v", v.Version, v.Subject, err)
	}
	return parsed, nil
}

func (s *State) parse(v *Schema, lenient bool) (schemaformat.Schema, error) {
	i := slices.IndexFunc(s.options.Formats, func(f schemaformat.Format) bool { return f.Type() == v.Type })
	if i < 0 {
		return nil, fmt.Errorf("the schema type %.40q is unknown; use one of %v", v.Type, s.Types())
	}
	r := resolver{state: s, done: map[string]bool{}}
	if err := r.visit(v); err != nil {
		return nil, err
	}
	return s.options.Formats[i].Parse(v.Text, r.sources, lenient)
}

// resolver collects the direct and indirect references of a schema, dependencies first.
type resolver struct {
	state   *State
	sources []schemaformat.Source
	done    map[string]bool // by name: a diamond defines each name once
	path    []versionKey
	size    int
}

func (r *resolver) visit(from *Schema) error {
	for _, ref := range from.References {
		if r.done[ref.Name] {
			continue
		}
		key := ref.target(from.Subject)
		v := r.state.find(key)
		switch {
		case v == nil:
			return fmt.Errorf("the reference %q names version %d of subject '%s', which does not exist; register it first",
				ref.Name, key.version, key.subject)
		case v.Type != from.Type:
			return fmt.Errorf("the reference %q names a schema of type %s; it must be %s", ref.Name, v.Type, from.Type)
		case slices.Contains(r.path, key):
			return fmt.Errorf("the references form a circle through version %d of subject '%s'", key.version, key.subject)
		case len(r.path) >= schemaformat.MaxDepth:
			return fmt.Errorf("the references are nested more than %d deep", schemaformat.MaxDepth)
		}
		r.path = append(r.path, key)
		if err := r.visit(v); err != nil {
			return err
		}
		r.path = r.path[:len(r.path)-1]
		if err := r.add(ref.Name, v.Text); err != nil {
			return err
		}
	}
	return nil
}

func (r *resolver) add(name, text string) error {
	if r.done[name] {
		return nil
	}
	r.done[name], r.size = true, r.size+len(text)
	r.sources = append(r.sources, schemaformat.Source{Name: name, Text: text})
	if len(r.sources) > schemaformat.MaxReferences || r.size > schemaformat.MaxTotalSize {
		return fmt.Errorf("the references exceed the limit of %d schemas or %d bytes",
			schemaformat.MaxReferences, schemaformat.MaxTotalSize)
	}
	return nil
}
