//go:build integration

package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/security/acl"
	"github.com/weirstream/weir/internal/security/acl/role"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// TestClientsRunWithTheirRoles also fails for a denial that a client tolerates, because a feature would be lost with it.
func TestClientsRunWithTheirRoles(t *testing.T) {
	t.Parallel()
	for _, r := range role.All() {
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			if !testkit.Full() && r.Name != "streams" && r.Name != "weir-consumer" {
				t.Skip("runs with TEST_FULL=1")
			}
			s, ok := scenarios()[r.Name]
			acls, err := r.ACLs(principal, s.values)
			if !ok || err != nil {
				t.Fatalf("the role has no valid scenario: %v", err)
			}
			denials, err := play(t, acls, s.play)
			denials = slices.DeleteFunc(denials, func(line string) bool { return losesNothing(r.Name, line) })
			if err != nil || len(denials) > 0 {
				t.Errorf("error: %v\ndenials: %s", err, denials)
			}
		})
	}
}

// losesNothing reports whether a denial is that of a lookup for which the client has a safe default.
func losesNothing(name, denial string) bool {
	const replicas, sizeLimit = "DescribeConfigs resource=Cluster", "DescribeConfigs resource=Topic:"
	lookups := map[string][]string{
		"connect":  {replicas}, // with fewer brokers than its replication factor
		"registry": {replicas, "Describe resource=Topic:__transaction_state"},
		"producer": {sizeLimit + "out"}, // the role is for any client, and only ours look
		"delay":    {sizeLimit + "__delay_"},
		"dlq":      {sizeLimit + "__dlq.state"},
	}
	return slices.ContainsFunc(lookups[name], func(lookup string) bool { return strings.Contains(denial, "operation="+lookup) })
}

// notExercised reports whether an ACL is for a feature that the scenario of its role does not reach, or that the client
// can do without.
func notExercised(name string, b acl.Binding) bool {
	return slices.Contains([]string{
		"weir-consumer DescribeConfigs in", "weir-consumer DescribeConfigs g.retry", "weir-consumer DescribeConfigs dlq.g",
		"streams DescribeConfigs in", "streams DescribeConfigs out",
		"streams AlterConfigs app-", "streams Delete app-", "streams Write __streams.reports", "connect DescribeConfigs lines",
		"connect Read _weir-marks", "connect Write _weir-marks", "connect Create _weir-marks", // see TestRepairsSayWhatToGrant
		"connect Read __connect.weir-connect.", "connect Write __connect.weir-connect.", "connect Create __connect.weir-connect.",
		"connect AlterConfigs __connect.weir-connect.", // only for an HTTP source
		"delay DescribeConfigs delay-", "delay Delete delay-", "delay Delete __delay_commands", "delay Alter __delay_state",
		"delay Read __delay_state", "delay Write dlq.delay", "dlq Describe *", "registry Describe schema-registry",
		"streams Read out", // only after a reset
		// These are only for records above Kafka's default size.
		"weir-consumer DescribeConfigs out", "weir-consumer AlterConfigs g.retry", "weir-consumer AlterConfigs dlq.g", "streams AlterConfigs dlq.app",
		"delay DescribeConfigs out", "delay DescribeConfigs delayed", "delay DescribeConfigs dlq.delay", "delay-producer DescribeConfigs delay-",
		"dlq DescribeConfigs dlq.",
	}, fmt.Sprint(name, " ", b.Operation, " ", b.Name))
}

// TestClientsNameTheMissingACL takes each ACL away in turn. The client must need it, and must say so instead of hanging.
func TestClientsNameTheMissingACL(t *testing.T) {
	t.Parallel()
	for _, r := range role.All() {
		s := scenarios()[r.Name]
		acls, err := r.ACLs(principal, s.values)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range acls {
			cheapest := r.Name == "weir-consumer" && b.Name == "dlq.g" && b.Operation == acl.Write
			if notExercised(r.Name, b) || !testkit.Full() && !cheapest {
				continue
			}
			t.Run(fmt.Sprint(r.Name, " ", b.Operation, " ", b.Resource), func(t *testing.T) {
				t.Parallel()
				rest := slices.DeleteFunc(slices.Clone(acls), func(other acl.Binding) bool { return other == b })
				if _, err := play(t, rest, s.play); err == nil || !namesAuthorization(err.Error()) {
					t.Errorf("the scenario ended with: %v", err)
				}
			})
		}
	}
}
