package dbcopy

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy"
)

func statusCommand(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "status SOURCE TARGET", Short: "Show the lag, the problems and the last verification of a copy",
		RunE: func(cmd *cobra.Command, urls []string) error {
			ctx := cmd.Context()
			x, err := c.openSource(ctx, urls)
			if err != nil {
				return err
			}
			defer detach(ctx, x)
			d, err := c.attach(ctx, x)
			if err != nil {
				return err
			}
			c.warnOfSlots(ctx, x)
			state, err := stateOf(ctx, x, d != nil && d.file != nil)
			if err != nil {
				return err
			} else if state == nil {
				return c.notStarted(x)
			}
			return c.printState(state)
		},
	}
}

// stateOf returns the state of a copy, with the present size of its slot, or nil if the copy is not found.
func stateOf(ctx context.Context, x *dbcopy.Copy, hasDirectory bool) (state *copystate.Copy, err error) {
	slot, err := x.Slot(ctx)
	if err == nil && x.Host != nil {
		state, err = x.State(ctx)
	}
	if state == nil && (slot != nil || hasDirectory) {
		state = &copystate.Copy{Name: string(x.Name), Status: copystate.Status{Source: x.Source.String(), Target: x.TargetURL.String(), State: copystate.Stopped}}
	}
	if state != nil && state.State == copystate.Stopped && x.Host != nil && x.IsCopying(ctx) {
		state.Warnings = append(state.Warnings, "only weir copy run is stopped: the connectors go on copying, but no new table is added, and the topics are not trimmed")
	}
	if slot != nil {
		if state.Slot, state.RetainedBytes = slot.Name, slot.RetainedBytes; !slot.Active && state.State == copystate.Stopped {
			state.Problems = append(state.Problems, copystate.Problem{Text: slot.String() + ".", Advice: "Continue the copy, or end it with weir copy remove."})
		}
	}
	return state, err
}

func (c *commands) printState(s *copystate.Copy) error {
	if c.JSON() {
		return c.Print(s, nil, nil)
	}
	lines := []string{fmt.Sprintf("copy %s of %s to %s: %s", s.Name, s.Source, s.Target, s.State)}
	if s.State != copystate.Stopped && !s.HasEnded() {
		lines = append(lines, fmt.Sprintf("tables: %d, of which %d are copied", s.Tables, s.Copied),
			fmt.Sprintf("lag: %v, and %s in the topics", time.Duration(s.LagSeconds)*time.Second, english.Plural(int(s.LagRecords), "record", "")))
	}
	if s.Slot != "" {
		lines = append(lines, fmt.Sprintf("slot: %s, which retains %s of WAL", s.Slot, humanize.IBytes(uint64(s.RetainedBytes))))
	}
	if v := s.Verification; v != nil {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("last verification: %s, %s %s", humanize.Time(v.Time), v.Result, strings.Join(v.Unequal, ", "))))
	}
	for _, a := range s.Aside {
		lines = append(lines, asideText(a))
	}
	for _, text := range s.Warnings {
		lines = append(lines, "warning: "+text)
	}
	for _, p := range s.Problems {
		lines = append(lines, strings.Split(problemText(p), "\n")...)
	}
	return c.PrintLines(lines)
}
