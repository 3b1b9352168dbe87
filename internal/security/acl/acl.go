// Package acl defines Kafka's access control lists and evaluates them by the rules of Kafka's StandardAuthorizer. The
// broker and weir acl check share it, so they cannot disagree.
package acl

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Operation is what a client does with a resource. The values of this type and the following ones are Kafka's.
type Operation int8

// The operations. AnyOperation is valid only in a Filter.
const (
	AnyOperation Operation = iota + 1
	All
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// ResourceType is the type of a resource.
type ResourceType int8

// The resource types. AnyResource is valid only in a Filter.
const (
	AnyResource ResourceType = iota + 1
	Topic
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

// Pattern is the way in which the name of an ACL selects resources.
type Pattern int8

// The pattern types. AnyPattern and Match are valid only in a Filter.
const (
	AnyPattern Pattern = iota + 1
	Match
	Literal
	Prefixed
)

// Permission is the effect of an ACL.
type Permission int8

// The permissions. AnyPermission is valid only in a Filter.
const (
	AnyPermission Permission = iota + 1
	Deny
	Allow
)

const (
	// Wildcard is the literal resource name or the host that matches all.
	Wildcard = "*"
	// Everyone is the principal that matches every principal.
	Everyone = "User:*"
	// ClusterName is the name of the single Cluster resource.
	ClusterName = "kafka-cluster"
)

// nameOf returns the name of a value, counted from 1.
func nameOf(value int8, names ...string) string {
	if value < 1 || int(value) > len(names) {
		return strconv.Itoa(int(value))
	}
	return names[value-1]
}

// String returns the name that kafka-acls uses.
func (o Operation) String() string {
	return nameOf(int8(o), "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction",
		"DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit")
}

// String returns the name that Kafka's manual uses.
func (t ResourceType) String() string {
	return nameOf(int8(t), "Any", "Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User")
}

// String returns the name that kafka-acls uses.
func (p Pattern) String() string { return nameOf(int8(p), "any", "match", "literal", "prefixed") }

// String returns the name in lower case.
func (p Permission) String() string { return nameOf(int8(p), "any", "deny", "allow") }

// ParseOperation returns the operation with a name. It ignores case, hyphens and underscores.
func ParseOperation(name string) (Operation, error) {
	plain := strings.NewReplacer("-", "", "_", "").Replace(name)
	var names []string
	for op := All; op <= TwoPhaseCommit; op++ {
		if strings.EqualFold(plain, op.String()) {
			return op, nil
		}
		names = append(names, op.String())
	}
	return 0, fmt.Errorf("no operation is named %q; use one of %s", name, strings.Join(names, ", "))
}

// Resource selects the resources of an ACL.
type Resource struct {
	Type    ResourceType `json:"type"`
	Pattern Pattern      `json:"pattern"`
	Name    string       `json:"name"`
}

// String returns the resource as Kafka's audit log writes it, for example Topic:PREFIXED:orders.
func (r Resource) String() string {
	return r.Type.String() + ":" + strings.ToUpper(r.Pattern.String()) + ":" + r.Name
}

// Binding is one ACL. The JSON form is stored in the metadata log.
type Binding struct {
	Resource
	Principal  string     `json:"principal"`
	Host       string     `json:"host"`
	Operation  Operation  `json:"operation"`
	Permission Permission `json:"permission"`
}

// String returns the ACL in one line, for example: allow User:alice Read on Topic:LITERAL:orders from *.
func (b Binding) String() string {
	return fmt.Sprintf("%s %s %s on %s from %s", b.Permission, b.Principal, b.Operation, b.Resource, b.Host)
}

// Validate returns the reason why an ACL cannot be created, or nil. Metadata commands call it, so a change of its rules
// needs a new metadata level.
func (b Binding) Validate() error {
	if err := b.validate(); err != nil {
		return err
	}
	switch {
	case b.Operation < All || b.Operation > TwoPhaseCommit:
		return fmt.Errorf("an ACL cannot have the operation %s", b.Operation)
	case b.Permission != Allow && b.Permission != Deny:
		return fmt.Errorf("an ACL cannot have the permission type %s; use allow or deny", b.Permission)
	case max(len(b.Name), len(b.Principal), len(b.Host)) > math.MaxInt16: // old versions of DescribeAcls could not return it
		return fmt.Errorf("the name, principal and host of an ACL are limited to %d bytes each", math.MaxInt16)
	case !utf8.ValidString(b.Name) || !utf8.ValidString(b.Principal) || !utf8.ValidString(b.Host): // JSON would store another ACL
		return errors.New("the name, principal and host of an ACL must be valid UTF-8")
	}
	return CheckPrincipal(b.Principal)
}

func (r Resource) validate() error {
	switch {
	case r.Type < Topic || r.Type > User:
		return fmt.Errorf("an ACL cannot have the resource type %s", r.Type)
	case r.Pattern != Literal && r.Pattern != Prefixed:
		return fmt.Errorf("an ACL cannot have the pattern type %s; use literal or prefixed", r.Pattern)
	case r.Type == Cluster && r.Name != ClusterName:
		return errors.New("the cluster resource must be named " + ClusterName)
	case r.Name == "":
		return errors.New("the resource name is empty; use * for all resources")
	}
	return nil
}

// CheckPrincipal returns an error if a principal lacks its type.
func CheckPrincipal(principal string) error {
	if !strings.Contains(principal, ":") {
		return fmt.Errorf("the principal %q has no type; write it as User:NAME", principal)
	}
	return nil
}

// ParseSuperUsers returns the principals in a value of super.users. They are separated by semicolons, because the name
// of a certificate contains commas.
func ParseSuperUsers(list string) ([]string, error) {
	var principals []string
	for principal := range strings.SplitSeq(list, ";") {
		if principal = strings.TrimSpace(principal); principal == "" {
			continue
		}
		if err := CheckPrincipal(principal); err != nil {
			return nil, err
		}
		principals = append(principals, principal)
	}
	return principals, nil
}
