package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	connectcmd "github.com/weirstream/weir/cmd/weir/internal/connect"
	"github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

type runFlags struct {
	*commands
	consent         plan.Consent
	references      [2]string
	overrides       [2][]string
	dryRun          bool
	listen, console string
	starting        bool // the copy exists, at least in part, and is not supervised yet
}

func runCommand(c *commands) *cobra.Command {
	f := &runFlags{commands: c}
	cmd := &cobra.Command{
		Use: "run SOURCE TARGET", Short: "Copy a database, and follow its changes",
		Long: "Checks both databases, creates the tables that the target lacks, copies their rows, and then follows their changes\n" +
			"until it is stopped or the copy is finished. It needs no other process. Started again, it continues, with the\n" +
			"same tables unless patterns are given. A copy from PostgreSQL has a replication slot, which keeps the server's\n" +
			"WAL until weir copy finish or weir copy remove drops it.",
		Example: "  weir copy run postgres://weir@db1/shop mysql://weir@db2/shop --data shop-copy\n" +
			"  weir copy run mysql://weir@db1/shop sqlite:shop.db --table 'order*' --dry-run",
		RunE: func(cmd *cobra.Command, urls []string) error { return f.run(cmd.Context(), urls) },
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.dryRun, "dry-run", false, "only check, and print the statements and the two connectors")
	flags.BoolVar(&f.consent.ExistingRows, "allow-existing-rows", false, "copy into tables that have rows: overwrite those with the same keys; a repair deletes the others, also one that the copy starts by itself")
	flags.StringVar(&f.consent.Triggers, "triggers", plan.RefuseTriggers,
		"what to do about the target's triggers in MySQL and SQLite: refuse, suspend them until the copy ends, or keep them")
	flags.StringVar(&f.listen, "listen", "", "host:port of /metrics, /healthz and /readyz")
	flags.StringVar(&f.console, "console-listen", "127.0.0.1:0", "host:port of the console of the copy's own broker; empty for none. On loopback, it admits only you")
	for i, role := range []string{"source", "target"} {
		flags.StringVar(&f.references[i], role+"-password-ref", "", "with --url, how the worker finds the "+role+"'s password (default "+
			reference([]string{sourcePasswordVariable, targetPasswordVariable}[i])+")")
	}
	flags.StringArrayVar(&f.overrides[0], "source-config", nil, "key=value for the source connector, repeatable; an empty value removes the key")
	flags.StringArrayVar(&f.overrides[1], "sink-config", nil, "the same for the sink connector")
	return cmd
}

// settings checks the flags of this command.
func (f *runFlags) settings() (s dbcopy.Settings, err error) {
	if !slices.Contains([]string{plan.RefuseTriggers, plan.SuspendTriggers, plan.KeepTriggers}, f.consent.Triggers) {
		return s, cli.Usagef("--triggers %s: want refuse, suspend or keep", f.consent.Triggers)
	}
	s = dbcopy.Settings{Consent: f.consent, Passwords: f.references, Overrides: plan.Connectors{Source: plan.Config{}, Sink: plan.Config{}}, Examine: examine}
	for i, config := range []plan.Config{s.Overrides.Source, s.Overrides.Sink} {
		for _, pair := range f.overrides[i] {
			key, value, ok := strings.Cut(pair, "=")
			if config[key] = value; !ok || key == "" {
				return s, cli.Usagef("--%s-config: want key=value", []string{"source", "sink"}[i])
			}
		}
		if ref := f.references[i]; ref != "" && (f.worker == "" || !regexp.MustCompile(`^\$\{[^:}]+:[^}]+}$`).MatchString(ref)) {
			return s, cli.Usagef("--%s-password-ref needs --url, and a reference such as '${file:/run/secrets/db:password}'", []string{"source", "target"}[i])
		}
	}
	return s, nil
}

func examine(ctx context.Context, config plan.Config) (found plan.Findings) {
	for _, x := range connect.Examine(ctx, config, connectcmd.ExtraConnectors()...) {
		// A note begins with the key that it is about, which the user has not written.
		text := regexp.MustCompile(`^[a-z]+(\.[a-z]+)+: `).ReplaceAllString(x.Text, "")
		switch {
		case x.Code == "table_not_owned":
			found.Unowned = append(found.Unowned, x.Table)
		case x.Verdict == connect.Wrong:
			found.Errors = append(found.Errors, text)
		case x.Verdict == connect.Note:
			found.Warnings = append(found.Warnings, text)
		}
	}
	return found
}

func (f *runFlags) run(ctx context.Context, urls []string) error {
	s, err := f.settings()
	if err != nil {
		return err
	}
	f.runs = true
	x, err := f.open(ctx, urls, sqldb.Write)
	if err != nil {
		return err
	}
	defer detach(ctx, x)
	if err = f.host(ctx, x, s); err != nil && ctx.Err() != nil && f.starting {
		f.sayStopped(x) // the next run repeats the steps that the signal has cut short
		return nil
	}
	return err
}

