package schemaclient

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Local is the schema of a program's own type, or of a connector's records.
type Local struct {
	Type    schemaformat.Type
	Name    string // the full name, for the strategies that use it
	Text    string
	Imports []Import // dependencies first, each once
	// Evolve, unless nil, returns the text to use instead of Text in a subject that has only other versions. They are given
	// newest first. The result must not change when it is added to them.
	Evolve func(versions []*Schema) (string, error)
}

// Schema returns the local schema in the form of a registered one, without an id.
func (l Local) Schema() *Schema {
	s := &Schema{Type: l.Type, Text: l.Text}
	for _, i := range l.Imports {
		s.Refs = append(s.Refs, schemaformat.Source{Name: i.Name, Text: i.Text})
	}
	return s
}

// Import is a schema that a [Local] refers to, directly or not. It is registered under its name, as Confluent's Protobuf
// serializers do.
type Import struct {
	Name, Text string
	// Imports names the earlier entries that this one refers to.
	Imports []string
	// Indirect means that only other imports refer to this one.
	Indirect bool
}

// Target is the schema that the records of a topic are written with.
type Target[C any] struct {
	ID       int
	Compiled C
	Subject  string // it tells the context of the id
}

// Writer finds the schema id for the records of one local schema. It is safe for concurrent use.
type Writer[C any] struct {
	client   *Client
	local    Local
	options  Options
	compile  func(s *Schema, own bool) (C, error)
	own      func() (C, error)
	topics   Cache[string, Target[C]]
	subjects Cache[string, Target[C]]
	refused  refusals[string] // by topic
}

// NewWriter returns a writer. It does no I/O. compile returns the encoder for a schema. It is called once for the local
// schema, with own set. With Options.Latest or Options.ID it gets the registry's schema instead: the payload must then
// follow that one, and compile returns an error if it cannot.
func NewWriter[C any](c *Client, local Local, o Options, compile func(s *Schema, own bool) (C, error)) *Writer[C] {
	own := sync.OnceValues(func() (C, error) { return compile(local.Schema(), true) })
	return &Writer[C]{client: c, local: local, options: o, compile: compile, own: own}
}

// Client returns the client of a writer, which may be nil.
func (w *Writer[C]) Client() *Client {
	if w == nil {
		return nil
	}
	return w.client
}

// Append appends the prefix of a record of a topic to dst, and returns the encoder for its payload. The caller appends
// Protobuf's message indexes.
func (w *Writer[C]) Append(dst []byte, topic string) ([]byte, C, error) {
	t, err := w.Target(Background(), topic)
	if err != nil {
		return dst, t.Compiled, err
	}
	return AppendPrefix(dst, t.ID), t.Compiled, nil
}

// Target returns the schema for the records of a topic. Streams passes the empty topic for bytes that it only compares;
// they get the id 0, without a request.
func (w *Writer[C]) Target(ctx context.Context, topic string) (Target[C], error) {
	if t, ok := w.topics.Get(topic); ok {
		return t, nil
	}
	return w.load(ctx, topic)
}

func (w *Writer[C]) load(ctx context.Context, topic string) (Target[C], error) {
	if w.client == nil {
		return Target[C]{}, errNoClient
	}
	if err := w.refused.get(topic, w.client.clock.Now()); err != nil {
		return Target[C]{}, err
	}
	ctx, cancel := context.WithTimeout(withGuards(ctx, topic), Timeout)
	defer cancel()
	return w.topics.Load(ctx, topic, func() (Target[C], int, error) {
		t, err := w.fetch(ctx, topic)
		w.refused.add(topic, err, w.client.clock.Now())
		return t, 0, err
	})
}

func (w *Writer[C]) fetch(ctx context.Context, topic string) (t Target[C], err error) {
	if topic == "" {
		t.Compiled, err = w.own()
		return t, err
	}
	o := w.options
	isStoreKey := o.Key && strings.HasSuffix(topic, "-changelog")
	if isStoreKey && !o.LookupOnly && !o.Latest {
		o.Strategy = TopicName // the subject has to tell which schema this store's keys have
	}
	subject, err := w.client.subject(ctx, o, topic, w.local.Name)
	if err != nil {
		return t, err
	}
	return w.subjects.Load(ctx, subject, func() (t Target[C], size int, err error) {
		if isStoreKey && (o.Strategy == TopicName || o.Strategy == Associated) && o.ID == 0 {
			err = w.checkStoreKey(ctx, subject)
		}
		if err == nil {
			t, err = w.find(ctx, subject)
		}
		t.Subject = subject
		return t, 0, err
	})
}

