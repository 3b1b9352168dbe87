package acl

import (
	"fmt"
	"strings"
)

// Filter selects ACLs. A nil string and the Any value of the other fields select everything. Principals and hosts are
// compared as text, so User:alice does not select an ACL of User:*.
type Filter struct {
	Type ResourceType
	// Pattern is Match to select the ACLs that apply to the resource Name, including prefixed and wildcard ones.
	Pattern               Pattern
	Name, Principal, Host *string
	Operation             Operation
	Permission            Permission
}

// Everything returns the filter that selects all ACLs.
func Everything() Filter {
	return Filter{Type: AnyResource, Pattern: AnyPattern, Operation: AnyOperation, Permission: AnyPermission}
}

// Validate returns an error if a field has a value that the protocol does not define.
func (f Filter) Validate() error {
	switch {
	case f.Type < AnyResource || f.Type > User:
		return fmt.Errorf("the filter has the unknown resource type %s", f.Type)
	case f.Pattern < AnyPattern || f.Pattern > Prefixed:
		return fmt.Errorf("the filter has the unknown pattern type %s", f.Pattern)
	case f.Operation < AnyOperation || f.Operation > TwoPhaseCommit:
		return fmt.Errorf("the filter has the unknown operation %s", f.Operation)
	case f.Permission < AnyPermission || f.Permission > Allow:
		return fmt.Errorf("the filter has the unknown permission type %s", f.Permission)
	}
	return nil
}

// Selects reports whether the filter selects an ACL.
func (f Filter) Selects(b Binding) bool {
	return f.selectsResource(b.Resource) &&
		(f.Principal == nil || *f.Principal == b.Principal) &&
		(f.Host == nil || *f.Host == b.Host) &&
		(f.Operation == AnyOperation || f.Operation == b.Operation) &&
		(f.Permission == AnyPermission || f.Permission == b.Permission)
}

func (f Filter) selectsResource(r Resource) bool {
	switch {
	case f.Type != AnyResource && f.Type != r.Type:
		return false
	case f.Pattern != Match:
		return (f.Pattern == AnyPattern || f.Pattern == r.Pattern) && (f.Name == nil || *f.Name == r.Name)
	case f.Name == nil:
		return true
	case r.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, r.Name)
	}
	return r.Name == *f.Name || r.Name == Wildcard
}
