package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/tools/dbcopy"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
	"github.com/weirstream/weir/internal/tools/dbcopy/verify"
)

// verifyFlags are the flags of the commands that verify.
type verifyFlags struct {
	*commands
	limits      dbcopy.Limits
	shown       int
	repair, yes bool
}

func (f *verifyFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.limits.Rate, "rate", 0, "rows per second to read from each database; 0 for no limit")
	cmd.Flags().DurationVar(&f.limits.MaxLag, "max-lag", 30*time.Second, "how long a difference may be lag while nothing shows that the copy is catching up")
	cmd.Flags().IntVar(&f.shown, "show", 100, "rows to list for each table; -o json lists all")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if f.limits.Rate < 0 || f.limits.MaxLag < 0 || f.shown < 0 {
			return cli.Usagef("--rate, --max-lag and --show must not be negative")
		}
		return nil
	}
}

func verifyCommand(c *commands) *cobra.Command {
	f := &verifyFlags{commands: c}
	cmd := &cobra.Command{
		Use: "verify SOURCE TARGET", Short: "Compare every row of a copy with its source",
		Long: "Compares every row by its meaning, while both databases change, and exits with 0 only if they are equal. It reads\n" +
			"in chunks, needs only the privilege SELECT, and works for a copy that any tool has made. A row that keeps changing\n" +
			"is listed as undecided. For a copy of weir copy run, it knows the lag and the tables, and records its result.",
		Example: "  weir copy verify postgres://weir@db1/shop mysql://weir@db2/shop\n  weir copy verify postgres://weir@db1/shop mysql://weir@db2/shop --repair\n" +
			"  weir copy verify postgres://reader@db1/shop postgres://reader@db2/reports -t orders --target-name 'shop_${schema}_${table}' --rate 10000",
		RunE: func(cmd *cobra.Command, urls []string) error { return f.run(cmd.Context(), urls) },
	}
	f.addTo(cmd)
	cmd.Flags().BoolVar(&f.repair, "repair", false, "have the rows that differ sent again, and delete those that the source lacks; it asks first")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "repair without asking")
	return cmd
}

func (f *verifyFlags) run(ctx context.Context, urls []string) error {
	access := sqldb.Read
	if f.repair {
		access = sqldb.Write
	}
	x, err := f.open(ctx, urls, access)
	if err != nil {
		return err
	}
	defer detach(ctx, x)
	d, err := f.attach(ctx, x)
	if err != nil {
		return err
	}
	if f.repair && !f.isWhole(x) { // it may have to skip the changes of any table
		return cli.Usagef("--repair is for the whole copy; leave out the patterns")
	} else if f.repair {
		return f.withConnectors(ctx, x, d, false, func(ctx context.Context) (bool, error) { return false, f.runRepair(ctx, x) })
	}
	if stored, err := x.Stored(ctx); err != nil {
		return err
	} else if x.Host != nil && stored.Source == nil {
		return f.notStarted(x)
	} else if x.Host == nil && d.file != nil {
		f.say("warning: the copy is stopped, so it lacks the changes since then; continue it with: %s", f.commandLine(x, "run"))
	}
	f.warnOfSlots(ctx, x)
	report, err := x.Verify(ctx, f.limits)
	if err != nil {
		return err
	}
	return f.conclude(ctx, x, report)
}

func (f *verifyFlags) runRepair(ctx context.Context, x *dbcopy.Copy) error {
	report, err := x.Repair(ctx, f.limits, func(r *verify.Report, fixes []dbcopy.Fix) bool { return f.confirm(ctx, x, r, fixes) })
	if report == nil || errors.Is(err, dbcopy.ErrDeclined) && !f.JSON() {
		return err
	}
	return errors.Join(f.conclude(ctx, x, report), err)
}

// warnOfSlots names the slots of other copies that nobody reads.
func (c *commands) warnOfSlots(ctx context.Context, x *dbcopy.Copy) {
	slots, _ := x.Slots(ctx) // the command's own queries will fail too
	for _, warning := range x.Forgotten(slots) {
		c.say("warning: %s", warning)
	}
}

