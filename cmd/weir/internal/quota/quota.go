// Package quota implements the commands that set, delete and list client quotas, using only the Kafka protocol.
package quota

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/config/units"
)

const help = `The quotas of a user, a client id, or a client id of one user apply on each broker:
  producer_byte_rate        bytes per second
  consumer_byte_rate        bytes per second
  request_percentage        percent of one thread's time
  controller_mutation_rate  partitions created or deleted per second
The quota of an IP address is:
  connection_creation_rate  new connections per second
A default applies to each user, client id or address that has no quota of its own.`

func quotaKeys() []string {
	return []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}
}

// Command returns weir quota.
func Command(c *cli.CLI) *cobra.Command {
	cmds := []*cobra.Command{quotaSet(c), quotaDelete(c), quotaList(c)}
	c.BrokersFlag(cmds...)
	return cli.Group("quota", "Limit the rates of clients", cmds...)
}

// entityFlags adds the flags that select an entity, and returns a function that reads them.
func entityFlags(cmd *cobra.Command, required bool) func() (kadm.ClientQuotaEntity, error) {
	types := []string{"user", "client-id", "ip"}
	names, defaults := make([]string, len(types)), make([]bool, len(types))
	for i, what := range []string{"user name", "client id", "IP address"} {
		cmd.Flags().StringVar(&names[i], types[i], "", what)
		cmd.Flags().BoolVar(&defaults[i], "default-"+types[i], false, "the default for every "+what)
	}
	return func() (e kadm.ClientQuotaEntity, _ error) {
		for i, t := range types {
			switch named := cmd.Flags().Changed(t); {
			case named && (defaults[i] || names[i] == ""):
				return nil, cli.Usagef("specify either --%s with a name, or --default-%s", t, t)
			case named:
				e = append(e, kadm.ClientQuotaEntityComponent{Type: t, Name: &names[i]})
			case defaults[i]:
				e = append(e, kadm.ClientQuotaEntityComponent{Type: t})
			}
		}
		if required && len(e) == 0 {
			return nil, cli.Usagef("specify --user, --client-id or --ip, or a default such as --default-user")
		}
		return e, nil
	}
}

func quotaSet(c *cli.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set KEY=VALUE...", Short: "Set quotas of a user, client id or IP address", Long: help, Args: cli.Args(cobra.MinimumNArgs(1)),
		Example: "  weir quota set --user alice producer_byte_rate=1048576",
	}
	entity := entityFlags(cmd, true)
	cmd.RunE = func(cmd *cobra.Command, pairs []string) error {
		e, err := entity()
		if err != nil {
			return err
		}
		var ops []kadm.AlterClientQuotaOp
		for _, pair := range pairs {
			key, text, _ := strings.Cut(pair, "=")
			value, err := strconv.ParseFloat(units.Remove(key, text), 64)
			if err != nil {
				return cli.Usagef("%q is not KEY=NUMBER, such as producer_byte_rate=1048576", pair)
			}
			c.WarnOfTypo("quota", key, config.DidYouMean(key, quotaKeys()))
			ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: value})
		}
		return c.Admin(cmd, func(adm *kadm.Client) error { return alter(cmd.Context(), c, adm, "updated", e, ops) })
	}
	return cmd
}

func quotaDelete(c *cli.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete [KEY...]", Short: "Delete quotas of a user, client id or IP address", Args: cli.Args(cobra.ArbitraryArgs),
		Long: "Without keys it deletes all quotas of the entity.",
	}
	entity := entityFlags(cmd, true)
	cmd.RunE = func(cmd *cobra.Command, keys []string) error {
		e, err := entity()
		if err != nil {
			return err
		}
		return c.Admin(cmd, func(adm *kadm.Client) error {
			found, err := describe(cmd.Context(), adm, e, true)
			if err != nil {
				return err
			}
			ops, err := removals(found, keys)
			if err != nil {
				return fmt.Errorf("%s: %w; see weir quota list", entityText(e), err)
			}
			return alter(cmd.Context(), c, adm, "deleted", e, ops)
		})
	}
	return cmd
}

