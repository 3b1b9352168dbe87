package acl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/security/acl"
)

// The broker configs that take part in a decision.
const (
	superUsersKey = "super.users"
	everyoneKey   = "allow.everyone.if.no.acl.found"
)

// flagOf returns the flag that stands in for a broker config.
func flagOf(key string) string { return strings.ReplaceAll(key, ".", "-") }

// answer is the result of one check.
type answer struct {
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    string `json:"operation"`
	ResourceType string `json:"resource_type"`
	Name         string `json:"name"`
	Allowed      bool   `json:"allowed"`
	Rule         string `json:"rule"`
}

func check(c *cli.CLI) *cobra.Command {
	var s selection
	cmd := &cobra.Command{
		Use: "check USER", Short: "Report whether a user may do something, and by which rule", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Evaluates the cluster's ACLs as a broker does. The exit code is 0 if everything is allowed, and 1 otherwise.\n" +
			"It reads " + superUsersKey + " and " + everyoneKey + " from a broker. Apache Kafka hides their\n" +
			"values, so pass them as flags there.",
		Example: "  weir acl check alice --operation Write --topic orders\n" +
			"  weir acl check bob --role consumer --topic orders --group billing",
		RunE: func(cmd *cobra.Command, args []string) error {
			asked, err := s.acls(args[0], acl.Allow)
			if err != nil {
				return err
			}
			asked = expandAll(asked)
			err = withACLs(cmd.Context(), c, func(client *kgo.Client, set *acl.Set) error {
				policy, unknown, err := readPolicy(cmd, client)
				if err != nil {
					return err
				}
				noteHosts(c, set, asked[0])
				err = printAnswers(c, asked, func(r acl.Request) (bool, string) { return decide(&policy, set, r) })
				for _, key := range unknown {
					if err != nil { // neither config can turn an allowed request into a denied one
						c.Noticef("note: the broker does not show %s, which is assumed to be unset; pass it with --%s\n", key, flagOf(key))
					}
				}
				return err
			})
			if errors.Is(err, kerr.SecurityDisabled) {
				return printAnswers(c, asked, func(acl.Request) (bool, string) { return true, "the broker has no authorizer" })
			}
			return err
		},
	}
	s.flags(cmd, "the IP address of the client; by default one that no ACL names")
	s.roleFlags(cmd)
	cmd.Flags().String(flagOf(superUsersKey), "", "the brokers' "+superUsersKey+", instead of reading it")
	cmd.Flags().Bool(flagOf(everyoneKey), false, "the brokers' "+everyoneKey+", instead of reading it")
	return cmd
}

// expandAll replaces the operation All, which no client performs, with each operation of the resource.
func expandAll(asked []acl.Binding) (expanded []acl.Binding) {
	for _, b := range asked {
		ops := []acl.Operation{b.Operation}
		if b.Operation == acl.All {
			ops = operationsOf(b.Type)
		}
		for _, b.Operation = range ops {
			expanded = append(expanded, b)
		}
	}
	return expanded
}

// requestOf returns a request that an ACL covers. For a prefix, it names a resource that has no ACLs of its own.
func requestOf(b acl.Binding) acl.Request {
	r := acl.Request{Principal: b.Principal, Host: b.Host, Operation: b.Operation, Type: b.Type, Name: b.Name}
	if b.Pattern == acl.Prefixed {
		r.Name += acl.Wildcard
	}
	return r
}

// decide answers a request, including the two for which brokers accept another permission instead.
func decide(p *acl.Policy, set *acl.Set, r acl.Request) (allowed bool, rule string) {
	d, other := p.Decide(set, r), r
	switch {
	case d.Allowed():
	case r.Type == acl.Topic && r.Operation == acl.Create:
		other.Type, other.Name = acl.Cluster, acl.ClusterName
		if onCluster := p.Decide(set, other); onCluster.Allowed() {
			d = onCluster
		}
	case r.Operation == acl.IdempotentWrite:
		if other.Type, other.Operation = acl.Topic, acl.Write; p.AllowsAny(set, other) {
			return true, "implied by Write on a topic"
		}
	}
	return d.Allowed(), d.Rule()
}

func printAnswers(c *cli.CLI, asked []acl.Binding, evaluate func(acl.Request) (bool, string)) error {
	var answers []answer
	var rows [][]string
	denied := 0
	for _, b := range asked {
		r := requestOf(b)
		a := answer{Principal: r.Principal, Host: r.Host, Operation: r.Operation.String(), ResourceType: r.Type.String(), Name: r.Name}
		result := "allowed"
		if a.Allowed, a.Rule = evaluate(r); !a.Allowed {
			result = "denied"
			denied++
		}
		answers = append(answers, a)
		rows = append(rows, []string{result, a.Operation, a.ResourceType, a.Name, a.Host, a.Rule})
	}
	if err := c.Print(answers, []string{"RESULT", "OPERATION", "RESOURCE", "NAME", "HOST", "RULE"}, rows); err != nil {
		return err
	}
	if denied > 0 {
		return fmt.Errorf("%d of %d denied", denied, len(asked))
	}
	return nil
}

// noteHosts points out that the answer to a question without a host may be different for some hosts.
func noteHosts(c *cli.CLI, set *acl.Set, asked acl.Binding) {
	byHost := func(b acl.Binding) bool {
		return b.Host != acl.Wildcard && (b.Principal == asked.Principal || b.Principal == acl.Everyone)
	}
	if asked.Host == acl.Wildcard && slices.ContainsFunc(set.Select(acl.Everything()), byHost) {
		c.Noticef("note: some ACLs of this user apply only to certain hosts; pass --host to include them\n")
	}
}

// readPolicy returns the policy from the flags, or else from a broker, and the keys that neither of them shows.
func readPolicy(cmd *cobra.Command, client *kgo.Client) (p acl.Policy, unknown []string, err error) {
	configs, readable := brokerConfigs(cmd.Context(), kadm.NewClient(client))
	values := map[string]string{}
	for _, key := range []string{superUsersKey, everyoneKey} {
		at := slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == key })
		switch flag := cmd.Flags().Lookup(flagOf(key)); {
		case flag.Changed:
			values[key] = flag.Value.String()
		case !readable, at >= 0 && configs[at].Sensitive:
			unknown = append(unknown, key)
		case at >= 0:
			values[key] = configs[at].MaybeValue()
		}
	}
	p.AllowIfNoACL = strings.EqualFold(strings.TrimSpace(values[everyoneKey]), "true")
	if p.SuperUsers, err = acl.ParseSuperUsers(values[superUsersKey]); err != nil {
		return p, nil, cli.Usagef("--%s: %w", flagOf(superUsersKey), err)
	}
	return p, unknown, nil
}

// brokerConfigs returns the configs of one broker, or false if the user may not read them or the broker does not respond.
func brokerConfigs(ctx context.Context, adm *kadm.Client) ([]kadm.Config, bool) {
	cluster, err := adm.BrokerMetadata(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return nil, false
	}
	described, err := adm.DescribeBrokerConfigs(ctx, cluster.Brokers[0].NodeID)
	if err != nil || len(described) != 1 || described[0].Err != nil {
		return nil, false
	}
	return described[0].Configs, true
}
