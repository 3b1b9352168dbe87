package rest

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/registry/internal/subjects"
)

// schemaBody is a schema or a version in a response.
type schemaBody struct {
	Subject    string               `json:"subject,omitempty"`
	Version    int                  `json:"version,omitempty"`
	ID         *int                 `json:"id,omitempty"`
	GUID       string               `json:"guid,omitempty"`
	Type       schemaformat.Type    `json:"schemaType,omitempty"`
	References []subjects.Reference `json:"references,omitempty"`
	Metadata   json.RawMessage      `json:"metadata,omitempty"`
	RuleSet    json.RawMessage      `json:"ruleSet,omitempty"`
	Schema     string               `json:"schema,omitempty"`
	Timestamp  int64                `json:"ts,omitempty"`
	Deleted    *bool                `json:"deleted,omitempty"`
	MaxID      int                  `json:"maxId,omitempty"`
	Aliases    []string             `json:"aliases,omitempty"`
}

// takesNewFields reports whether the client tolerates fields that it does not know. Old Java clients fail on them.
// Confluent's Python client sends the header only with a body, and franz-go's never does, but both use the GUID.
func (c *call) takesNewFields() bool {
	return strings.EqualFold(c.Header.Get("Confluent-Accept-Unknown-Properties"), "true") ||
		strings.HasPrefix(c.Header.Get("Confluent-Client-Version"), "python/") || strings.HasPrefix(c.UserAgent(), "franz-go")
}

// body returns a version in the form that the request asks for.
func (c *call) body(s *subjects.State, v *subjects.Schema) (*schemaBody, error) {
	b := &schemaBody{
		Subject: v.Subject, Version: v.Version, ID: &v.ID, Type: cmp.Or(v.Type, schemaformat.Avro), References: v.References,
		Metadata: v.Metadata, RuleSet: v.RuleSet, Schema: v.Text,
	}
	if c.takesNewFields() {
		b.GUID, b.Timestamp, b.Deleted = v.GUID, v.Timestamp, &v.Deleted
	} else if b.Type == schemaformat.Avro {
		b.Type = ""
	}
	if strings.EqualFold(c.query.Get("referenceFormat"), "qualified") {
		b.References = slices.Clone(v.References)
		for i, r := range v.References {
			b.References[i].Subject = target(v.Subject, r)
		}
	}
	if format := c.query.Get("format"); format != "" {
		parsed, err := s.Parse(v)
		if err != nil {
			return nil, err
		}
		if text := parsed.Render(strings.ToLower(format)); text != parsed.Text() { // an unknown format leaves the stored text
			b.Schema = text
		}
	}
	return b, nil
}

// bare turns a query for a schema into one for its text.
func bare(q query) query {
	return func(c *call, s *subjects.State) (any, error) {
		result, err := q(c, s)
		if b, ok := result.(*schemaBody); ok && err == nil {
			return plainText(b.Schema), nil
		}
		return nil, err
	}
}

// sharedBody returns a schema that was asked for by id or GUID. It names a subject only if the caller may see it.
func (c *call) sharedBody(s *subjects.State, v *subjects.Schema, uses []*subjects.Schema) (*schemaBody, error) {
	if err := c.requireSchema(s, v.ID, uses); err != nil {
		return nil, err
	}
	shown, err := visible(c, []*subjects.Schema{v}, subjectOf)
	if err != nil {
		return nil, err
	}
	b, err := c.body(s, v)
	if err != nil {
		return nil, err
	}
	if b.ID = nil; len(shown) == 0 || !c.takesNewFields() {
		b.Subject, b.Version = "", 0
	}
	if c.flag("fetchMaxId") {
		b.MaxID = s.MaxID(v.Subject)
	}
	return b, nil
}

func (c *call) findID(s *subjects.State) (*subjects.Schema, error) {
	id, err := c.id()
	if err != nil {
		return nil, err
	}
	return s.ByID(id, c.qualify(c.query.Get("subject")))
}