func (w *Writer[C]) find(ctx context.Context, subject string) (t Target[C], err error) {
	var s *Schema
	switch {
	case w.options.ID != 0:
		s, err = w.client.ByID(ctx, w.options.ID, subject)
	case w.options.Latest:
		s, err = w.client.Latest(ctx, subject)
	default:
		return w.findOwn(ctx, subject)
	}
	if err == nil {
		err = s.CheckWritable()
	}
	if err != nil {
		return t, err
	}
	if s.Type != w.local.Type {
		return t, fmt.Errorf("schema %d has the type %s, not %s; use the serde or converter of that format", s.ID, s.Type, w.local.Type)
	}
	if t.Compiled, err = w.compile(s, false); err != nil {
		return t, fmt.Errorf("cannot write with schema %d of subject %s: %w", s.ID, subject, err)
	}
	t.ID = s.ID
	return t, nil
}

func (w *Writer[C]) findOwn(ctx context.Context, subject string) (t Target[C], err error) {
	if t.Compiled, err = w.own(); err != nil {
		return t, err
	}
	local := w.local
	if local.Evolve != nil {
		if t.ID, err = w.submit(ctx, subject, local.Text, false); !hasCode(err, codeNoSubject, codeNoSchema) {
			return t, err
		}
		if local.Text, err = w.evolve(ctx, subject); err != nil {
			return t, err
		}
		if t.Compiled, err = w.compile(local.Schema(), true); err != nil {
			return t, err
		}
	}
	t.ID, err = w.submit(ctx, subject, local.Text, !w.options.LookupOnly)
	return t, err
}

func (w *Writer[C]) evolve(ctx context.Context, subject string) (string, error) {
	numbers, err := w.client.versionsOf(ctx, subject, true) // topics may still hold records of deleted versions
	if err != nil || len(numbers) == 0 {
		return w.local.Text, err
	}
	var versions []*Schema
	for _, n := range slices.Backward(numbers) {
		var s *Schema
		v, err := w.client.fetchVersion(ctx, subject, n)
		if err == nil {
			s, err = w.client.resolve(ctx, schemaID{id: int32(v.ID)}, v)
		}
		if err != nil {
			return "", fmt.Errorf("get version %d of subject %s: %w", n, subject, err)
		}
		if s.Type == w.local.Type {
			versions = append(versions, s)
		}
	}
	text, err := w.local.Evolve(versions)
	if err != nil {
		return "", fmt.Errorf("derive the next version of subject %s: %w", subject, err)
	}
	return text, nil
}

// versionsOf returns the versions of a subject in ascending order. A subject that does not exist has none.
func (c *Client) versionsOf(ctx context.Context, subject string, withDeleted bool) ([]int, error) {
	var versions []int
	path := subjectPath(subject) + "/versions"
	if withDeleted {
		path += "?deleted=true"
	}
	err := c.call(ctx, http.MethodGet, path, nil, &versions)
	if err != nil && !hasCode(err, codeNoSubject) {
		return nil, fmt.Errorf("list the versions of subject %s: %w", subject, err)
	}
	slices.Sort(versions)
	return versions, nil
}

// checkStoreKey refuses a second schema for the keys of a state store. The id is part of a key's bytes, so with another
// id the store would find none of its entries.
func (w *Writer[C]) checkStoreKey(ctx context.Context, subject string) error {
	versions, err := w.client.versionsOf(ctx, subject, false)
	if err != nil || len(versions) == 0 {
		return err
	}
	var first stored
	path := fmt.Sprint(subjectPath(subject), "/versions/", versions[0])
	if err := w.client.call(ctx, http.MethodGet, path, nil, &first); err != nil {
		return fmt.Errorf("get the first version of subject %s: %w", subject, err)
	}
	same := len(versions) == 1
	if !w.options.Latest {
		id, err := w.submit(ctx, subject, w.local.Text, false)
		if err != nil && !hasCode(err, codeNoSubject, codeNoSchema) {
			return err
		}
		same = id == first.ID
	}
	if !same {
		return fmt.Errorf("the key schema of a state store has changed: its keys were written with schema %d of subject %s, and "+
			"would not be found with another; restore the key type, keep the id with schema.UseID(%[1]d), or reset the "+
			"application and delete the subject", first.ID, subject)
	}
	return nil
}

