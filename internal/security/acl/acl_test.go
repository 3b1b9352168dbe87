package acl

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func binding(p Permission, principal string, op Operation, pattern Pattern, name string) Binding {
	return Binding{Resource: Resource{Topic, pattern, name}, Principal: principal, Host: Wildcard, Operation: op, Permission: p}
}

func setOf(tb testing.TB, acls ...Binding) *Set {
	tb.Helper()
	var s Set
	for _, b := range acls {
		var err error
		if s, err = s.With(b); err != nil {
			tb.Fatal(err)
		}
	}
	return &s
}

// model is the naive evaluator: it looks at every ACL for every question.
type model map[Binding]bool

func covers(b Binding, t ResourceType, name string) bool {
	return b.Type == t && (b.Pattern == Literal && (b.Name == name || b.Name == "*") ||
		b.Pattern == Prefixed && strings.HasPrefix(name, b.Name))
}

func concerns(b Binding, r Request) bool {
	host := map[string]string{"10.0.0.1": "10.0.0.1", "::ffff:10.0.0.1": "10.0.0.1", "::1": "0:0:0:0:0:0:0:1"}[r.Host]
	return (b.Principal == r.Principal || b.Principal == "User:*") && (b.Host == "*" || b.Host == host)
}

func matches(b Binding, r Request) bool {
	implied := r.Operation == Describe && slices.Contains([]Operation{Read, Write, Delete, Alter}, b.Operation) ||
		r.Operation == DescribeConfigs && b.Operation == AlterConfigs
	return covers(b, r.Type, r.Name) && concerns(b, r) &&
		(b.Operation == All || b.Operation == r.Operation || implied && b.Permission == Allow)
}

func (m model) any(f func(Binding) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(m)), f)
}

func (m model) decide(p *Policy, r Request) Reason {
	switch {
	case slices.Contains(p.SuperUsers, r.Principal):
		return SuperUser
	case m.any(func(b Binding) bool { return b.Permission == Deny && matches(b, r) }):
		return DeniedByACL
	case m.any(func(b Binding) bool { return matches(b, r) }):
		return AllowedByACL
	case p.AllowIfNoACL && !m.any(func(b Binding) bool { return covers(b, r.Type, r.Name) }):
		return Unprotected
	}
	return NotAllowed
}

func (m model) allowsAny(p *Policy, r Request) bool {
	is := func(b Binding, permission Permission) bool {
		return b.Permission == permission && b.Type == r.Type && concerns(b, r) && (b.Operation == All || b.Operation == r.Operation)
	}
	r.Name = "hardcode"
	return m.decide(p, r) >= AllowedByACL || m.any(func(allow Binding) bool {
		return is(allow, Allow) && !m.any(func(deny Binding) bool {
			everything := Resource{r.Type, Literal, "*"}
			return is(deny, Deny) && (deny.Resource == everything || deny.Resource == allow.Resource ||
				allow.Resource != everything && deny.Pattern == Prefixed && strings.HasPrefix(allow.Name, deny.Name))
		})
	})
}

func pick[T any](t *rapid.T, values ...T) T { return rapid.SampledFrom(values).Draw(t, "") }

func someName(t *rapid.T) string { return pick(t, "a", "ab", "abc", "abd", "b", "*", "*a", "hard") }

func someOperation(t *rapid.T) Operation {
	return pick(t, Read, Describe, All, Write, Delete, Alter, Create, DescribeConfigs, AlterConfigs)
}

func someBinding(t *rapid.T) Binding {
	return Binding{
		Resource:  Resource{pick(t, Topic, Topic, Group), pick(t, Literal, Prefixed), someName(t)},
		Principal: pick(t, "User:a", "User:*", "User:ab", "Group:*"), Host: pick(t, "*", "*", "10.0.0.1", "0:0:0:0:0:0:0:1", "::1", ""),
		Operation: someOperation(t), Permission: pick(t, Allow, Allow, Deny),
	}
}

