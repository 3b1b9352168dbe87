package acl

import "iter"

// Set is an immutable set of ACLs, indexed by resource, principal and host. The zero value is empty. It is safe for
// concurrent use, and a changed set shares almost all of its memory with the original.
type Set struct {
	byType [User + 1]*tree[named]
	len    int
}

// named holds the ACLs that have one resource name.
type named struct{ literal, prefixed *principals }

// principals holds the ACLs of one Resource, by principal and then by host.
type principals = tree[*tree[*entry]]

// entry holds the ACLs that differ only in their operation and permission.
type entry struct {
	resource        Resource
	principal, host string
	allowed, denied operations
}

// operations is a set of operations, one bit each.
type operations uint32

func (n *named) of(p Pattern) **principals {
	if p == Prefixed {
		return &n.prefixed
	}
	return &n.literal
}

func (e *entry) of(p Permission) *operations {
	if p == Allow {
		return &e.allowed
	}
	return &e.denied
}

func (e *entry) binding(op Operation, p Permission) Binding {
	return Binding{Resource: e.resource, Principal: e.principal, Host: e.host, Operation: op, Permission: p}
}

// Len returns the number of ACLs.
func (s *Set) Len() int { return s.len }

// Has reports whether the set contains an ACL.
func (s *Set) Has(b Binding) bool {
	if b.Validate() != nil {
		return false
	}
	n := lookup(s.byType[b.Type], b.Name)
	e := lookup(lookup(*n.of(b.Pattern), b.Principal), b.Host)
	return e != nil && *e.of(b.Permission)&(1<<b.Operation) != 0
}

// With returns the set with an ACL added, or the error of Validate.
func (s *Set) With(b Binding) (Set, error) {
	if err := b.Validate(); err != nil || s.Has(b) {
		return *s, err
	}
	return s.toggle(b, 1), nil
}

// Without returns the set with an ACL removed, and reports whether it was there.
func (s *Set) Without(b Binding) (Set, bool) {
	if !s.Has(b) {
		return *s, false
	}
	return s.toggle(b, -1), true
}

// toggle adds an ACL that is missing, or removes one that is present.
func (s *Set) toggle(b Binding, growth int) Set {
	n := lookup(s.byType[b.Type], b.Name)
	byPrincipal := n.of(b.Pattern)
	byHost := lookup(*byPrincipal, b.Principal)
	e := &entry{resource: b.Resource, principal: b.Principal, host: b.Host}
	if old := lookup(byHost, b.Host); old != nil {
		*e = *old
	}
	if *e.of(b.Permission) ^= 1 << b.Operation; e.allowed|e.denied == 0 {
		e = nil
	}
	*byPrincipal = withValue(*byPrincipal, b.Principal, withValue(byHost, b.Host, e))
	next := *s
	next.byType[b.Type] = withValue(s.byType[b.Type], b.Name, n)
	next.len += growth
	return next
}

// Select returns the ACLs that a filter selects. They are ordered by resource type, name, pattern type, principal, host,
// permission and operation.
func (s *Set) Select(f Filter) []Binding {
	var selected []Binding
	for t := Topic; t <= User; t++ {
		for n := range s.candidates(t, f) {
			for _, byPrincipal := range []*principals{n.literal, n.prefixed} {
				for byHost := range matching(byPrincipal, f.Principal) {
					for e := range matching(byHost, f.Host) {
						selected = e.appendSelected(selected, f)
					}
				}
			}
		}
	}
	return selected
}

// candidates iterates over the names of a type whose ACLs a filter may select.
func (s *Set) candidates(t ResourceType, f Filter) iter.Seq[named] {
	return func(yield func(named) bool) {
		switch {
		case f.Type != AnyResource && f.Type != t:
		case f.Name != nil && f.Pattern != Match:
			yield(lookup(s.byType[t], *f.Name))
		default:
			walk(s.byType[t], "", func(_ string, n named) bool { return yield(n) })
		}
	}
}

func (e *entry) appendSelected(selected []Binding, f Filter) []Binding {
	for p := Deny; p <= Allow; p++ {
		for op := All; op <= TwoPhaseCommit; op++ {
			if *e.of(p)&(1<<op) != 0 && f.Selects(e.binding(op, p)) {
				selected = append(selected, e.binding(op, p))
			}
		}
	}
	return selected
}
