package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/internal/tools/reset"
)

type resetOptions struct {
	reset.Options

	dryRun, force bool
	rejoinWait    time.Duration
}

const resetHelp = `Deletes the state of an application, so that its next start computes its results again, with the same or a
changed version. With --to TIME, the earlier results stay as they are. Tables are always read whole, and streams
from early enough that each window is complete.

A result whose input has expired or been compacted stays as it is too. If it still changes, as a total over all
time does, the reset is refused. Rows that the application no longer produces are deleted from its table outputs.
Other outputs receive their records a second time. The command first shows all that.

Stop all instances first. The last that has stopped stays in the group for its session timeout, 8 s by default;
--force removes it. After an interrupted reset the application does not start until the reset is repeated.

State directories can stay: an instance notices the new changelogs and discards its copy. Only a store
without a changelog needs App.CleanUp, or the deletion of the directory.`

func resetCommand(c *cli.CLI) *cobra.Command {
	var o resetOptions
	var to string
	cmd := &cobra.Command{
		Use: "reset APP", Short: "Delete the state of an application, so that it computes its results again", Long: resetHelp,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.To, err = cli.ParsePosition("--to", to); err != nil {
				return err
			}
			for _, topic := range slices.Concat(o.Delete, o.Keep) {
				if !topology.LooksInternal(args[0], topic) {
					return cli.Usagef("%s is not the name of an internal topic of %s", topic, args[0])
				}
			}
			return withApp(cmd.Context(), c, args[0], func(app *saved.App) error { return runReset(cmd.Context(), c, app, &o) })
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.dryRun, "dry-run", false, "show what would be done, and change nothing")
	f.BoolVar(&o.force, "force", false, "remove stopped instances from the group instead of waiting for their session timeout")
	f.DurationVar(&o.rejoinWait, "rejoin-wait", 5*time.Second, "with --force: how long to watch for running instances that rejoin")
	f.StringVar(&to, "to", "start", "where to recompute from: start, or a time such as 2026-01-02T15:04:05Z; end or an offset skips the streams' records before it")
	f.BoolVar(&o.StartOver, "start-over", false, "instead of a refusal, replace the results with what the input that is left gives")
	f.StringSliceVar(&o.Delete, "delete-topic", nil, "an internal topic to delete, if the command cannot determine its owner")
	f.StringSliceVar(&o.Keep, "keep-topic", nil, "a topic to keep although it looks like an internal one")
	return cmd
}

func runReset(ctx context.Context, c *cli.CLI, app *saved.App, o *resetOptions) error {
	p, err := reset.NewPlan(ctx, app, &o.Options)
	if err != nil {
		return err
	}
	errBlocked := checkApplicable(p, o)
	if p.DryRun = o.dryRun; o.dryRun {
		if errBlocked != nil {
			c.Noticef("%v\n", errBlocked)
		}
		defer c.Noticef("dry run: nothing was changed\n")
		return printPlan(c, p)
	}
	if errBlocked != nil {
		return errBlocked
	}
	if p.Members > 0 {
		if err := app.RemoveMembers(ctx, o.rejoinWait); err != nil {
			return err
		}
	}
	if err := printPlan(c, p); err != nil {
		return err
	}
	if err := p.Apply(ctx); err != nil {
		return err
	}
	c.Noticef("application %s was reset; state directories can stay, but stores without a changelog need App.CleanUp\n", app.ID)
	return nil
}

// checkApplicable returns why the plan cannot be applied, or nil.
func checkApplicable(p *reset.Plan, o *resetOptions) error {
	errs := []error{p.Refusal}
	if p.Members > 0 && !o.force {
		errs = append(errs, fmt.Errorf("group %s has members (%d): stop all instances first; "+
			"if they have stopped, wait for their session timeout (8 s by default) or add --force", p.Application, p.Members))
	}
	if len(p.Undecided) > 0 {
		var names []string
		for _, t := range p.Undecided {
			names = append(names, t.Topic)
		}
		errs = append(errs, fmt.Errorf("some topics are named like those of %s, but may belong to another application or to you: "+
			"add --delete-topic %s if they belong to it, and list the others with --keep-topic", p.Application, strings.Join(names, ",")))
	}
	return errors.Join(errs...)
}

func printPlan(c *cli.CLI, p *reset.Plan) error {
	var rows [][]string
	for _, r := range p.Results {
		if p.Refusal == nil {
			rows = append(rows, resultRows(r)...)
		}
	}
	for _, x := range p.Inexact {
		rows = append(rows, []string{"inexact", x.Name, x.Reason})
	}
	add := func(action string, topics []reset.Topic) {
		for _, t := range topics {
			rows = append(rows, []string{action, t.Topic, t.Reason})
		}
	}
	add("delete", p.Delete)
	add("keep", p.Keep)
	add("undecided", p.Undecided)
	for _, o := range p.Offsets {
		rows = append(rows, []string{"move offset", o.Topic, fmt.Sprintf("partition %d to %d", o.Partition, o.Offset)})
	}
	return c.Print(p, []string{"ACTION", "TOPIC", "DETAIL"}, rows)
}

func resultRows(r reset.Result) [][]string {
	name, from, deletes := cmp.Or(r.Topic, r.Operator), recompute.FormatTime(r.From.UnixMilli()), ""
	if r.Deletes {
		deletes = "; rows that are no longer produced are deleted"
	}
	if r.AfterSessions {
		deletes += " if they follow all sessions that are left"
	} else if r.Deletes && r.RowsFrom.After(r.From) {
		deletes += " if their last record is from " + recompute.FormatTime(r.RowsFrom.UnixMilli()) + " or later"
	}
	if r.From.IsZero() {
		return [][]string{{"recompute", name, "all results" + deletes}}
	}
	recomputed, left := "results from "+from+" on", "earlier results, except those that a failed record adds"
	if r.Windows {
		recomputed, left = "windows that start at "+from+" or later", "earlier windows"
	} else if r.Before.Before(r.From) {
		recomputed, left = recomputed+", and earlier ones whose input is left", "the other results"
	}
	if r.Reason != "" {
		left += ": " + r.Reason
	}
	return [][]string{{"recompute", name, recomputed + deletes}, {"leave", name, left}}
}