func (m model) checkRequest(t *rapid.T, s *Set) {
	p := &Policy{SuperUsers: []string{"User:root"}, AllowIfNoACL: pick(t, false, true)}
	r := Request{
		pick(t, "User:a", "User:ab", "User:b", "User:root"), pick(t, "10.0.0.1", "::ffff:10.0.0.1", "::1"),
		someOperation(t), pick(t, Topic, Group), someName(t) + pick(t, "", "x"),
	}
	d := p.Decide(s, r)
	if want := m.decide(p, r); d.Reason != want {
		t.Fatalf("%+v: reason %d (%s), want %d", r, d.Reason, d.Rule(), want)
	}
	if b, ok := d.ACL(); ok != (d.Reason == AllowedByACL || d.Reason == DeniedByACL) || ok && (!m[b] || !matches(b, r)) {
		t.Fatalf("%+v: decided by %v", r, b)
	}
	if got, want := p.AllowsAny(s, r), m.allowsAny(p, r); got != want {
		t.Fatalf("%+v: AllowsAny is %t", r, got)
	}
}

func (m model) checkContents(t *rapid.T, s *Set) {
	all := s.Select(Everything())
	if len(all) != len(m) || s.Len() != len(m) || slices.ContainsFunc(all, func(b Binding) bool { return !m[b] || !s.Has(b) }) {
		t.Fatalf("the set has %v, want %v", all, m)
	}
	f := Everything()
	f.Type, f.Pattern, f.Name = pick(t, AnyResource, Topic), pick(t, AnyPattern, Match, Literal, Prefixed), new(someName(t))
	b := pick(t, append(slices.Clip(all), someBinding(t))...)
	f.Name, f.Principal, f.Host = pick(t, f.Name, nil), pick(t, &b.Principal, nil), pick(t, &b.Host, nil)
	if got, want := s.Select(f), slices.DeleteFunc(all, func(b Binding) bool { return !f.Selects(b) }); !slices.Equal(got, want) {
		t.Fatalf("%+v selects %v, want %v", f, got, want)
	}
}

// TestSetAgreesWithNaiveEvaluator also checks that a change leaves the earlier set as it was.
func TestSetAgreesWithNaiveEvaluator(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s, m := Set{}, model{}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			before, earlier, b := s, maps.Clone(m), someBinding(t)
			if pick(t, false, false, true) {
				b = pick(t, append(s.Select(Everything()), b)...)
				var found bool
				if s, found = s.Without(b); found != m[b] {
					t.Fatalf("Without(%v) reports %t", b, found)
				}
				delete(m, b)
			} else {
				s, _ = s.With(b)
				m[b] = true
			}
			earlier.checkContents(t, &before)
			for range 3 {
				m.checkRequest(t, &s)
			}
		}
		for b := range m {
			s, _ = s.Without(b)
		}
		if s != (Set{}) {
			t.Fatalf("an emptied set keeps memory: %+v", s)
		}
	})
}

func TestOnlySuperUsersPassBeforeACLsAreLoaded(t *testing.T) {
	t.Parallel()
	p := Policy{SuperUsers: []string{"User:root"}, AllowIfNoACL: true}
	for principal, want := range map[string]bool{"User:root": true, "User:a": false} {
		r := Request{Principal: principal, Operation: Read, Type: Topic, Name: "t"}
		if p.Decide(nil, r).Allowed() != want || p.AllowsAny(nil, r) != want {
			t.Errorf("%s: want %t", principal, want)
		}
	}
}

func TestFormatHostWritesJavaForm(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"10.0.0.1": "10.0.0.1", "::1": "0:0:0:0:0:0:0:1", "::ffff:1.2.3.4": "1.2.3.4", "*": "*", "no:address": "no:address",
		"2001:DB8::0a:1": "2001:db8:0:0:0:0:a:1", "fe80::1%eth0": "fe80:0:0:0:0:0:0:1",
	} {
		if got := FormatHost(address); got != want {
			t.Errorf("%s: %s, want %s", address, got, want)
		}
	}
}

