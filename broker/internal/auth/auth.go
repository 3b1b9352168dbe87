// Package auth defines client sessions, principals, and the operations and resource types of ACLs.
package auth

import (
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/security/acl"
)

// Anonymous is the principal of an unauthenticated connection.
const Anonymous = "User:ANONYMOUS"

// Session identifies the client and connection of a request. It is immutable: if a later request on the connection
// differs, the server creates a new Session, so handlers may retain one.
type Session struct {
	Principal  string // Kafka's form, such as User:alice
	Listener   string // name of the listener
	ClientAddr string // host without port
	ClientID   string // from the request header; "" if the client sent none
	ConnID     uint64 // unique within the process
	Client     *Client
}

// Client holds the software name and version that a client reports in ApiVersions (KIP-511). The zero value is a client
// that has reported none. It is safe for concurrent use.
type Client struct {
	software atomic.Pointer[[2]string]
	hold     atomic.Pointer[time.Time] // see Session.Hold
}

// Identify records the name and version of the client's software.
func (c *Client) Identify(name, version string) { c.software.Store(&[2]string{name, version}) }

// Software returns what Identify recorded last, or two empty strings.
func (c *Client) Software() (name, version string) {
	if s := c.software.Load(); s != nil {
		return s[0], s[1]
	}
	return "", ""
}

// Operation is an ACL operation.
type Operation = acl.Operation

// ResourceType is an ACL resource type.
type ResourceType = acl.ResourceType

// The operations and resource types of ACLs.
const (
	All             = acl.All
	Read            = acl.Read
	Write           = acl.Write
	Create          = acl.Create
	Delete          = acl.Delete
	Alter           = acl.Alter
	Describe        = acl.Describe
	ClusterAction   = acl.ClusterAction
	DescribeConfigs = acl.DescribeConfigs
	AlterConfigs    = acl.AlterConfigs
	IdempotentWrite = acl.IdempotentWrite
	CreateTokens    = acl.CreateTokens
	DescribeTokens  = acl.DescribeTokens
	TwoPhaseCommit  = acl.TwoPhaseCommit

	Topic           = acl.Topic
	Group           = acl.Group
	Cluster         = acl.Cluster
	TransactionalID = acl.TransactionalID
	DelegationToken = acl.DelegationToken
	User            = acl.User

	// ClusterName is the name of the single Cluster resource.
	ClusterName = acl.ClusterName
)

// AllowAll is an authorizer that allows every operation.
type AllowAll struct{}

// Authorize returns true.
func (AllowAll) Authorize(*Session, Operation, ResourceType, string) bool { return true }

// Allows returns true.
func (AllowAll) Allows(*Session, Operation, ResourceType, string) bool { return true }

// AllowsAny returns true.
func (AllowAll) AllowsAny(*Session, Operation, ResourceType) bool { return true }
