package acl

import (
	"math/bits"
	"slices"
	"strings"
)

// Policy holds the broker configs that take part in a decision.
type Policy struct {
	SuperUsers []string // super.users
	// AllowIfNoACL is allow.everyone.if.no.acl.found. It opens a resource only while no ACL at all applies to it, whatever
	// that ACL's principal, host, operation and permission.
	AllowIfNoACL bool
}

// Request is an operation that a client wants to perform.
type Request struct {
	Principal string
	Host      string // the client's IP address, in any form
	Operation Operation
	Type      ResourceType
	Name      string
}

// Reason is the kind of rule that decided a request.
type Reason int8

// The reasons for a decision.
const (
	NotLoaded  Reason = iota // denied, because the ACLs are not known yet
	NotAllowed               // denied, because no ACL allows the request
	DeniedByACL
	AllowedByACL
	SuperUser
	Unprotected // allowed by Policy.AllowIfNoACL
)

// Decision is the answer to a Request. The zero value denies.
type Decision struct {
	Reason    Reason
	operation Operation
	entry     *entry
}

// Allowed reports whether the request is allowed.
func (d Decision) Allowed() bool { return d.Reason >= AllowedByACL }

// ACL returns the ACL that decided the request, or false if none did.
func (d Decision) ACL() (Binding, bool) {
	switch {
	case d.entry == nil:
		return Binding{}, false
	case d.Allowed():
		return d.entry.binding(d.operation, Allow), true
	}
	return d.entry.binding(d.operation, Deny), true
}

// Rule describes the rule that decided the request.
func (d Decision) Rule() string {
	switch d.Reason {
	case NotLoaded:
		return "the ACLs are not loaded yet"
	case NotAllowed:
		return "no ACL allows it"
	case SuperUser:
		return "super.users"
	case Unprotected:
		return "allow.everyone.if.no.acl.found"
	default:
		b, _ := d.ACL()
		return b.String()
	}
}

// Decide answers a request. A super user may do everything. Otherwise an ACL that denies wins over any that allows, however
// specific. If acls is nil, they are not loaded yet, and only super users pass. Decide neither locks nor allocates.
func (p *Policy) Decide(acls *Set, r Request) Decision {
	switch {
	case slices.Contains(p.SuperUsers, r.Principal):
		return Decision{Reason: SuperUser}
	case acls == nil:
		return Decision{Reason: NotLoaded}
	}
	var buffer [maxHostBytes]byte
	s := search{
		principal: r.Principal, host: appendHost(buffer[:0], r.Host),
		allowing: allowing(r.Operation), denying: 1<<r.Operation | 1<<All,
	}
	var f finding
	s.resource(&f, acls.byType[r.Type], r.Name, true)
	switch {
	case f.Reason != NotLoaded:
		return f.Decision
	case p.AllowIfNoACL && !f.protected:
		return Decision{Reason: Unprotected}
	}
	return Decision{Reason: NotAllowed}
}

// AllowsAny reports whether a request is allowed on at least one resource of its type; r.Name is ignored. As in Kafka, an
// ACL counts only if it names the operation or All, and a prefix counts unless a single ACL denies all of it.
func (p *Policy) AllowsAny(acls *Set, r Request) bool {
	r.Name = "hardcode" // Kafka's stand-in for a resource that has no ACLs of its own
	if d := p.Decide(acls, r); d.Allowed() || acls == nil {
		return d.Allowed()
	}
	ops := operations(1<<r.Operation | 1<<All)
	s := search{principal: r.Principal, host: appendHost(nil, r.Host), allowing: ops, denying: ops}
	names := acls.byType[r.Type]
	for name, n := range entries(names) {
		if name == Wildcard { // the literal one applies to every resource, so only its own denial cancels it
			var f finding
			if s.principals(&f, n.literal); f.Allowed() {
				return true
			}
		} else if s.survives(names, name, n.literal, true) {
			return true
		}
		if s.survives(names, name, n.prefixed, false) {
			return true
		}
	}
	return false
}

// allowing returns the operations whose ACLs allow op. Only an ACL that allows implies other operations.
func allowing(op Operation) operations {
	ops := operations(1<<op | 1<<All)
	if op == Describe {
		ops |= 1<<Read | 1<<Write | 1<<Delete | 1<<Alter
	}
	if op == DescribeConfigs {
		ops |= 1 << AlterConfigs
	}
	return ops
}

// search looks for the ACLs of one client and operation.
type search struct {
	principal         string
	host              []byte
	allowing, denying operations
}

// finding is the result of a search so far. Its Decision is zero until an ACL matches.
type finding struct {
	Decision
	protected bool // some ACL applies to the resource
}

// survives reports whether one of the given ACLs allows the operation, and no ACL that covers their name denies it.
func (s *search) survives(names *tree[named], name string, acls *principals, literal bool) bool {
	var f finding
	if s.principals(&f, acls); f.Allowed() {
		s.resource(&f, names, name, literal)
	}
	return f.Allowed()
}

// resource searches the wildcard, the prefixes of a name and, if literal is set, the name itself.
func (s *search) resource(f *finding, names *tree[named], name string, literal bool) {
	s.principals(f, lookup(names, Wildcard).literal)
	for t := names; t != nil && strings.HasPrefix(name, t.label); t = subtree(t, name[0]) {
		s.principals(f, t.value.prefixed)
		if name = name[len(t.label):]; name == "" {
			if literal {
				s.principals(f, t.value.literal)
			}
			return
		}
	}
}

func (s *search) principals(f *finding, byPrincipal *principals) {
	if byPrincipal != nil {
		f.protected = true
		s.hosts(f, lookup(byPrincipal, Everyone))
		s.hosts(f, lookup(byPrincipal, s.principal))
	}
}

func (s *search) hosts(f *finding, byHost *tree[*entry]) {
	if byHost != nil {
		s.entry(f, lookup(byHost, Wildcard))
		s.entry(f, lookup(byHost, s.host))
	}
}

// entry records a matching ACL. More specific ones are visited later, and replace an earlier one with the same effect.
func (s *search) entry(f *finding, e *entry) {
	switch {
	case e == nil:
	case e.denied&s.denying != 0:
		f.Decision = Decision{DeniedByACL, (e.denied & s.denying).last(), e}
	case e.allowed&s.allowing != 0 && f.Reason != DeniedByACL:
		f.Decision = Decision{AllowedByACL, (e.allowed & s.allowing).last(), e}
	}
}

// last returns the highest operation of a set that is not empty.
func (o operations) last() Operation { return Operation(bits.Len32(uint32(o)) - 1) }