// submit registers or looks up a text of the local schema and its imports, and returns its id. The version may have
// rules that the request lacks: from its first registration, an earlier version, or the subject's config.
func (w *Writer[C]) submit(ctx context.Context, subject, text string, register bool) (int, error) {
	var direct []reference
	known := map[string]reference{}
	for _, i := range w.local.Imports {
		var refs []reference
		for _, name := range i.Imports {
			refs = append(refs, known[name])
		}
		// The response to a registration may lack the version, so a lookup follows it.
		s, err := w.post(ctx, i.Name, i.Text, refs, false)
		if register && hasCode(err, codeNoSubject, codeNoSchema) {
			if _, err = w.post(ctx, i.Name, i.Text, refs, true); err == nil {
				s, err = w.post(ctx, i.Name, i.Text, refs, false)
			}
		}
		if err != nil {
			return 0, err
		}
		known[i.Name] = reference{Name: i.Name, Subject: i.Name, Version: s.Version}
		if !i.Indirect {
			direct = append(direct, known[i.Name])
		}
	}
	s, err := w.post(ctx, subject, text, direct, register)
	id := s.ID
	if err == nil && s.Text == "" { // many registries answer a registration with the id alone
		if err = w.client.fetchID(ctx, schemaID{id: int32(id)}, subject, &s); err != nil {
			err = fmt.Errorf("get schema %d of subject %s: %w", id, subject, err)
		}
	}
	if err != nil {
		return 0, err
	}
	return id, s.RuleSet.checkWritable(id)
}

func (w *Writer[C]) post(ctx context.Context, subject, text string, refs []reference, register bool) (s stored, err error) {
	if guards := guardsOf(ctx); register && len(guards) > 0 {
		if s, err = w.post(ctx, subject, text, refs, false); !hasCode(err, codeNoSubject, codeNoSchema) {
			return s, err
		}
		for _, g := range guards {
			g.Refused(subject)
		}
		return s, errGuarded
	}
	path, action := subjectPath(subject), "look up"
	if register {
		path, action = path+"/versions", "register"
	}
	if w.options.Normalize {
		path += "?normalize=true"
	}
	body := stored{Text: text, References: refs}
	if w.local.Type != schemaformat.Avro { // the oldest registries know no other type, and refuse the field
		body.Type = w.local.Type
	}
	if err = errTooLarge; len(text) <= schemaformat.MaxSize {
		err = w.client.call(ctx, http.MethodPost, path, body, &s)
	}
	switch {
	case hasCode(err, codeNoSubject, codeNoSchema):
		return s, fmt.Errorf("subject %s does not have the schema of %s; register it, or turn on automatic registration: %w",
			subject, cmp.Or(w.local.Name, "this record"), err)
	case hasCode(err, codeIncompatible):
		return s, &IncompatibleError{subject, err}
	case err != nil:
		return s, fmt.Errorf("%s a schema under subject %s: %w", action, subject, err)
	}
	return s, nil
}

// AppendGUID appends the magic byte and the GUID of a schema to dst, for a record header.
func (c *Client) AppendGUID(ctx context.Context, dst []byte, id int, subject string) ([]byte, error) {
	s, ok := c.schemas.Get(scopedID{subject, schemaID{id: int32(id)}})
	if !ok {
		var err error
		if s, err = c.ByID(ctx, id, subject); err != nil {
			return dst, err
		}
	}
	if s.guid == nil {
		return dst, fmt.Errorf("the registry gives no GUID for schema %d; write the id as a prefix, not in a header", id)
	}
	return append(append(dst, magicGUID), s.guid...), nil
}

// parseGUID returns the 16 bytes of a GUID, or nil.
func parseGUID(text string) []byte {
	if b, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && len(b) == guidSize-1 {
		return b
	}
	return nil
}