// removals returns the operations that remove keys, or all keys, from an entity. A broker would ignore a misspelled key.
func removals(found []quota, keys []string) (ops []kadm.AlterClientQuotaOp, _ error) {
	if len(found) == 0 {
		return nil, errors.New("no quota is set")
	}
	if len(keys) == 0 {
		keys = slices.Sorted(maps.Keys(found[0].Values))
	}
	for _, key := range keys {
		if _, ok := found[0].Values[key]; !ok {
			return nil, cli.WithMessage(fmt.Errorf("%s is not set", key), config.DidYouMean(key, quotaKeys()))
		}
		ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	return ops, nil
}

func quotaList(c *cli.CLI) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List quotas", Long: help, Args: cli.Args(cobra.NoArgs)}
	entity := entityFlags(cmd, false)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		e, err := entity()
		if err != nil {
			return err
		}
		return c.Admin(cmd, func(adm *kadm.Client) error {
			found, err := describe(cmd.Context(), adm, e, false)
			if err != nil {
				return err
			}
			var rows [][]string
			for _, q := range found {
				for _, key := range slices.Sorted(maps.Keys(q.Values)) {
					rows = append(rows, []string{q.text, key, strconv.FormatFloat(q.Values[key], 'f', -1, 64)})
				}
			}
			return c.Print(found, []string{"ENTITY", "QUOTA", "VALUE"}, rows)
		})
	}
	return cmd
}

// quota holds the quotas of one entity.
type quota struct {
	Entity map[string]*string `json:"entity"` // null is the default
	Values map[string]float64 `json:"values"`
	text   string
}

// describe returns the quotas of the entities that have the components of e, and if strict no others.
func describe(ctx context.Context, adm *kadm.Client, e kadm.ClientQuotaEntity, strict bool) ([]quota, error) {
	var filter []kadm.DescribeClientQuotaComponent
	for _, part := range e {
		f := kadm.DescribeClientQuotaComponent{Type: part.Type, MatchName: part.Name}
		if part.Name == nil {
			f.MatchType = kmsg.QuotasMatchTypeDefault
		}
		filter = append(filter, f)
	}
	described, err := adm.DescribeClientQuotas(ctx, strict, filter)
	if err != nil {
		return nil, fmt.Errorf("describe quotas: %w", err)
	}
	found := []quota{}
	for _, d := range described {
		q := quota{Entity: map[string]*string{}, Values: map[string]float64{}, text: entityText(d.Entity)}
		for _, part := range d.Entity {
			q.Entity[part.Type] = part.Name
		}
		for _, v := range d.Values {
			q.Values[v.Key] = v.Value
		}
		found = append(found, q)
	}
	slices.SortFunc(found, func(a, b quota) int { return cmp.Compare(a.text, b.text) })
	return found, nil
}

func alter(ctx context.Context, c *cli.CLI, adm *kadm.Client, verb string, e kadm.ClientQuotaEntity, ops []kadm.AlterClientQuotaOp) error {
	altered, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{Entity: e, Ops: ops}})
	if err != nil {
		return fmt.Errorf("alter quotas: %w", err)
	}
	results := map[string]error{}
	for _, a := range altered {
		results[entityText(a.Entity)] = cli.WithMessage(a.Err, a.ErrMessage)
	}
	return c.Report(verb, results)
}

// entityText returns an entity in the form user=alice,client-id=<default>.
func entityText(e kadm.ClientQuotaEntity) string {
	var parts []string
	for _, part := range e {
		parts = append(parts, part.Type+"="+*cmp.Or(part.Name, new("<default>")))
	}
	slices.Sort(parts)
	slices.Reverse(parts) // the user first
	return strings.Join(parts, ",")
}
