// Package authorizer enforces the cluster's ACLs on a broker, and writes its decisions to the audit log.
package authorizer

import (
	"context"
	"log/slog"

	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/internal/security/acl"
)

// Options configures an Authorizer. All fields are required.
type Options struct {
	Policy acl.Policy
	// ACLs returns the current ACLs, or nil before the metadata is loaded. It must not block.
	ACLs func() *acl.Set
	// IsBroker reports whether a session has the identity with which this broker logs in to others. It is a super user.
	IsBroker func(*auth.Session) bool
	// Audit is the audit log.
	Audit *slog.Logger
	// Denied is called for each denial of Authorize.
	Denied func()
}

// Authorizer implements route.Authorizer. An allowed request takes no lock and allocates nothing.
type Authorizer struct {
	o       Options
	denials denialLog
}

// New returns an Authorizer. Repeated denials are logged only while Run runs.
func New(o Options) *Authorizer { return &Authorizer{o: o, denials: denialLog{audit: o.Audit}} }

func request(s *auth.Session, op auth.Operation, t auth.ResourceType, name string) acl.Request {
	return acl.Request{Principal: s.Principal, Host: s.ClientAddr, Operation: op, Type: t, Name: name}
}

func (a *Authorizer) decide(s *auth.Session, r acl.Request) acl.Decision {
	d := a.o.Policy.Decide(a.o.ACLs(), r)
	if !d.Allowed() && a.o.IsBroker(s) {
		return acl.Decision{Reason: acl.SuperUser}
	}
	return d
}

// Authorize reports whether an operation is allowed. It logs a denial at level info, and otherwise at level debug.
func (a *Authorizer) Authorize(s *auth.Session, op auth.Operation, t auth.ResourceType, name string) bool {
	r := request(s, op, t, name)
	d := a.decide(s, r)
	if !d.Allowed() {
		a.o.Denied()
		a.denials.add(r, d)
	} else if ctx := context.Background(); a.o.Audit.Enabled(ctx, slog.LevelDebug) { //nolint:forbidigo // only for the logger
		a.o.Audit.LogAttrs(ctx, slog.LevelDebug, "access allowed", attrs(r, d)...)
	}
	return d.Allowed()
}

// Allows is like Authorize, but logs and counts nothing.
func (a *Authorizer) Allows(s *auth.Session, op auth.Operation, t auth.ResourceType, name string) bool {
	return a.decide(s, request(s, op, t, name)).Allowed()
}

// AllowsAny reports whether an operation is allowed on at least one resource of a type.
func (a *Authorizer) AllowsAny(s *auth.Session, op auth.Operation, t auth.ResourceType) bool {
	return a.o.Policy.AllowsAny(a.o.ACLs(), request(s, op, t, "")) || a.o.IsBroker(s)
}
