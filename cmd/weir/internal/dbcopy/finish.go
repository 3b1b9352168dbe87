package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
	"github.com/weirstream/weir/internal/tools/dbcopy/verify"
)

func finishCommand(c *commands) *cobra.Command {
	f := &verifyFlags{commands: c}
	var o dbcopy.FinishOptions
	cmd := &cobra.Command{
		Use: "finish SOURCE TARGET", Short: "Cut over: complete the target, verify it, and end the copy",
		Long: "Stop the source's writers first. This waits until the source is quiet and the target has its last change, copies the\n" +
			"tables that were set aside, and verifies all rows. It then completes the target's schema, advances its sequences, and\n" +
			"does what weir copy remove does. If the rows or the schemas differ, or the source is written to, it exits with 1, and\n" +
			"the copy goes on. If it was interrupted, run it again.",
		RunE: func(cmd *cobra.Command, urls []string) error {
			ctx := cmd.Context()
			x, err := c.open(ctx, urls, sqldb.Write)
			if err != nil {
				return err
			}
			defer detach(ctx, x)
			d, err := c.attach(ctx, x)
			if err != nil {
				return err
			}
			var unprinted error
			o.Limits, o.Succeeded = f.limits, func(report *verify.Report) {
				unprinted = f.print(report)
				c.say("the copy is finished, and %s can take over", x.TargetURL)
			}
			return c.withConnectors(ctx, x, d, true, func(ctx context.Context) (ended bool, _ error) {
				report, err := x.Finish(ctx, o)
				if report != nil {
					unprinted = f.print(report)
				}
				return err == nil, errors.Join(err, unprinted)
			})
		},
	}
	f.addTo(cmd)
	cmd.Flags().DurationVar(&o.Timeout, "timeout", time.Minute, "how long to wait for the source to be quiet")
	cmd.Flags().StringArrayVar(&o.Accept, "accept", nil, "name of an object that the target may lack, or rows:TABLE if its rows may differ; repeatable, with the patterns of --table")
	return cmd
}

func removeCommand(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "remove SOURCE TARGET", Short: "End a copy, and drop its slot and publication",
		Long: "Ends a copy without checking it. This deletes its connectors, topics and directory, drops its replication slot and\n" +
			"publication, and restores suspended triggers. The rows of the target stay. It does what it can if the directory\n" +
			"or one of the databases is lost.",
		RunE: func(cmd *cobra.Command, urls []string) error { return c.remove(cmd.Context(), urls) },
	}
}

func (c *commands) remove(ctx context.Context, urls []string) error {
	x, err := c.newCopy(ctx, urls) // the target is cleaned up even if the source is gone
	if err != nil {
		return err
	}
	defer detach(ctx, x)
	unreachable := openTarget(ctx, x, sqldb.Write) // the slot matters most, and a dead target is a common reason to give up
	d, err := c.attach(ctx, x)
	if err != nil {
		return err
	}
	if d != nil && x.Host == nil {
		unlock, err := d.lock()
		if err != nil {
			return err
		}
		defer unlock()
	}
	found, err := x.HasTraces(ctx)
	if err != nil {
		return err
	}
	if c.warnOfSlots(ctx, x); !found && (d == nil || d.file == nil) {
		return errors.Join(unreachable, c.notStarted(x))
	}
	if err := x.Remove(ctx); err != nil {
		return err
	}
	if d != nil && x.Host == nil { // otherwise the process that runs it does that
		if err := d.remove(); err != nil {
			return err
		}
	}
	if unreachable != nil {
		return fmt.Errorf("the copy is removed from the source; run this again to clean up the target: %w", unreachable)
	}
	return c.PrintLine(map[string]string{"name": string(x.Name), "state": copystate.Removed}, "copy "+string(x.Name)+" is removed")
}
