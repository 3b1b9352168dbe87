package keys

import (
	"strings"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/security/acl"
)

// StandardAuthorizer is the only authorizer that a node implements.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// AcceptMetadataLoss is the config that lets a protected broker start although it has lost metadata.
const AcceptMetadataLoss = "weir.accept.metadata.loss"

// aclKeys returns the configs of authorization.
func aclKeys() []config.Key {
	return []config.Key{
		{
			Name: "authorizer.class.name", Type: config.String, Default: "", Validate: checkAuthorizerClass,
			Doc: "Set it to " + StandardAuthorizer + " to enforce ACLs; if empty, every client may do everything.",
		},
		{
			Name: "super.users", Type: config.String, Default: "", Validate: checkSuperUsers,
			Doc: "The principals that ACLs do not restrict, separated by semicolons, for example User:admin;User:CN=broker,O=example.",
		},
		{
			Name: "allow.everyone.if.no.acl.found", Type: config.Bool, Default: "false",
			Doc: "Whether everyone may use a resource to which no ACL applies.",
		},
		{
			Name: AcceptMetadataLoss, Type: config.Bool, Default: "false",
			Doc: "Lets a broker with an authorizer or SASL start although the only copy of some metadata is lost. " +
				"Its ACLs and users are then in an earlier state. Set it for one start only.",
		},
	}
}

func checkAuthorizerClass(class string) string {
	switch strings.TrimSpace(class) {
	case "", StandardAuthorizer:
		return ""
	case "kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer":
		return "this authorizer keeps its ACLs in ZooKeeper, and Kafka 4 has dropped it; " +
			"use " + StandardAuthorizer + ", and create the ACLs again"
	}
	return "Java classes cannot be loaded; the only authorizer is " + StandardAuthorizer
}

func checkSuperUsers(list string) string {
	if _, err := acl.ParseSuperUsers(list); err != nil {
		return err.Error()
	}
	return ""
}