// conclude prints and records a report, and returns an error unless the copy is equal.
func (f *verifyFlags) conclude(ctx context.Context, x *dbcopy.Copy, r *verify.Report) error {
	if err := f.print(r); err != nil {
		return err
	}
	// A verification of other tables than the copy's does not speak for it.
	if x.Host != nil && f.isWhole(x) {
		if err := x.Record(ctx, r); err != nil {
			f.say("warning: %v", err)
		}
	}
	switch {
	case r.Result == verify.Undecided && r.IsEqualButPending():
		return errors.New("the tables that are followed are equal; the others are copied and verified by weir copy finish")
	case r.Result == verify.Undecided:
		return errors.New("nothing is known to differ, but not everything could be compared")
	case r.Result == verify.Equal:
		return nil
	case f.stored != nil && !f.repair:
		return fmt.Errorf("the copy differs from its source; fix it with: %s", f.commandLine(x, "verify --repair"))
	}
	return errors.New("the copy differs from its source")
}

func (f *verifyFlags) confirm(ctx context.Context, x *dbcopy.Copy, r *verify.Report, fixes []dbcopy.Fix) bool {
	if r != nil && !f.JSON() {
		_ = f.print(r) // the plan follows on standard error
	}
	f.say("to repair %s:", x.TargetURL)
	for _, fix := range fixes {
		f.say("  %s: %s", fix.Table, fix.Text)
	}
	return f.yes || f.Interactive() && f.Confirm(ctx, "Repair?")
}

func (f *verifyFlags) print(r *verify.Report) error {
	if f.JSON() {
		return f.Print(r, nil, nil)
	}
	var rows [][]string
	var lines, notes []string
	var total int64
	for _, t := range r.Tables {
		rows, total = append(rows, []string{t.Table, english.Plural(int(t.Rows), "row", ""), summarize(t)}), total+t.Rows
		if details := f.details(t); len(details) > 0 {
			lines = append(append(lines, "", t.Table+":"), details...)
		}
		for _, note := range t.Notes {
			notes = append(notes, "note: "+t.Table+": "+note)
		}
	}
	if r.Reason != "" {
		notes = append(notes, "undecided: "+r.Reason)
	}
	for _, note := range r.Notes {
		notes = append(notes, "note: "+note)
	}
	if lines = append(append(lines, ""), notes...); r.Result == verify.Equal {
		lines = append(lines, fmt.Sprintf("the copy equals its source: %s in %s", english.Plural(int(total), "row", ""), english.Plural(len(r.Tables), "table", "")))
	}
	return errors.Join(f.Print(nil, []string{"TABLE", "SOURCE", "RESULT"}, rows), f.PrintLines(lines))
}

func summarize(t *verify.TableReport) string {
	var parts []string
	if len(t.Different) > 0 {
		parts = append(parts, english.Plural(len(t.Different), "row", ""))
	}
	if n := int64(len(t.Undecided)) + t.Unchecked; n > 0 && t.Result == verify.Different {
		parts = append(parts, english.Plural(int(n), "more row", "")+" undecided")
	} else if n > 0 {
		parts = append(parts, english.Plural(int(n), "row", ""))
	}
	if len(parts) == 0 {
		return t.Result
	}
	return t.Result + ": " + strings.Join(parts, ", ")
}

func (f *verifyFlags) details(t *verify.TableReport) (lines []string) {
	if t.MissingTable {
		lines = append(lines, "  the target has no table "+t.Target)
	}
	for _, name := range t.MissingColumns {
		lines = append(lines, "  the copy has no column "+name)
	}
	lines = append(lines, f.rowLines(t.Different)...)
	if t.Reason != "" {
		lines = append(append(lines, "  undecided: "+t.Reason), f.rowLines(t.Undecided)...)
	}
	return lines
}

func (f *verifyFlags) rowLines(rows []verify.Row) (lines []string) {
	kinds := map[string]string{
		verify.Missing: "missing from the copy", verify.Extra: "only in the copy", verify.Changed: "differs",
		verify.Repeated: "not as often in the copy as in the source",
	}
	for _, row := range rows[:min(len(rows), f.shown)] {
		lines = append(lines, "  "+row.Key+": "+kinds[row.Kind])
		for _, c := range row.Columns {
			lines = append(lines, fmt.Sprintf("    %s: %s in the source, %s in the copy", c.Name, verify.Show(c.Source), verify.Show(c.Target)))
		}
	}
	if len(rows) > f.shown {
		lines = append(lines, "  and "+english.Plural(len(rows)-f.shown, "more row", "")+"; --show lists more")
	}
	return lines
}
