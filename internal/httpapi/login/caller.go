package login

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
)

// Operation is the operation of an ACL.
type Operation kmsg.ACLOperation

// The operations that the APIs ask for.
const (
	Read     = Operation(kmsg.ACLOperationRead)
	Write    = Operation(kmsg.ACLOperationWrite)
	Delete   = Operation(kmsg.ACLOperationDelete)
	Alter    = Operation(kmsg.ACLOperationAlter)
	Describe = Operation(kmsg.ACLOperationDescribe)
)

// String returns the name that ACL tools use.
func (op Operation) String() string {
	return map[Operation]string{Read: "Read", Write: "Write", Delete: "Delete", Alter: "Alter", Describe: "Describe"}[op]
}

// Caller is the user of one request. It is not safe for concurrent use. A nil Caller may do everything, since the login
// is off; the zero Caller may do nothing.
type Caller struct {
	gate       *Gate
	credential credential
	address    string
	session    *session
	cluster    operations

	changed []string // for the audit log: the topics that the request was allowed to change
	missing string   // for the audit log: the ACL that it lacked
}

type callerKey struct{}

// From returns the caller of the request that ctx belongs to, or nil if the login is off.
func From(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// Fork returns a context with a copy of the caller, for a handler that runs on another goroutine.
func Fork(ctx context.Context) context.Context {
	c := From(ctx)
	if c == nil {
		return ctx
	}
	forked := *c
	forked.changed = nil
	return context.WithValue(ctx, callerKey{}, &forked)
}

// Cluster returns the settings of clients that log in to Kafka as the caller, and an ID that is the same for all requests
// with this credential. The caller must not be nil.
func (c *Caller) Cluster() (cluster kafka.Cluster, id string, err error) {
	if c.session == nil {
		return cluster, "", unauthorized("this API needs a login")
	}
	cluster = c.gate.cluster
	cluster.Options = append(slices.Clip(cluster.Options), kgo.SASL(c.credential.sasl(c.credential.mechanisms[0])))
	key := c.gate.digest(c.credential)
	return cluster, string(key[:]), nil
}

// User returns the caller's name, or "" if the login is off.
func (c *Caller) User() string {
	if c == nil {
		return ""
	}
	return c.credential.user
}

// MayOnCluster reports whether the caller has an ACL for op on the cluster.
func (c *Caller) MayOnCluster(op Operation) bool { return c == nil || c.cluster.has(op) }

// Allowed returns the set of those topics on which the caller has an ACL for op. They need not exist.
func (c *Caller) Allowed(ctx context.Context, op Operation, topics ...string) (map[string]bool, error) {
	allowed := map[string]bool{}
	if c == nil {
		for _, topic := range topics {
			allowed[topic] = true
		}
		return allowed, nil
	}
	permissions, err := c.topicPermissions(ctx, topics)
	for topic, has := range permissions {
		if has.has(op) {
			allowed[topic] = true
		}
	}
	return allowed, err
}

// maxTopicBytes is the length of the longest legal topic name.
const maxTopicBytes = 249

func (c *Caller) topicPermissions(ctx context.Context, topics []string) (map[string]operations, error) {
	if c.session == nil {
		return nil, unauthorized("this API needs a login")
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := c.session.lock(ctx); err != nil {
		return nil, err
	}
	defer c.session.unlock()
	permissions, cache := map[string]operations{}, c.session.topics
	var unknown []string
	for _, topic := range topics {
		if _, seen := permissions[topic]; seen || topic == "" || len(topic) > maxTopicBytes {
			continue
		}
		var cached bool
		if permissions[topic], cached = cache[topic]; !cached {
			unknown = append(unknown, topic)
		}
	}
	if len(unknown) == 0 {
		return permissions, nil
	}
	a, err := c.ask(ctx, question{topics: unknown})
	if err != nil {
		return nil, err
	}
	for _, topic := range unknown {
		permissions[topic] = a.topics[topic]
	}
	if len(cache)+len(unknown) <= maxCachedTopics {
		maps.Copy(cache, permissions)
	}
	return permissions, nil
}

// Require returns an error with status 403 unless the caller has an ACL for op on all topics.
func (c *Caller) Require(ctx context.Context, op Operation, topics ...string) error {
	if c == nil {
		return nil
	}
	allowed, err := c.Allowed(ctx, op, topics...)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if !allowed[topic] {
			return c.Deny(op, "topic "+topic)
		}
		if op != Read && !slices.Contains(c.changed, topic) {
			c.changed = append(c.changed, topic)
		}
	}
	return nil
}

// Deny returns the error for a missing ACL. The caller must not be nil.
func (c *Caller) Deny(op Operation, resource string) error {
	c.missing = fmt.Sprintf("%s on %s", op, resource)
	return rest.Errorf(http.StatusForbidden, "user %s lacks the ACL %s; ask an administrator of the cluster to grant it", c.User(), c.missing)
}

// Groups returns those of the consumer groups that the caller may describe.
func (c *Caller) Groups(ctx context.Context, groups []string) ([]string, error) {
	if c.MayOnCluster(Describe) || len(groups) == 0 {
		return groups, nil
	}
	if c.session == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := c.session.lock(ctx); err != nil {
		return nil, err
	}
	defer c.session.unlock()
	a, err := c.ask(ctx, question{groups: true})
	return slices.DeleteFunc(slices.Clone(groups), func(g string) bool { return !slices.Contains(a.groups, g) }), err
}

// OnCluster returns the permission of a route that needs an ACL on the cluster.
func OnCluster(op Operation) rest.Permission {
	return func(r *http.Request) error {
		if c := From(r.Context()); !c.MayOnCluster(op) {
			return c.Deny(op, "the cluster")
		}
		return nil
	}
}

// AnyUser is the permission of a route that shows no data, and so needs only a login.
func AnyUser(r *http.Request) error {
	if c := From(r.Context()); c != nil && c.session == nil {
		return unauthorized("this API needs a login")
	}
	return nil
}

// ByTopic is the permission of a route whose topics depend on the request or on stored records. Its handler checks them with
// [Caller.Allowed] and [Caller.Require].
func ByTopic(r *http.Request) error { return AnyUser(r) }

// Open is the permission of the routes for health and metrics.
func Open(*http.Request) error { return nil }