func schemaByID(c *call, s *subjects.State) (any, error) {
	v, err := c.findID(s)
	if err != nil {
		return nil, err
	}
	var uses []*subjects.Schema
	if c.caller != nil {
		if uses, err = s.Uses(v.ID, v.Subject, subjects.All); err != nil {
			return nil, err
		}
	}
	return c.sharedBody(s, v, uses)
}

func schemaByGUID(c *call, s *subjects.State) (any, error) {
	v, err := s.ByGUID(c.PathValue("guid"))
	if err != nil {
		return nil, err
	}
	return c.sharedBody(s, v, s.GUIDUses(v.GUID))
}

// usesOfID returns the versions with the requested id that the caller may see.
func (c *call) usesOfID(s *subjects.State) ([]*subjects.Schema, error) {
	v, err := c.findID(s)
	if err != nil {
		return nil, err
	}
	uses, err := s.Uses(v.ID, v.Subject, c.filter())
	if err != nil {
		return nil, err
	}
	return visible(c, uses, subjectOf)
}

func subjectsOfID(c *call, s *subjects.State) (any, error) {
	uses, err := c.usesOfID(s)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, v := range uses {
		names = append(names, v.Subject)
	}
	slices.Sort(names)
	return page(c, slices.Compact(names))
}

func versionsOfID(c *call, s *subjects.State) (any, error) {
	uses, err := c.usesOfID(s)
	if err != nil {
		return nil, err
	}
	var versions []schemaBody
	for _, v := range uses {
		versions = append(versions, schemaBody{Subject: v.Subject, Version: v.Version})
	}
	return page(c, versions)
}

func idsOfGUID(c *call, s *subjects.State) (any, error) {
	v, err := s.ByGUID(c.PathValue("guid"))
	if err != nil {
		return nil, err
	}
	uses, err := visible(c, s.GUIDUses(v.GUID), subjectOf)
	if err != nil {
		return nil, err
	}
	type contextID struct {
		Context string `json:"context"`
		ID      int    `json:"id"`
	}
	var ids []contextID
	for _, use := range uses {
		if context, _ := subjects.Split(use.Subject); !slices.Contains(ids, contextID{context, use.ID}) {
			ids = append(ids, contextID{context, use.ID})
		}
	}
	return page(c, ids)
}

// schemasPerPage is the default limit of GET /schemas.
const schemasPerPage = 1000

func listSchemas(c *call, s *subjects.State) (any, error) {
	all, err := visible(c, s.Schemas(c.prefix(), c.filter(), c.flag("latestOnly")), subjectOf)
	if err != nil {
		return nil, err
	}
	if kind := c.query.Get("ruleType"); kind != "" {
		all = slices.DeleteFunc(slices.Clone(all), func(v *subjects.Schema) bool { return !hasRule(v.RuleSet, kind) })
	}
	if all, err = window(c, all, schemasPerPage); err != nil {
		return nil, err
	}
	bodies := make([]*schemaBody, len(all))
	for i, v := range all {
		if bodies[i], err = c.body(s, v); err == nil && c.flag("aliases") {
			bodies[i].Aliases, err = visible(c, s.Aliases(v.Subject), itself)
		}
		if err != nil {
			return nil, err
		}
	}
	return bodies, nil
}

func itself(subject string) string { return subject }

// hasRule reports whether a rule set has a rule of a type, such as ENCRYPT.
func hasRule(ruleSet json.RawMessage, kind string) bool {
	type rule struct {
		Type string `json:"type"`
	}
	var set struct{ MigrationRules, DomainRules, EncodingRules []rule }
	return json.Unmarshal(ruleSet, &set) == nil &&
		slices.Contains(slices.Concat(set.MigrationRules, set.DomainRules, set.EncodingRules), rule{kind})
}

func listTypes(_ *call, s *subjects.State) (any, error) { return s.Types(), nil }