// host runs the copy on the worker of --url, or else in this process.
func (f *runFlags) host(ctx context.Context, x *dbcopy.Copy, s dbcopy.Settings) error {
	d, err := f.attach(ctx, x)
	if err != nil {
		return err
	}
	if err := f.checkContinuation(x, d); err != nil {
		return err
	}
	f.starting = f.stored != nil && !f.dryRun
	f.refer(x, &s)
	x.Location = f.locate(x, d)
	if d == nil {
		_, err := f.checkAndRun(ctx, x, s, nil, func() error { return nil })
		return err
	}
	var p *dbcopy.Plan
	if !d.hasBroker() { // a copy that cannot start leaves no directory behind
		if p, err = f.check(ctx, x, s); err != nil || f.dryRun {
			return err
		}
	}
	return f.embed(ctx, x, d, f.console, func(ctx context.Context, services cli.Services) (bool, error) {
		return f.checkAndRun(ctx, x, s, p, func() error {
			if services.Console.URL != "" {
				f.say("console: %s/#/copies", strings.TrimSuffix(services.Console.URL, "/"))
			}
			return d.save(d.describe(x))
		})
	})
}

// checkContinuation refuses to run a copy twice.
func (f *runFlags) checkContinuation(x *dbcopy.Copy, d *directory) error {
	switch {
	case d != nil && x.Host != nil:
		return fmt.Errorf("the copy is already running in %s; see it with: %s", d.path, f.commandLine(x, "status"))
	case d != nil && d.hasBroker() && f.dryRun:
		return fmt.Errorf("the copy has been started in %s, so there is nothing to plan; see it with: %s", d.path, f.commandLine(x, "status"))
	}
	return nil
}

// refer sets what the connectors get in place of the passwords and the brokers.
func (f *runFlags) refer(x *dbcopy.Copy, s *dbcopy.Settings) {
	s.Brokers = reference(brokerVariable)
	if x.Source.Password != "" {
		s.DefaultPasswords[0] = reference(sourcePasswordVariable)
	}
	if x.TargetURL.Password != "" {
		s.DefaultPasswords[1] = reference(targetPasswordVariable)
	}
	if x.Host != nil {
		s.Brokers = strings.Join(x.Host.Cluster.Brokers, ",")
	}
}

// check prints the plan, and returns an error if the copy cannot start.
func (f *runFlags) check(ctx context.Context, x *dbcopy.Copy, s dbcopy.Settings) (*dbcopy.Plan, error) {
	p, err := x.Check(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := f.printPlan(x, p); err != nil {
		return nil, err
	}
	if len(p.Errors) > 0 {
		lines := strings.Split(strings.Join(p.Errors, "\n"), "\n")
		for i, line := range lines {
			lines[i] = cli.Escape(line)
		}
		return nil, errors.New(strings.Join(lines, "\n") + "\nthe copy cannot start, and nothing was changed")
	}
	return p, nil
}

// checkAndRun starts the copy, and supervises it. p is nil if the copy has yet to be checked. It reports whether the copy has ended.
func (f *runFlags) checkAndRun(ctx context.Context, x *dbcopy.Copy, s dbcopy.Settings, p *dbcopy.Plan, started func() error) (ended bool, err error) {
	if p == nil {
		if p, err = f.check(ctx, x, s); err != nil || f.dryRun {
			return false, err
		}
	}
	watcher := &watcher{commands: f.commands, copy: x}
	supervisor := dbcopy.NewSupervisor(x, p, s.Consent, watcher.show)
	stopMetrics, err := f.serveMetrics(ctx, x, supervisor)
	if err != nil {
		return false, err
	}
	defer stopMetrics()
	f.starting = true
	if err := x.Start(ctx, p); err != nil {
		if f.worker != "" && cmp.Or(s.DefaultPasswords[:]...) != "" {
			err = fmt.Errorf("%w\nthe worker gets references to the passwords, which its config.providers must resolve; see --source-password-ref", err)
		}
		return false, err
	}
	if err := started(); err != nil {
		return false, err
	}
	f.starting = false
	if state := supervisor.Run(ctx); state != copystate.Stopped {
		f.say("the copy has been %s", state)
		return true, nil
	}
	f.sayStopped(x)
	return false, nil
}

func (f *runFlags) sayStopped(x *dbcopy.Copy) {
	switch {
	case f.starting && f.stored == nil:
		f.say("the copy was stopped before it had started in full; its tables and its replication slot, if it has one, may exist")
	case f.worker != "":
		f.say("the connectors go on, but until this command runs again, no new table is added and the topics are not trimmed")
	case x.Source.Kind == sqldb.PostgreSQL:
		f.say("warning: the copy is stopped, but its replication slot %s stays, and makes the source keep all WAL from now on", x.Name.Slot())
	default:
		f.say("the copy is stopped; it can continue for as long as the source keeps its binlog")
	}
	f.say("  continue it: %s\n  or end it:   %s", f.commandLine(x, "run"), f.commandLine(x, "remove"))
}
