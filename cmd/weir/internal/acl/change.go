package acl

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/security/acl"
)

const dryRunUsage = "print what would change, and change nothing"

func grant(c *cli.CLI) *cobra.Command {
	cmd, s := creation(c, acl.Allow)
	cmd.Use, cmd.Short = "grant USER", "Allow operations, or give a user a role"
	cmd.Long = "Creates ACLs that allow. USER is a name, a principal such as User:alice, or * for everyone."
	cmd.Example = "  weir acl grant alice --role producer --topic orders\n" +
		"  weir acl grant shop --role streams --application-id shop --from orders --to totals\n" +
		"  weir acl grant bob --operation Read,DescribeConfigs --topic 'logs-*'"
	s.roleFlags(cmd)
	return cmd
}

func deny(c *cli.CLI) *cobra.Command {
	cmd, _ := creation(c, acl.Deny)
	cmd.Use, cmd.Short = "deny USER", "Deny operations, whatever other ACLs allow"
	cmd.Long = "Creates ACLs that deny. They win over all ACLs that allow, but do not restrict super users."
	cmd.Example = "  weir acl deny bob --operation All --topic salaries"
	return cmd
}

func creation(c *cli.CLI, permission acl.Permission) (*cobra.Command, *selection) {
	var s selection
	var dryRun bool
	cmd := &cobra.Command{
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			acls, err := s.acls(args[0], permission)
			if err != nil {
				return err
			}
			return withACLs(cmd.Context(), c, func(client *kgo.Client, set *acl.Set) error {
				rows, after := make([]row, len(acls)), *set
				for n, b := range acls {
					if rows[n] = rowOf(b, "created"); set.Has(b) {
						rows[n].Result = "exists"
					} else if dryRun {
						rows[n].Result = "would be created"
					}
					after, _ = after.With(b) // s.acls has validated it
				}
				if !dryRun {
					if err := create(cmd.Context(), client, acls, rows); err != nil {
						return err
					}
				}
				if permission == acl.Allow {
					warnOverruled(c, &after, acls, acl.DeniedByACL, "denied")
				}
				return report(c, rows, "created")
			})
		},
	}
	s.flags(cmd, "only from these IP addresses")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	return cmd, &s
}

// warnOverruled warns if another ACL keeps a change from having its effect.
func warnOverruled(c *cli.CLI, after *acl.Set, changed []acl.Binding, reason acl.Reason, effect string) {
	for _, b := range changed {
		r := requestOf(b)
		if d := new(acl.Policy).Decide(after, r); d.Reason == reason {
			c.Noticef("warning: %s\n", cli.Escape(fmt.Sprintf("%s on %s is still %s by: %s", r.Operation, b.Resource, effect, d.Rule())))
		}
	}
}

func (r *row) setError(code int16, message *string) {
	if err := brokerError(code, message, acl.Alter); err != nil {
		r.Result, r.Error = "failed", err.Error()
	}
}

// report prints the rows, and returns an error if any failed.
func report(c *cli.CLI, rows []row, verb string) error {
	if err := printRows(c, rows); err != nil {
		return err
	}
	if failed := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.Error == "" }); len(failed) > 0 {
		return fmt.Errorf("%d of %d ACLs not %s", len(failed), len(rows), verb)
	}
	return nil
}

var errResultCount = errors.New("the broker's response has the wrong number of results; see what changed with: weir acl list")

// create creates ACLs, and records each error in the row with the same index.
func create(ctx context.Context, client *kgo.Client, acls []acl.Binding, rows []row) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, b := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceType(b.Type), ResourceName: b.Name, ResourcePatternType: kmsg.ACLResourcePatternType(b.Pattern),
			Principal: b.Principal, Host: b.Host, Operation: kmsg.ACLOperation(b.Operation),
			PermissionType: kmsg.ACLPermissionType(b.Permission),
		})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("create ACLs: %w", err)
	}
	if len(resp.Results) != len(rows) {
		return errResultCount
	}
	for n, r := range resp.Results {
		rows[n].setError(r.ErrorCode, r.ErrorMessage)
	}
	return nil
}

