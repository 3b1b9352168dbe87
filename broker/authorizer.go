package broker

import (
	"context"
	"log/slog"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/auth/authorizer"
	"github.com/weirstream/weir/broker/internal/config/keys"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/security/acl"
)

// aclSettings holds the settings of authorization.
type aclSettings struct {
	enabled    bool // the node has an authorizer
	policy     acl.Policy
	acceptLoss bool // see lossCheck
}

func readACLSettings(r *configReader) aclSettings {
	superUsers, _ := acl.ParseSuperUsers(r.text("super.users")) // the key's Validate reports the error
	return aclSettings{
		enabled:    r.text("authorizer.class.name") != "",
		policy:     acl.Policy{SuperUsers: superUsers, AllowIfNoACL: r.bool("allow.everyone.if.no.acl.found")},
		acceptLoss: r.bool(keys.AcceptMetadataLoss),
	}
}

// newAuthorizer registers the metrics of authorization, and returns the authorizer that the settings ask for.
func (cs *components) newAuthorizer(s aclSettings, logger *slog.Logger) route.Authorizer {
	denied := cs.telemetry.Meter("weir_authorizer_denials", "Operations that the authorizer denied.", nil)
	cs.telemetry.Gauge("weir_authorizer_acls", "ACLs in the cluster.", nil,
		func() float64 { return float64(cs.controller.Image().ACLs().Len()) })
	if !s.enabled {
		return auth.AllowAll{}
	}
	return authorizer.New(authorizer.Options{
		Policy: s.policy, ACLs: cs.currentACLs, Audit: auth.AuditLogger(logger), Denied: func() { denied.Mark(1) },
		IsBroker: cs.node.brokers.isOwnLogin,
	})
}

// currentACLs returns nil until the node has caught up with the cluster: an older image may lack an ACL that denies.
func (cs *components) currentACLs() *acl.Set {
	select {
	case <-cs.controller.Ready():
		return cs.controller.Image().ACLs()
	default:
		return nil
	}
}

// runAuditLog logs the counts of repeated denials until ctx is done.
func (cs *components) runAuditLog(ctx context.Context) error {
	if a, ok := cs.authorizer.(*authorizer.Authorizer); ok {
		return a.Run(ctx, cs.node.env.Clock)
	}
	return nil
}

// warnUnenforcedACLs warns when a node without an authorizer first sees ACLs. from is nil for the first image.
func (cs *components) warnUnenforcedACLs(from, to *metadata.Image) {
	if cs.node.settings.acl.enabled || to.ACLs().Len() == 0 || from != nil && from.ACLs().Len() > 0 {
		return
	}
	cs.node.logger.Warn("the cluster has ACLs, but this node has no authorizer and allows every client everything",
		slog.String("fix", "set authorizer.class.name="+keys.StandardAuthorizer), slog.Int("acls", to.ACLs().Len()))
}
