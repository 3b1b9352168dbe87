package subjects

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// ByLevel makes [State.Check] compare with all versions that the subject's level asks for, as a registration does.
const ByLevel = 0

// maxMessages bounds the size of an answer when a large schema differs everywhere from many versions.
const maxMessages = 100

// Verdict is the result of a compatibility check.
type Verdict struct {
	Compatible bool
	Messages   []string // the differences, and warnings even if the schema is compatible
}

// Check checks a schema against one version of a subject, the Latest, or ByLevel.
func (s *State) Check(subject string, version int, r Request) (Verdict, error) {
	subject = s.Resolve(subject)
	c, err := s.prepare(subject, r, false)
	if err != nil {
		return Verdict{}, err
	}
	live := Live.of(s.versions[subject])
	switch {
	case version == ByLevel && s.match(c, live) != nil, version == Latest && len(live) == 0:
		return Verdict{Compatible: true}, nil
	case version == ByLevel:
		return s.compare(c, c.predecessors(live)), nil
	case version > 0 && len(live) == 0:
		return Verdict{}, versionNotFound(version)
	}
	v, err := s.version(subject, version, Live)
	if err != nil {
		return Verdict{}, err
	}
	return s.compare(c, c.inGroup([]*Schema{v})), nil
}

func (s *State) checkCompatible(c *candidate) error {
	verdict := s.compare(c, c.predecessors(Live.of(s.versions[c.Subject])))
	if verdict.Compatible {
		return nil
	}
	return Errorf(CodeIncompatible, "Schema being registered is incompatible with an earlier schema for subject %q under the level %s: %s",
		c.Subject, c.config.Level, strings.Join(verdict.Messages, "; "))
}

// inGroup removes the versions that differ from the candidate in the metadata property that compatibilityGroup names.
func (c *candidate) inGroup(versions []*Schema) []*Schema {
	group := c.config.CompatibilityGroup
	if group == nil || *group == "" {
		return versions
	}
	own := properties(c.Metadata)[*group]
	return slices.DeleteFunc(versions, func(v *Schema) bool { return properties(v.Metadata)[*group] != own })
}

// predecessors returns the versions that the level asks the candidate to be compatible with.
func (c *candidate) predecessors(live []*Schema) []*Schema {
	live = c.inGroup(live)
	if strings.HasSuffix(string(c.config.Level), "_TRANSITIVE") || len(live) == 0 {
		return live
	}
	return live[len(live)-1:]
}

func (s *State) compare(c *candidate, versions []*Schema) Verdict {
	if c.config.Level == None {
		return Verdict{Compatible: true}
	}
	var refusals, warnings []string
	for _, v := range slices.Backward(versions) {
		for _, d := range s.differences(c, v) {
			if d.Path != "" {
				d.Rule += " at " + d.Path
			}
			if d.Warning {
				warnings = append(warnings, "warning: "+d.Rule+": "+d.Message)
			} else {
				refusals = append(refusals, d.Rule+": "+d.Message)
			}
		}
		if len(refusals) > maxMessages {
			break
		}
	}
	messages := slices.Concat(refusals, warnings)
	if len(messages) > maxMessages {
		messages = append(messages[:maxMessages], "and more")
	}
	return Verdict{Compatible: len(refusals) == 0, Messages: messages}
}

// differences compares the candidate with one version, in the directions that the level asks for.
func (s *State) differences(c *candidate, v *Schema) []schemaformat.Difference {
	if v.Type != c.Type {
		message := fmt.Sprintf("version %d is %s and the new schema is %s; only the level NONE allows that", v.Version, v.Type, c.Type)
		return []schemaformat.Difference{{Rule: "SCHEMA_TYPE_CHANGED", Message: message}}
	}
	old, err := s.Parse(v)
	if err != nil {
		return []schemaformat.Difference{{Rule: "UNREADABLE_VERSION", Message: err.Error() + "; delete that version"}}
	}
	var all []schemaformat.Difference
	check := func(reader, writer schemaformat.Schema, direction string) {
		for _, d := range reader.Reads(writer, schemaformat.Options{Lenient: c.config.CompatibilityPolicy == "LENIENT"}) {
			d.Message += " (" + direction + ")"
			all = append(all, d)
		}
	}
	if !strings.HasPrefix(string(c.config.Level), string(Forward)) {
		check(c.parsed, old, fmt.Sprintf("the new schema reading data of version %d", v.Version))
	}
	if !strings.HasPrefix(string(c.config.Level), string(Backward)) {
		check(old, c.parsed, fmt.Sprintf("version %d reading data of the new schema", v.Version))
	}
	return all
}