// remove deletes ACLs, and records each error in the row with the same index.
func remove(ctx context.Context, client *kgo.Client, acls []acl.Binding, rows []row) error {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, b := range acls {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: kmsg.ACLResourceType(b.Type), ResourceName: &b.Name, ResourcePatternType: kmsg.ACLResourcePatternType(b.Pattern),
			Principal: &b.Principal, Host: &b.Host, Operation: kmsg.ACLOperation(b.Operation),
			PermissionType: kmsg.ACLPermissionType(b.Permission),
		})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("delete ACLs: %w", err)
	}
	if len(resp.Results) != len(rows) {
		return errResultCount
	}
	for n, r := range resp.Results {
		rows[n].setError(r.ErrorCode, r.ErrorMessage)
		for _, m := range r.MatchingACLs {
			rows[n].setError(m.ErrorCode, m.ErrorMessage)
		}
	}
	return nil
}

// revocation holds the flags of weir acl revoke.
type revocation struct {
	selection
	all, denials, dryRun bool
}

func revoke(c *cli.CLI) *cobra.Command {
	var r revocation
	cmd := &cobra.Command{
		Use: "revoke USER", Short: "Delete ACLs", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Deletes the ACLs that grant created with the same flags, or with --deny those that deny created. It fails if\n" +
			"there are none, and warns if another ACL still allows an operation.",
		Example: "  weir acl revoke alice --role producer --topic orders\n  weir acl revoke bob --all --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			named, selects, err := r.selector(args[0])
			if err != nil {
				return err
			}
			return withACLs(cmd.Context(), c, func(client *kgo.Client, set *acl.Set) error {
				found := slices.DeleteFunc(set.Select(acl.Everything()), func(b acl.Binding) bool { return !selects(b) })
				rows, after := make([]row, len(found)), *set
				for n, b := range found {
					if rows[n] = rowOf(b, "deleted"); r.dryRun {
						rows[n].Result = "would be deleted"
					}
					after, _ = after.Without(b)
				}
				if !r.dryRun && len(found) > 0 {
					if err := remove(cmd.Context(), client, found, rows); err != nil {
						return err
					}
				}
				if r.all {
					named = found
				}
				if !r.denials {
					warnOverruled(c, &after, named, acl.AllowedByACL, "allowed")
				}
				if len(found) == 0 {
					return fmt.Errorf("no such ACL exists; see those of the user with: weir acl list %q", args[0])
				}
				return report(c, rows, "deleted")
			})
		},
	}
	r.flags(cmd, "only the ACLs for these IP addresses, or for *; by default those of all hosts")
	r.roleFlags(cmd)
	cmd.Flags().BoolVar(&r.all, "all", false, "all ACLs of the user, or all on the given resources, instead of --operation or --role")
	cmd.Flags().BoolVar(&r.denials, "deny", false, "delete ACLs that deny, instead of those that allow")
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, dryRunUsage)
	return cmd
}

// selector returns the ACLs that the flags name, which are none with --all, and a function that selects those to delete.
func (r *revocation) selector(user string) ([]acl.Binding, func(acl.Binding) bool, error) {
	permission := acl.Allow
	if r.denials {
		permission = acl.Deny
	}
	if !r.all {
		named, err := r.acls(user, permission)
		return named, func(b acl.Binding) bool {
			if len(r.hosts) == 0 {
				b.Host = acl.Wildcard
			}
			return slices.Contains(named, b)
		}, err
	}
	if r.role != "" || len(r.operations)+len(r.hosts) > 0 || r.checkNoRoleFlags() != nil {
		return nil, nil, cli.Usagef("--all can be combined only with resources and --deny")
	}
	name, err := principal(user)
	resources := r.resources()
	return nil, func(b acl.Binding) bool {
		return b.Principal == name && b.Permission == permission && (len(resources) == 0 || slices.Contains(resources, b.Resource))
	}, err
}
