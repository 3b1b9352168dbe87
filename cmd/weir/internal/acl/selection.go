package acl

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/security/acl"
	"github.com/weirstream/weir/internal/security/acl/role"
)

// selection holds the flags that name a set of ACLs.
type selection struct {
	names      map[string]*[]string // by flag
	cluster    bool
	literal    bool
	operations []string
	hosts      []string
	role       string
}

type resourceFlag struct {
	name string
	of   acl.ResourceType
}

func resourceFlags() []resourceFlag {
	return []resourceFlag{
		{"topic", acl.Topic},
		{"group", acl.Group},
		{"transactional-id", acl.TransactionalID},
		{"delegation-token", acl.DelegationToken},
		{"user-principal", acl.User},
	}
}

func (s *selection) resourceFlags(cmd *cobra.Command) {
	s.names = map[string]*[]string{}
	for _, f := range resourceFlags() {
		s.names[f.name] = cmd.Flags().StringSlice(f.name, nil, fmt.Sprintf("resources of type %s; NAME* is a prefix, and * is all", f.of))
	}
	cmd.Flags().BoolVar(&s.cluster, "cluster", false, "the cluster resource")
	cmd.Flags().BoolVar(&s.literal, "literal", false, "a * at the end of a name is part of the name")
}

// flags adds the flags for resources, operations and hosts.
func (s *selection) flags(cmd *cobra.Command, hostUsage string) {
	s.resourceFlags(cmd)
	cmd.Flags().StringSliceVar(&s.operations, "operation", nil,
		"Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs, ClusterAction, IdempotentWrite or All")
	cmd.Flags().StringSliceVar(&s.hosts, "host", nil, hostUsage)
}

// roleFlags adds --role and the parameters that only roles have.
func (s *selection) roleFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.role, "role", "", "the ACLs that a kind of client needs, instead of --operation")
	for name, usage := range map[string]string{
		"application-id": "with --role streams: the id of the app",
		"from":           "with --role: the topics that the client reads",
		"to":             "with --role: the topics that the client writes",
		"storage-topic":  "with --role connect: the worker's config, offset and status topics, if they are not the default ones",
	} {
		s.names[name] = cmd.Flags().StringSlice(name, nil, usage)
	}
	cmd.Long += "\n\nThe roles:"
	for _, r := range role.All() {
		cmd.Long += fmt.Sprintf("\n  %s\n      %s", r.Usage(), r.Client)
	}
}

// principal returns the principal that an argument names. Its type is User unless it has another.
func principal(user string) (string, error) {
	kind, name, typed := strings.Cut(user, ":")
	switch {
	case user == "" || typed && name == "":
		return "", cli.Usagef("the user name is empty")
	case !typed || strings.Contains(kind, "="): // a certificate's name may contain a colon
		return "User:" + user, nil
	case kind != "User" && strings.EqualFold(kind, "User"):
		return "", cli.Usagef("%s would match nobody; write User:%s", user, name)
	}
	return user, nil
}

func (s *selection) resources() (resources []acl.Resource) {
	for _, f := range resourceFlags() {
		for _, name := range *s.names[f.name] {
			r := role.Resource(f.of, name)
			if s.literal {
				r.Pattern, r.Name = acl.Literal, name
			}
			resources = append(resources, r)
		}
	}
	if s.cluster {
		resources = append(resources, role.Resource(acl.Cluster, acl.ClusterName))
	}
	return resources
}

// acls returns the ACLs that the flags name, without duplicates. Its errors are usage errors.
func (s *selection) acls(user string, permission acl.Permission) ([]acl.Binding, error) {
	name, err := principal(user)
	if err != nil {
		return nil, err
	}
	build := s.plain
	if s.role != "" {
		build = s.ofRole
	}
	anywhere, err := build(name)
	if err != nil {
		return nil, cli.Usagef("%w", err)
	}
	hosts := s.hosts
	if len(hosts) == 0 {
		hosts = []string{acl.Wildcard}
	}
	var acls []acl.Binding
	for _, host := range hosts {
		if _, err := netip.ParseAddr(host); err != nil && host != acl.Wildcard {
			return nil, cli.Usagef("--host %s: want an IP address; a broker matches neither host names nor networks", host)
		}
		for _, b := range anywhere {
			b.Host, b.Permission = acl.FormatHost(host), permission
			if err := b.Validate(); err != nil {
				return nil, cli.Usagef("%w", err)
			}
			if !slices.Contains(acls, b) {
				acls = append(acls, b)
			}
		}
	}
	return acls, nil
}

func (s *selection) ofRole(principal string) ([]acl.Binding, error) {
	r, err := role.Named(s.role)
	if err != nil {
		return nil, err
	}
	if len(s.operations) > 0 || s.cluster || s.literal {
		return nil, fmt.Errorf("--role cannot be combined with --operation, --cluster or --literal; usage: %s", r.Usage())
	}
	values := map[string][]string{}
	for flag, names := range s.names {
		values[flag] = *names
	}
	return r.ACLs(principal, values)
}

// checkNoRoleFlags rejects the parameters of roles, which would otherwise be ignored.
func (s *selection) checkNoRoleFlags() error {
	for flag, names := range s.names {
		if len(*names) > 0 && !slices.ContainsFunc(resourceFlags(), func(f resourceFlag) bool { return f.name == flag }) {
			return fmt.Errorf("--%s needs --role", flag)
		}
	}
	return nil
}

func (s *selection) plain(principal string) (acls []acl.Binding, err error) {
	if err := s.checkNoRoleFlags(); err != nil {
		return nil, err
	}
	for _, name := range s.operations {
		op, err := acl.ParseOperation(name)
		if err != nil {
			return nil, err
		}
		for _, r := range s.resources() {
			if valid := operationsOf(r.Type); op != acl.All && !slices.Contains(valid, op) {
				return nil, fmt.Errorf("a resource of type %s has no operation %s; it has %v", r.Type, op, valid)
			}
			acls = append(acls, acl.Binding{Resource: r, Principal: principal, Operation: op})
		}
	}
	if len(acls) == 0 {
		return nil, errors.New("specify --operation, and a resource such as --topic, --group or --cluster")
	}
	return acls, nil
}

// operationsOf returns the operations that brokers check on resources of a type.
func operationsOf(t acl.ResourceType) []acl.Operation {
	return map[acl.ResourceType][]acl.Operation{
		acl.Topic: {acl.Read, acl.Write, acl.Create, acl.Delete, acl.Alter, acl.Describe, acl.DescribeConfigs, acl.AlterConfigs},
		acl.Group: {acl.Read, acl.Delete, acl.Describe, acl.DescribeConfigs, acl.AlterConfigs},
		acl.Cluster: {
			acl.Create, acl.Alter, acl.Describe, acl.ClusterAction, acl.DescribeConfigs, acl.AlterConfigs, acl.IdempotentWrite,
		},
		acl.TransactionalID: {acl.Write, acl.Describe, acl.TwoPhaseCommit},
		acl.DelegationToken: {acl.Describe},
		acl.User:            {acl.CreateTokens, acl.DescribeTokens},
	}[t]
}
