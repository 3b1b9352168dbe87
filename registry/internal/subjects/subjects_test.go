package subjects

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// A toy schema is a list of words. It reads a writer that has all its words. "!" is invalid, "?" is valid only for a
// lenient parse, "~" draws a warning, and "#" starts a comment, which is part of the text but not of the identity.
type toyFormat schemaformat.Type

type toy struct {
	schemaformat.Schema

	text  string
	words []string
}

func (f toyFormat) Type() schemaformat.Type { return schemaformat.Type(f) }

func (toyFormat) Parse(text string, refs []schemaformat.Source, lenient bool) (schemaformat.Schema, error) {
	if strings.Contains(text, "!") || strings.Contains(text, "?") && !lenient {
		return nil, errors.New("bad word")
	}
	code, _, _ := strings.Cut(text, "#")
	for _, r := range refs {
		code += " " + r.Text
	}
	return toy{text: strings.Join(strings.Fields(text), " "), words: strings.Fields(code)}, nil
}

func (t toy) Text() string       { return t.text }
func (t toy) Identity() string   { return strings.Join(t.words, " ") }
func (t toy) Normalized() string { return strings.Join(slices.Sorted(strings.FieldsSeq(t.text)), " ") }

func (t toy) Reads(writer schemaformat.Schema, o schemaformat.Options) (all []schemaformat.Difference) {
	for _, word := range t.words {
		if !slices.Contains(writer.(toy).words, word) && !o.Lenient {
			all = append(all, schemaformat.Difference{Rule: "MISSING", Path: word, Message: "no such word", Warning: word == "~"})
		}
	}
	return all
}

type world struct {
	*State

	t   *testing.T
	log []Record
}

func empty() *State {
	return New(Options{Formats: []schemaformat.Format{toyFormat(schemaformat.Protobuf), toyFormat(schemaformat.Avro)}})
}

func newWorld(t *testing.T) *world {
	t.Parallel()
	return &world{State: empty(), t: t}
}

