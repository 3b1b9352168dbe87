package rest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/registry/internal/subjects"
)

// maxTopicLength is the length of the longest legal topic name.
const maxTopicLength = 249

// topicOf returns the topic whose ACLs apply to a subject, and reports whether the subject's name derives from a topic.
// Any other subject, such as a record's name or an import path, counts as a topic of its own, which need not exist.
func topicOf(subject string) (topic string, derived bool) {
	_, topic = subjects.Split(subject)
	if dash := strings.LastIndexByte(topic, '-'); dash > 0 {
		suffix := topic[dash+1:]
		isFile := strings.Contains(topic, "/") || strings.HasSuffix(suffix, ".proto") || strings.HasSuffix(suffix, ".json")
		if derived = suffix == "key" || suffix == "value" || strings.Contains(suffix, ".") && !isFile; derived {
			topic = topic[:dash]
		}
	}
	topic = strings.Map(legalInTopic, topic)
	return topic[:min(len(topic), maxTopicLength)], derived
}

func legalInTopic(r rune) rune {
	if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '-' {
		return r
	}
	return '_'
}

// require checks an ACL for a subject. Anyone may see the settings of the registry or of a context, and only an
// administrator may change them.
func (c *call) require(op login.Operation, subject string) error {
	topic, _ := topicOf(subject)
	switch {
	case topic != "":
		return c.caller.Require(c.Context(), op, topic)
	case op == login.Describe:
		return nil
	}
	return c.requireAdministrator()
}

func (c *call) requireAdministrator() error { return login.OnCluster(login.Alter)(c.Request) }

// visible returns the items whose subjects the caller may describe.
func visible[T any](c *call, items []T, subject func(T) string) ([]T, error) {
	if c.caller == nil {
		return items, nil
	}
	topics := make([]string, len(items))
	for i, item := range items {
		topics[i], _ = topicOf(subject(item))
	}
	allowed, err := c.caller.Allowed(c.Context(), login.Describe, topics...)
	var kept []T
	for i, item := range items {
		if allowed[topics[i]] {
			kept = append(kept, item)
		}
	}
	return kept, err
}

func subjectOf(v *subjects.Schema) string { return v.Subject }

// reaches reports whether the caller may describe one of the versions, or a schema that refers to one of them at any depth.
// Records cannot be read without the references of their schemas.
func (c *call) reaches(s *subjects.State, versions []*subjects.Schema) (bool, error) {
	type key struct {
		subject string
		version int
	}
	seen := map[key]bool{}
	for len(versions) > 0 {
		if shown, err := visible(c, versions, subjectOf); err != nil || len(shown) > 0 {
			return err == nil, err
		}
		var next []*subjects.Schema
		for _, v := range versions {
			if k := (key{v.Subject, v.Version}); !seen[k] {
				seen[k] = true
				next = append(next, referrers(s, v)...)
			}
		}
		versions = next
	}
	return false, nil
}

// referrers returns the versions in v's context that refer to it.
func referrers(s *subjects.State, v *subjects.Schema) (found []*subjects.Schema) {
	ids, _ := s.ReferencedBy(v.Subject, v.Version, subjects.All) // an error means that there are none
	for _, id := range ids {
		uses, _ := s.Uses(id, v.Subject, subjects.All)
		for _, use := range uses {
			if slices.ContainsFunc(use.References, func(r subjects.Reference) bool {
				return r.Version == v.Version && s.Resolve(target(use.Subject, r)) == v.Subject
			}) {
				found = append(found, use)
			}
		}
	}
	return found
}

// target returns the subject that a reference in a schema of another subject names.
func target(from string, r subjects.Reference) string {
	context, _ := subjects.Split(from)
	return subjects.Qualify(context, r.Subject)
}

// requireVersion checks that the caller may read one version. The error does not reveal whether it exists.
func (c *call) requireVersion(s *subjects.State, subject string, version int) error {
	if c.caller == nil {
		return nil
	}
	if v, err := s.Version(subject, version, true); err == nil && version != subjects.Latest {
		if ok, err := c.reaches(s, []*subjects.Schema{v}); ok || err != nil {
			return err
		}
	}
	return c.require(login.Describe, s.Resolve(subject))
}

// requireReferences checks that the caller may read what a request refers to. Otherwise a reference would grant access.
func (c *call) requireReferences(s *subjects.State, subject string, r *subjects.Request) error {
	for _, reference := range r.References {
		if err := c.requireVersion(s, target(subject, reference), reference.Version); err != nil {
			return err
		}
	}
	return nil
}

// requireSchema checks that the caller may read a schema that has these uses. A denial is not reported as a miss, because
// consumers would then blame their records. It does not name the subjects.
func (c *call) requireSchema(s *subjects.State, id int, uses []*subjects.Schema) error {
	if c.caller == nil {
		return nil
	}
	if ok, err := c.reaches(s, uses); ok || err != nil {
		return err
	}
	return c.caller.Deny(login.Describe, "a topic that uses schema "+strconv.Itoa(id))
}