func TestFilterPatterns(t *testing.T) {
	t.Parallel()
	s := setOf(t, binding(Allow, "User:a", Read, Literal, "*"), binding(Allow, "User:*", All, Prefixed, "a"),
		binding(Deny, "User:a", Read, Literal, "ab"), binding(Allow, "User:a", Read, Prefixed, "ab"),
		binding(Allow, "User:a", Read, Literal, "b"))
	for want, change := range map[string]func(*Filter){
		"*:literal a:prefixed ab:literal ab:prefixed": func(f *Filter) { f.Pattern, f.Name = Match, new("ab") },
		"ab:literal ab:prefixed":                      func(f *Filter) { f.Name = new("ab") },
		"a:prefixed ab:prefixed":                      func(f *Filter) { f.Pattern = Prefixed },
		"*:literal":                                   func(f *Filter) { f.Pattern, f.Name = Literal, new("*") },
		"a:prefixed":                                  func(f *Filter) { f.Operation = All },
		"ab:literal":                                  func(f *Filter) { f.Permission = Deny },
		"*:literal ab:literal ab:prefixed b:literal":  func(f *Filter) { f.Pattern, f.Principal = Match, new("User:a") },
		"": func(f *Filter) { f.Host = new("10.0.0.1") },
	} {
		f := Everything()
		change(&f)
		var got []string
		for _, b := range s.Select(f) {
			got = append(got, b.Name+":"+b.Pattern.String())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v selects %v, want %s", f, got, want)
		}
	}
}

func TestParseSuperUsers(t *testing.T) {
	t.Parallel()
	if got, err := ParseSuperUsers(" User:a ;;User:CN=b,O=c;"); err != nil || !slices.Equal(got, []string{"User:a", "User:CN=b,O=c"}) {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := ParseSuperUsers("User:a;b"); err == nil {
		t.Error("a principal without a type was accepted")
	}
}

// largeSets returns sets of n ACLs of different shapes, each of which lets User:user-77 write to topic-77.
func largeSets(tb testing.TB, n int) map[string]*Set {
	tb.Helper()
	sets := map[string]*Set{}
	for shape, of := range map[string]func(user, topic string) Binding{
		"literal":   func(user, topic string) Binding { return binding(Allow, user, Write, Literal, topic) },
		"prefixed":  func(user, topic string) Binding { return binding(Allow, user, Write, Prefixed, topic) },
		"one topic": func(user, _ string) Binding { return binding(Allow, user, Write, Literal, "topic-77") },
		"wildcard":  func(user, _ string) Binding { return binding(Allow, user, Write, Literal, "*") },
	} {
		var acls []Binding
		for i := range n {
			acls = append(acls, of(fmt.Sprint("User:user-", i), fmt.Sprint("topic-", i)))
		}
		sets[shape] = setOf(tb, acls...)
	}
	return sets
}

func TestCostDoesNotGrowWithTheSet(t *testing.T) { //nolint:paralleltest // it counts allocations
	var p Policy
	for shape, s := range largeSets(t, 2000) {
		r := Request{"User:user-77", "2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff", Write, Topic, "topic-77"}
		if n := testing.AllocsPerRun(10, func() { p.Decide(s, r) }); n > 0 || !p.Decide(s, r).Allowed() {
			t.Errorf("%s: %v allocations, %s", shape, n, p.Decide(s, r).Rule())
		}
		if n := testing.AllocsPerRun(10, func() { _, _ = s.With(binding(Deny, "User:user-1234", Read, Literal, "topic-77")) }); n > 50 {
			t.Errorf("%s: a change makes %v allocations", shape, n)
		}
	}
}

func BenchmarkDecide(b *testing.B) {
	p := Policy{SuperUsers: []string{"User:admin", "User:broker"}}
	for shape, s := range largeSets(b, 10_000) {
		b.Run(shape, func(b *testing.B) {
			for b.Loop() {
				p.Decide(s, Request{"User:user-77", "10.0.0.1", Write, Topic, "topic-77"})
			}
		})
	}
}