func (w *world) apply(records ...Record) {
	w.t.Helper()
	for _, r := range records {
		if err := w.Apply(r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.log = append(w.log, records...)
}

// outcome is a result as text, or the code and the message of an error.
type outcome struct {
	t    *testing.T
	text string
}

func show(v any) string {
	switch v := v.(type) {
	case *Schema:
		return fmt.Sprintf("%s/%d=%d", v.Subject, v.Version, v.ID)
	case []*Schema:
		var all []string
		for _, s := range v {
			all = append(all, show(s))
		}
		return fmt.Sprint(all)
	case Config:
		return string(encode(v))
	}
	return fmt.Sprint(v)
}

func (w *world) get(v any, err error) outcome {
	if e := (*Error)(nil); errors.As(err, &e) {
		return outcome{w.t, fmt.Sprint(e.Code, " ", e.Message)}
	}
	return outcome{w.t, show(v)}
}

func (w *world) do(v any, records []Record, err error) outcome {
	w.t.Helper()
	w.apply(records...)
	return w.get(v, err)
}

func (o outcome) is(want string) {
	o.t.Helper()
	if o.text != want {
		o.t.Errorf("got %s, want %s", o.text, want)
	}
}

func (o outcome) fails(code int, parts ...string) {
	o.t.Helper()
	missing := func(part string) bool { return !strings.Contains(o.text, part) }
	if !strings.HasPrefix(o.text, fmt.Sprint(code, " ")) || slices.ContainsFunc(parts, missing) {
		o.t.Errorf("got %s, want error %d with %q", o.text, code, parts)
	}
}

func (w *world) add(subject, text string, refs ...Reference) outcome {
	w.t.Helper()
	return w.do(w.Register(subject, Request{Text: text, References: refs}))
}

func raw(key, value string) Record { return Record{Key: []byte(key), Value: []byte(value)} }

func stored(subject string, version, id int, text string, refs ...Reference) Record {
	return schemaRecord(Schema{Subject: subject, Version: version, ID: id, Text: text, References: refs})
}

func TestRegister(t *testing.T) {
	w := newWorld(t)
	w.add("s", "b a").is("s/1=1")
	w.add("s", "a").is("s/2=2")
	w.add("s", " b  a ").is("s/1=1") // although it is not compatible with the latest
	w.add("t", "a").is("t/1=2")
	w.add("s", "a c").fails(CodeIncompatible, `"s"`, "MISSING at c", "version 2")
	w.do(w.Register("s", Request{Text: "a c", Force: true})).is("s/3=3")
	w.do(w.Register("n", Request{Text: "c a", Normalize: true})).is("n/1=3")
	w.do(w.Register("s", Request{Text: "c", Version: 9})).fails(CodeInvalidSchema, "send 4")
	w.do(w.Register("s", Request{Text: "c", Version: 4})).is("s/4=4")
	w.do(w.Register("s", Request{Text: "c", Type: schemaformat.Protobuf})).fails(CodeIncompatible, "SCHEMA_TYPE_CHANGED")
	w.do(w.Register("s", Request{Text: "c", Type: "XML"})).fails(CodeInvalidSchema, "[AVRO PROTOBUF]")
	w.do(w.Register("p", Request{Text: "c # text", Type: schemaformat.Protobuf})).is("p/1=5")
	w.do(w.Register("q", Request{Text: "c", Type: schemaformat.Protobuf})).is("q/1=5")
	for _, text := range []string{"", "!", "?"} {
		w.add("s", text).fails(CodeInvalidSchema)
	}
	w.add("s", strings.Repeat("a", 10<<20)).fails(CodeTooLarge)
	for _, subject := range []string{"", "a\n", "\xff", "__GLOBAL", "__EMPTY", ":.__GLOBAL:a", ":.c:", ":*:", strings.Repeat("a", 5000)} {
		w.add(subject, "a").fails(CodeInvalidSubject)
	}
	w.get(w.Lookup("s", Request{Text: "b   a"}, false)).is("s/1=1")
	w.get(w.Lookup("s", Request{Text: "z"}, false)).fails(CodeSchemaNotFound)
	w.get(w.Lookup("s", Request{Text: "!"}, false)).fails(CodeInvalidSchema)
	w.get(w.Lookup("x", Request{Text: "a"}, false)).fails(CodeSubjectNotFound)
	w.get(w.Uses(2, "", Live)).is("[s/2=2 t/1=2]")
	w.get(w.Uses(9, "", Live)).fails(CodeSchemaNotFound)
	w.get(w.ByID(2, "t")).is("t/1=2")
	w.get(w.Version("s", 0, false)).fails(CodeInvalidVersion)
	w.get(w.Schemas("s", Live, true), nil).is("[s/4=4]")
	const md5OfA = "0cc175b9-c0f1-b6a8-31c3-99e269772661"
	w.get(w.ByGUID(strings.ToUpper(md5OfA))).is("s/2=2")
	w.get(w.GUIDUses(md5OfA), nil).is("[s/2=2 t/1=2]")
	w.get(w.ByGUID("x")).fails(CodeSchemaNotFound)
	w.apply(stored("last", 1, math.MaxInt32, "z"))
	w.add("u", "u").fails(CodeNotPermitted, "another context")
}

func TestLevels(t *testing.T) {
	w := newWorld(t)
	for level, want := range map[Level]string{ // the versions are "a" and "a b" or the reverse
		None: "yyyy", Backward: "yyyn", BackwardTransitive: "ynyn", Forward: "nyyy", ForwardTransitive: "nyny",
		Full: "nyyn", FullTransitive: "nnnn",
	} {
		got := ""
		for i, c := range [][3]string{{"a", "a b", "a a"}, {"a", "a b", "b a"}, {"a b", "a", "a a"}, {"a b", "a", "b a"}} {
			subject := fmt.Sprint(level, i)
			w.apply(stored(subject, 1, 1, c[0]), stored(subject, 2, 2, c[1]))
			w.do(w.SetConfig(subject, Config{Level: level}))
			verdict, _ := w.Check(subject, ByLevel, Request{Text: c[2]})
			got += map[bool]string{true: "y", false: "n"}[verdict.Compatible]
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", level, got, want)
		}
	}
	w.add("s", "a")
	w.get(w.Check("s", 1, Request{Text: "a ~"})).is("{true [warning: MISSING at ~: no such word (the new schema reading data of version 1)]}")
	w.get(w.Check("none", Latest, Request{Text: "a"})).is("{true []}")
	w.get(w.Check("none", 1, Request{Text: "a"})).fails(CodeVersionNotFound)
	w.get(w.Check("s", 2, Request{Text: "a"})).fails(CodeVersionNotFound)
	w.get(w.Check("s", 1, Request{Text: "!"})).fails(CodeInvalidSchema)
	w.add("s", strings.Repeat("b ", 500)).fails(CodeIncompatible, "and more")
	w.do(w.SetConfig("s", Config{CompatibilityPolicy: "lenient"}))
	w.add("s", "b").is("s/2=4")
	w.apply(stored("broken", 1, 9, "!"))
	w.add("broken", "a").fails(CodeIncompatible, "UNREADABLE_VERSION")
}

func TestConfigs(t *testing.T) {
	w := newWorld(t)
	yes, target := true, "s"
	w.get(w.Config("s", false)).fails(CodeNoConfig)
	w.do(w.DeleteConfig("s")).fails(CodeSubjectNotFound)
	w.do(w.SetConfig("s", Config{Level: "x"})).fails(CodeInvalidLevel)
	w.do(w.SetConfig("s", Config{CompatibilityPolicy: "x"})).fails(CodeInvalidLevel)
	w.do(w.SetConfig("", Config{Alias: &target})).fails(CodeInvalidSubject)
	w.do(w.SetConfig(":.__GLOBAL:", Config{Level: "full"})).is(`{"compatibilityLevel":"FULL"}`)
	w.do(w.SetConfig("", Config{Level: None}))
	w.do(w.SetConfig("", Config{Normalize: &yes}))
	w.get(w.Config("s", true)).is(`{"normalize":true,"compatibilityLevel":"NONE"}`)
	w.get(w.Config(":.c:s", true)).is(`{"compatibilityLevel":"FULL"}`)
	w.add("s", "b a").is("s/1=1")
	w.do(w.SetConfig("alias", Config{Alias: &target}))
	w.add("alias", "a b").is("s/1=1")
	w.get(w.Aliases("s"), nil).is("[alias]")
	w.do(w.DeleteConfig(""))
	w.get(w.Config("", false)).is(`{"compatibilityLevel":"FULL"}`)
}

func TestDeletes(t *testing.T) {
	w := newWorld(t)
	w.add("s", "a b")
	w.add("s", "a")
	w.do(w.SetConfig("s", Config{Level: None}))
	w.do(w.DeleteVersion("x", 1, false)).fails(CodeSubjectNotFound)
	w.do(w.DeleteVersion("s", 3, false)).fails(CodeVersionNotFound)
	w.do(w.DeleteVersion("s", 2, true)).fails(CodeVersionNotDeleted)
	w.do(w.DeleteVersion("s", Latest, false)).is("2")
	w.do(w.DeleteVersion("s", 2, false)).fails(CodeVersionDeleted)
	w.get(w.Version("s", Latest, false)).is("s/1=1")
	w.get(w.ByID(2, "")).is("s/2=2")
	w.get(w.Lookup("s", Request{Text: "a"}, true)).is("s/2=2")
	w.add("s", "a").is("s/3=2")
	w.get(w.Versions("s", All)).is("[s/1=1 s/3=2]")
	w.do(w.DeleteSubject("x", false)).fails(CodeSubjectNotFound)
	w.do(w.DeleteSubject("s", true)).fails(CodeSubjectNotDeleted)
	w.do(w.DeleteSubject("s", false)).is("[1 3]")
	w.do(w.DeleteSubject("s", false)).fails(CodeSubjectDeleted)
	w.get(w.Versions("s", Live)).fails(CodeSubjectNotFound)
	w.get(fmt.Sprint(w.Subjects("", Live), w.Subjects("", DeletedOnly)), nil).is("[] [s]")
	w.do(w.DeleteSubject("s", true)).is("[1 3]")
	w.get(w.ByID(2, "")).fails(CodeSchemaNotFound)
	w.get(w.Config("s", false)).fails(CodeNoConfig)
	w.add("s", "a").is("s/1=3")
}

func TestReferences(t *testing.T) {
	w := newWorld(t)
	w.add("base", "x")
	w.add("left", "l", Reference{"B", "base", Latest})
	w.add("right", "r", Reference{"B", "base", 1})
	w.add("top", "t", Reference{"L", "left", 1}, Reference{"R", "right", 1}).is("top/1=4")
	w.get(w.Lookup("top", Request{Text: "t x l r"}, false)).is("top/1=4")
	w.get(w.ReferencedBy("base", 1, Live)).is("[2 3]")
	w.get(w.ReferencedBy("base", 2, Live)).fails(CodeVersionNotFound)
	w.add("s", "s", Reference{"B", "base", 2}).fails(CodeInvalidSchema, "does not exist")
	w.add(":.c:s", "s", Reference{"B", "base", 1}).fails(CodeInvalidSchema, ":.c:base")
	w.do(w.Register("s", Request{Text: "s", Type: schemaformat.Protobuf, References: []Reference{{"B", "base", 1}}})).fails(CodeInvalidSchema)
	w.do(w.DeleteSubject("left", false)).fails(CodeReferenced, "'top'")
	w.do(w.DeleteSubject("top", false))
	w.do(w.DeleteSubject("left", false)).is("[1]")
	w.do(w.DeleteSubject("left", true)).fails(CodeReferenced)
	w.do(w.SetMode("left", Import, false)).fails(CodeNotPermitted, "'top'")
	w.add("s", "s", Reference{"L", "left", 1}).fails(CodeInvalidSchema, "deleted")
	w.add("left", "l", Reference{"B", "base", 1})
	w.get(w.Versions("left", All)).is("[left/1=2 left/2=2]")

	w.apply(stored("a", 1, 10, "a", Reference{"B", "b", 1}), stored("b", 1, 11, "b", Reference{"A", "a", 1}))
	w.add("s", "s", Reference{"A", "a", 1}).fails(CodeInvalidSchema, "circle")
	var wide []Reference
	for i := 1; i <= schemaformat.MaxReferences+1; i++ {
		wide = append(wide, Reference{fmt.Sprint(i), "base", 1})
		w.apply(stored(fmt.Sprint("chain", i), 1, 100+i, "c", Reference{fmt.Sprint(i), fmt.Sprint("chain", i+1), 1}))
	}
	w.add("s", "s", Reference{"C", "chain1", 1}).fails(CodeInvalidSchema, "deep")
	w.add("s", "s", wide...).fails(CodeInvalidSchema, "limit")
}

func TestModesAndImports(t *testing.T) {
	w := newWorld(t)
	put := func(subject, text string, id, version int) outcome {
		return w.do(w.Register(subject, Request{Text: text, ID: id, Version: version}))
	}
	w.add("s", "a")
	w.get(w.Mode("s", false)).fails(CodeNoMode)
	w.do(w.DeleteMode("s", false)).fails(CodeSubjectNotFound)
	w.do(w.SetMode("", "x", false)).fails(CodeInvalidMode)
	w.do(w.SetMode("s", ReadWrite, false))
	w.do(w.SetMode("", "readonly_override", false)).is("READONLY_OVERRIDE")
	w.add("s", "a").is("s/1=1")
	w.add("s", "b").fails(CodeNotPermitted)
	w.do(w.DeleteSubject("s", false)).fails(CodeNotPermitted)
	w.do(w.SetConfig("s", Config{Level: None})).fails(CodeNotPermitted)
	w.do(w.DeleteMode("", true))
	w.get(w.Mode("s", false)).fails(CodeNoMode)
	put("t", "b", 7, 0).fails(CodeNotPermitted, "not in import mode")
	w.do(w.SetMode("", Import, false)).fails(CodeNotPermitted, "force")
	w.do(w.SetMode("", Import, true))
	w.add("t", "b").fails(CodeNotPermitted, "send an id")
	put("t", "b ?", 7, 5).is("t/5=7")
	put("t", "c", 3, 2).is("t/2=3")
	put("u", "c", 3, 0).is("u/1=3")
	put("t", "d", 7, 6).fails(CodeNotPermitted, "another schema")
	put("t", "d", 8, 5).fails(CodeNotPermitted, "has the id 7")
	w.do(w.Register("p", Request{Type: schemaformat.Protobuf, Text: "a  b", ID: 4}))
	w.get(w.ByGUID((&Schema{Text: "a  b"}).guid())).is("p/1=4")
	w.do(w.SetMode("", ReadWrite, false))
	w.add("t", "b ?").is("t/5=7")
	w.add("t", "b").is("t/6=8")
	w.do(w.DeleteSubject("t", false))
	w.do(w.SetMode("t", Import, false))
	w.get(w.Versions("t", All)).fails(CodeSubjectNotFound)
}

func TestContexts(t *testing.T) {
	w := newWorld(t)
	w.add(":.:s", "a").is("s/1=1")
	w.add(Qualify(".c", "t"), "b").is(":.c:t/1=1")
	w.get(w.Contexts(), nil).is("[. .c]")
	w.get(fmt.Sprint(w.Subjects("", Live), w.Subjects(":.c:", Live), w.Subjects(":*:", Live)), nil).is("[s] [:.c:t] [:.c:t s]")
	w.get(w.ByID(1, "")).is("s/1=1")
	w.get(w.ByID(1, "t")).is(":.c:t/1=1")
	w.get(w.ByID(1, ":.c:")).is(":.c:t/1=1")
	w.get(w.Version("t", 1, false)).is(":.c:t/1=1")
	w.get(w.Version(":.:t", 1, false)).fails(CodeSubjectNotFound)
	w.get(w.DeleteContext(".c")).fails(CodeContextNotEmpty)
	w.do(w.DeleteSubject(":.c:t", false))
	w.do(w.DeleteSubject(":.c:t", true))
	w.get(w.DeleteContext(".c")).is("[]")
	w.get(w.Contexts(), nil).is("[.]")
}

func TestContracts(t *testing.T) {
	w := newWorld(t)
	put := func(text, metadata, rules string) outcome {
		return w.do(w.Register("s", Request{Text: text, Metadata: json.RawMessage(metadata), RuleSet: json.RawMessage(rules)}))
	}
	group := "major"
	w.do(w.SetConfig("s", Config{CompatibilityGroup: &group, OverrideRuleSet: json.RawMessage(`{"domainRules":[{"name":"r","expr":"2"}]}`)}))
	put("a b", `{"properties":{"major":"1"},"tags":null}`, `{"domainRules":[{"name":"r","expr":"1"},{"name":"q"}]}`).is("s/1=1")
	put("a", "null", "null").is("s/2=2")
	v, _ := w.Version("s", 2, false)
	w.get(string(v.Metadata)+string(v.RuleSet), nil).is(`{"properties":{"major":"1"}}{"domainRules":[{"name":"q"},{"expr":"2","name":"r"}]}`)
	put("z", `{"properties":{"major":"2"}}`, "").is("s/3=3")
	put("", `{"properties":{"major":"3"}}`, "").is("s/4=4")
	put("a", "", "").is("s/2=2")
	w.get(w.WithMetadata("s", map[string]string{"major": "1"}, false)).is("s/2=2")
	w.get(w.WithMetadata("s", map[string]string{"major": "9"}, false)).fails(CodeSchemaNotFound)
	put("a", "7", "").fails(CodeInvalidSchema, "metadata")
	put("a", "", "[]").fails(CodeInvalidRuleSet)
	put("a", "", `{"domainRules":[{"name":"r"},{"name":"r"}]}`).fails(CodeInvalidRuleSet)
}

func TestRecordsOfOtherRegistries(t *testing.T) {
	w := newWorld(t)
	const oldKey = `{"subject":"s","version":1,"magic":0,"keytype":"SCHEMA"}`
	w.apply(
		raw(oldKey, `{"subject":"s","version":1,"id":5,"schema":"a","deleted":false,"offset":3,"metadata":null}`),
		raw(`{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}`, `{"subject":"s","version":2}`),
		stored("s", 2, 6, "b"), stored("twice", 1, 6, "c"),
		raw(`{"keytype":"CONFIG","magic":0}`, `{"compatibilityLevel":"NONE"}`),
		raw(`{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}`, `{}`),
		Record{Key: []byte(`{"keytype":"NOOP","magic":0}`), Foreign: true},
	)
	for _, r := range []Record{
		raw("x", "{}"), raw(oldKey, `{"id":9,"schema":1}`), raw(oldKey, "{}"), raw(`{"keytype":"MODE"}`, "x"),
		raw(`{"keytype":"DELETE_SUBJECT"}`, "x"), raw(`{"keytype":"NOOP","subject":"weir-max-id:."}`, "x"),
	} {
		if w.Apply(r) == nil {
			t.Errorf("applied %s %s", r.Key, r.Value)
		}
	}
	w.get(w.Versions("s", Live)).is("[s/2=6]")
	w.get(w.Mode("", false)).is("READONLY")
	w.add("t", "b").fails(CodeNotPermitted, "--take-over")
	w.do(w.SetMode("", ReadWrite, true)).fails(CodeNotPermitted, "--take-over")
	w.apply(w.TakeOver()...)
	w.add("t", "b").is("t/1=10") // neither the ambiguous id nor that of the damaged record
	_, records, _ := w.DeleteVersion("s", 1, true)
	w.get(fmt.Sprintf("%s %s", records[1].Key, records[2].Key), nil).is(`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1} ` + oldKey)
	w.apply(raw(`{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}`, `{"subject":"s"}`))
	w.get(w.Versions("s", All)).is("[s/2=6]")
}

func TestRecordsOfRedpanda(t *testing.T) {
	t.Parallel()
	for _, shift := range []int64{0, 10, -10} { // a copy of the topic has other offsets
		w := &world{State: empty(), t: t}
		write := func(offset int64, key, value string) {
			r := raw(key, value)
			r.Offset = offset + shift
			w.apply(r)
		}
		write(20, `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":20,"node":0}`, `{"id":1,"schema":"winner"}`)
		write(21, `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":20,"node":1}`, `{"id":1,"schema":"loser"}`)
		write(22, `{"keytype":"SCHEMA","subject":"b","version":1,"magic":1,"seq":22,"node":1}`, `{"id":2,"schema":"x"}`)
		write(23, `{"keytype":"DELETE_SUBJECT","subject":"b","magic":0,"seq":23,"node":0}`, `{"subject":"b"}`)
		w.get(w.Lookup("a", Request{Text: "winner"}, false)).is("a/1=1")
		w.get(w.Subjects("", DeletedOnly), nil).is("[b]")
	}
}

func TestTakeOverDeletesOrphanedKeys(t *testing.T) {
	w := newWorld(t)
	w.apply(
		raw(`{"keytype":"SCHEMA","subject":"gone","version":1,"magic":0}`, `{"id":1,"schema":"a"}`),
		raw(`{"keytype":"SCHEMA","subject":"kept","version":1,"magic":0}`, `{"id":2,"schema":"b"}`),
		Record{Key: encodeKey(keySchema, "gone", 1), Foreign: true},
	)
	w.apply(w.TakeOver()...)
	replayed := &world{State: empty(), t: t}
	replayed.apply(slices.Delete(w.log, 2, 3)...) // compaction has removed the other registry's tombstone
	replayed.get(replayed.Subjects("", All), nil).is("[kept]")
}

func TestNormalizedLookupFindsAVersionThatIsNot(t *testing.T) {
	w := newWorld(t)
	w.add("s", "b c a").is("s/1=1")
	w.get(w.Lookup("s", Request{Text: "c b a", Normalize: true}, false)).is("s/1=1")
	w.get(w.Lookup("s", Request{Text: "c b", Normalize: true}, false)).fails(CodeSchemaNotFound)
	w.get(w.Lookup("s", Request{Text: "a b c"}, false)).fails(CodeSchemaNotFound)
}

func (s *State) summary() string {
	return string(encode([]any{s.Schemas(":*:", All, false), s.configs, s.modes, s.maxIDs}))
}

// compact removes some superseded records and, as Kafka does later, tombstones that have nothing left before them.
func compact(log []Record, random *rand.Rand) []Record {
	last, left := map[string]int{}, map[string]bool{}
	for i, r := range log {
		last[string(r.Key)] = i
	}
	var kept []Record
	for i, r := range log {
		removable := last[string(r.Key)] > i || r.Value == nil && !left[string(r.Key)]
		if !removable || random.IntN(4) == 0 {
			kept, left[string(r.Key)] = append(kept, r), true
		}
	}
	return kept
}

func TestCompactionChangesNothing(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		w, random, meanings := &world{State: empty(), t: t}, rand.New(rand.NewPCG(seed, 0)), map[string]string{}
		for range 100 {
			subject, before := []string{"a", "b", ":.c:a"}[random.IntN(3)], w.Clone()
			unchanged := before.summary()
			switch random.IntN(6) {
			case 0:
				w.do(w.DeleteVersion(subject, 1+random.IntN(3), random.IntN(2) == 0))
			case 1, 2:
				w.do(w.DeleteSubject(subject, random.IntN(2) == 0))
			case 3:
				w.do(w.SetConfig(subject, Config{Level: Full}))
			default:
				v, records, _ := w.Register(subject, Request{Text: fmt.Sprint(random.IntN(8)), Force: true})
				w.apply(records...)
				id := fmt.Sprint(contextOf(subject), v.ID)
				if known, ok := meanings[id]; ok && known != v.Text {
					t.Fatalf("seed %d: the id %s means %s and %s", seed, id, known, v.Text)
				}
				meanings[id] = v.Text
			}
			if before.summary() != unchanged {
				t.Fatalf("seed %d: a clone has changed", seed)
			}
		}
		replayed := &world{State: empty(), t: t}
		replayed.apply(compact(w.log, random)...)
		replayed.get(replayed.summary(), nil).is(w.summary())

		lossy := &world{State: empty(), t: t} // not even an arbitrary subset stops the replay
		lossy.apply(slices.DeleteFunc(w.log, func(Record) bool { return random.IntN(2) == 0 })...)
	}
}

func TestSchemaThatAnotherRegistryPrintedKeepsItsID(t *testing.T) {
	w := newWorld(t)
	w.options.Fingerprints = new(sync.Map)
	base := Reference{"B", "base", 1}
	w.apply(
		stored("top", 1, 1, "t  u", base), stored("base", 1, 2, "x"), // compaction may leave a reference after its user
		stored("copy", 1, 9, "a   b"), stored("a", 1, 3, "a  b"), stored("broken", 1, 4, "!"), stored(":.c:a", 1, 1, "c  d"),
		schemaRecord(Schema{Subject: "p", Version: 1, ID: 5, Type: schemaformat.Protobuf, Text: "p # as printed there"}),
		stored("one", 1, 6, "e  f"), stored("other", 1, 6, "g"),
		Record{Key: []byte(`{"keytype":"NOOP","magic":0}`), Foreign: true},
	)
	w.apply(w.TakeOver()...)
	w.do(w.DeleteSubject("a", false)) // the record is now this registry's, and the text is not
	w.add("new-a", "a b").is("new-a/1=3")
	w.add("new-a", "a b").is("new-a/1=3")
	w.add("new-top", "t u", base).is("new-top/1=1")
	w.do(w.Register("new-p", Request{Text: "p", Type: schemaformat.Protobuf})).is("new-p/1=5")
	w.add("no-reference", "t u").is("no-reference/1=10")
	w.add("other-context", "c d").is("other-context/1=11")
	w.add("other-type", "p").is("other-type/1=12")
	w.add("ambiguous", "e f").is("ambiguous/1=13")
	w.do(w.Register("contract", Request{Text: "a b", Metadata: json.RawMessage(`{"properties":{"k":"v"}}`)})).is("contract/1=14")
}

func TestVersionOfADanglingReferenceIsNotAssigned(t *testing.T) {
	w := newWorld(t)
	w.apply(stored("top", 1, 1, "t", Reference{"A", "base", 1}, Reference{"B", "base", 2}, Reference{"C", "base", 4}))
	w.do(w.Register("base", Request{Text: "x", Version: 1})).fails(CodeInvalidSchema, "send 3")
	w.add("base", "x").is("base/3=2")
	w.do(w.SetMode("base", Import, true))
	w.do(w.Register("base", Request{Text: "y", ID: 7})).is("base/5=7")
	w.do(w.Register("base", Request{Text: "lost", ID: 8, Version: 1})).is("base/1=8") // the way to repair it
}
