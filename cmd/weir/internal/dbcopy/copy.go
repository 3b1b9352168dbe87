// Package dbcopy implements the commands that copy a database, verify the copy, and cut over to it.
package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/dbcopy"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// The variables with the passwords. The connectors refer to them too, unless the user names another provider.
const (
	sourcePasswordVariable = "WEIR_SOURCE_PASSWORD"
	targetPasswordVariable = "WEIR_TARGET_PASSWORD"
)

// Embedder is what the commands need from those that run a broker.
type Embedder struct {
	// DataDir returns the user's data directory for Weir.
	DataDir func() (string, error)
	// Run runs a broker in e.Dir, and calls prepare once it has an address. Then it starts a worker with e.Properties, and a console if
	// e.Listen is set. It calls use, and stops them all when that returns.
	Run func(ctx context.Context, e cli.Embedding, prepare func(broker string) error, use func(ctx context.Context, s cli.Services, broker string) error) error
}

// commands is the state that this package's commands share.
type commands struct {
	*cli.CLI
	embedder Embedder

	name, data, worker string
	passwordFiles      [2]string
	selection          sqldb.Selection
	logLevel           string
	log                *slog.Logger

	stored *sqldb.Selection // of the copy, if it has been started
	runs   bool             // the command is weir copy run
}

// Command returns weir copy.
func Command(shared *cli.CLI, embedder Embedder) *cobra.Command {
	c := &commands{CLI: shared, embedder: embedder}
	run, verify := runCommand(c), verifyCommand(c)
	all := []*cobra.Command{run, verify, statusCommand(c), finishCommand(c), removeCommand(c)}
	for _, cmd := range all {
		cmd.Args = cli.Args(cobra.ExactArgs(2))
		flags := cmd.Flags()
		flags.StringVarP(&c.data, "data", "d", "", "directory of the copy's own broker; by default that of its last run, or one in the user's data directory")
		flags.StringVar(&c.worker, "url", "", "REST API of a Weir worker that runs the copy instead, on the cluster of --brokers")
		flags.StringVar(&c.name, "name", "", "name of the copy; by default it is derived from the two URLs")
		flags.StringVar(&c.passwordFiles[0], "source-password-file", "", "file with the source's password; or set "+sourcePasswordVariable)
		flags.StringVar(&c.passwordFiles[1], "target-password-file", "", "file with the target's password; or set "+targetPasswordVariable)
		flags.StringVar(&c.logLevel, "log-level", "error", "of the copy's own broker and worker: debug, info, warn or error")
	}
	for _, cmd := range []*cobra.Command{run, verify} {
		flags := cmd.Flags()
		flags.StringSliceVarP(&c.selection.Tables, "table", "t", nil, "pattern of the tables, with * and ?, and with or without the schema; by default all")
		flags.StringSliceVarP(&c.selection.ExcludeTables, "exclude-table", "T", nil, "pattern of tables to leave out")
		flags.StringSliceVar(&c.selection.ExcludeColumns, "exclude-column", nil, "pattern of columns to leave out, as TABLE.COLUMN")
		flags.StringVar(&c.selection.TargetName, "target-name", "", "name of a table's copy, with ${schema} and ${table}")
	}
	c.BrokersFlag(all...)
	cmd := cli.Group("copy", "Copy a database, keep the copy current, and prove it", all...)
	cmd.Long = "Copies PostgreSQL, MySQL or MariaDB to one of those or to SQLite. Each command takes the source and the target:\n" +
		"postgres://USER@HOST:PORT/DATABASE, mysql://USER@HOST:PORT/DATABASE or sqlite:FILE."
	return cmd
}

func (c *commands) say(format string, args ...any) {
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		c.Noticef("%s\n", cli.Escape(line))
	}
}

// endpoints reads the two URLs, and finds their passwords.
func (c *commands) endpoints(urls []string) (both [2]sqldb.Endpoint, err error) {
	for i, role := range []string{"source", "target"} {
		if both[i], err = sqldb.Parse(urls[i]); err != nil {
			return both, cli.Usagef("%s: %w", role, err)
		}
		if file := c.passwordFiles[i]; file != "" {
			text, err := os.ReadFile(filepath.Clean(file))
			if err == nil {
				text, err = textfile.UTF8(text)
			}
			if err != nil {
				return both, fmt.Errorf("--%s-password-file: %w", role, err)
			}
			both[i].Password = string(textfile.TrimEnd(text))
		} else if both[i].Kind != sqldb.SQLite {
			both[i].Password = cmp.Or(both[i].Password, os.Getenv([]string{sourcePasswordVariable, targetPasswordVariable}[i]))
		}
	}
	return both, nil
}

func (c *commands) checkFlags(source sqldb.Endpoint) (err error) {
	switch format := c.selection.TargetName; {
	case source.Kind == sqldb.SQLite:
		return cli.Usagef("SQLite can only be the target")
	case c.data != "" && c.worker != "":
		return cli.Usagef("a copy runs either in --data or on the worker of --url")
	case format != "" && (!strings.Contains(format, "${table}") || strings.Count(format, ".") > 1 ||
		strings.ContainsAny(strings.NewReplacer("${table}", "", "${schema}", "").Replace(format), "${}\"`,")):
		return cli.Usagef("--target-name %s: want a name with ${table}, such as 'old_${table}' or 'archive.${table}'; quote it for the shell", format)
	case c.name != "" && plan.Name(c.name).Check() != nil:
		return cli.Usagef("--name %s: %w", c.name, plan.Name(c.name).Check())
	}
	c.log, err = c.Logger(c.logLevel)
	return err
}

// open connects to both databases. A file of SQLite that does not exist is left alone. The caller closes the copy.
func (c *commands) open(ctx context.Context, urls []string, access sqldb.Access) (*dbcopy.Copy, error) {
	x, err := c.openSource(ctx, urls)
	if err != nil {
		return nil, err
	}
	if err := openTarget(ctx, x, access); err != nil {
		x.Close(ctx)
		return nil, err
	}
	return x, nil
}

func (c *commands) openSource(ctx context.Context, urls []string) (*dbcopy.Copy, error) {
	x, err := c.newCopy(ctx, urls)
	if err != nil {
		return nil, err
	}
	if err := x.Source.Ping(ctx); err != nil {
		x.Close(ctx)
		return nil, err
	}
	return x, nil
}

// newCopy connects to neither database.
func (c *commands) newCopy(ctx context.Context, urls []string) (*dbcopy.Copy, error) {
	both, err := c.endpoints(urls)
	if err != nil {
		return nil, err
	}
	if err := c.checkFlags(both[0]); err != nil {
		return nil, err
	}
	if strings.Contains(c.selection.TargetName, ".") && both[1].Kind != sqldb.PostgreSQL {
		return nil, cli.Usagef("--target-name: only PostgreSQL has schemas; remove the dot")
	}
	x := &dbcopy.Copy{
		Name: cmp.Or(plan.Name(c.name), plan.DefaultName(both[0], both[1])), Selection: c.selection, TargetURL: both[1], Clock: env.RealClock(), Say: c.say,
	}
	x.Source, err = sqldb.New(ctx, both[0], sqldb.Read)
	return x, err
}

func openTarget(ctx context.Context, x *dbcopy.Copy, access sqldb.Access) (err error) {
	if _, err := os.Stat(x.TargetURL.Database); x.TargetURL.Kind == sqldb.SQLite && access == sqldb.Write && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if x.Target, err = sqldb.Open(ctx, x.TargetURL, access); err == nil {
		x.TargetURL = x.Target.Endpoint
	}
	return err
}

// adopt checks that a command is about the same databases as a copy that has been started, and gives it that copy's selection. --table replaces
// its patterns. An excluded table stays so, unless --table has the same pattern.
func (c *commands) adopt(x *dbcopy.Copy, source, target string, stored sqldb.Selection) error {
	from, to := x.Source.String(), x.TargetURL.String()
	if (from != source || to != target) && (!c.runs || !hasMoved(source, from) || !hasMoved(target, to) || from == target || to == source) {
		return fmt.Errorf("copy %s is from %s to %s; give these URLs. Only weir copy run can change a host or a port", x.Name, source, target)
	}
	flags := c.selection
	if flags.TargetName != "" && flags.TargetName != stored.TargetName ||
		c.runs && flags.ExcludeColumns != nil && !slices.Equal(flags.ExcludeColumns, stored.ExcludeColumns) {
		return fmt.Errorf("copy %s has been started with another --target-name or --exclude-column; leave the flag out, or end the copy with weir copy remove", x.Name)
	}
	c.stored, x.Selection = &stored, amend(stored, flags)
	return nil
}

// amend applies the flags to a stored selection: --table replaces the tables, and exclusions add up.
func amend(s, flags sqldb.Selection) sqldb.Selection {
	if flags.Tables != nil {
		s.Tables = flags.Tables
	}
	s.ExcludeTables = slices.Clone(s.ExcludeTables)
	for _, pattern := range flags.ExcludeTables {
		if !slices.Contains(s.ExcludeTables, pattern) {
			s.ExcludeTables = append(s.ExcludeTables, pattern)
		}
	}
	s.ExcludeTables = slices.DeleteFunc(s.ExcludeTables, func(pattern string) bool { return slices.Contains(flags.Tables, pattern) })
	if flags.ExcludeColumns != nil && !slices.Equal(flags.ExcludeColumns, s.ExcludeColumns) {
		s.ExcludeColumns = slices.Concat(s.ExcludeColumns, flags.ExcludeColumns)
	}
	return s
}

// isWhole reports whether a command is about the tables and columns that the copy has.
func (c *commands) isWhole(x *dbcopy.Copy) bool {
	return c.stored == nil || fmt.Sprint(*c.stored) == fmt.Sprint(x.Selection)
}

// hasMoved reports whether two URLs have the same kind of server and the same name of a database.
func hasMoved(old, now string) bool {
	oldKind, _, _ := strings.Cut(old, ":")
	return strings.HasPrefix(now, oldKind+":") && filepath.Base(old) == filepath.Base(now)
}

// commandLine returns a command for this copy, as the user can paste it.
func (c *commands) commandLine(x *dbcopy.Copy, words string) string {
	line := []string{cli.ShellQuote(os.Args[0]), "copy", words}
	for _, e := range []sqldb.Endpoint{x.Source.Endpoint, x.TargetURL} {
		line = append(line, cli.ShellQuote(e.URL()))
	}
	for _, flag := range [][2]string{
		{"name", c.name}, {"data", c.data}, {"url", c.worker}, {"source-password-file", c.passwordFiles[0]}, {"target-password-file", c.passwordFiles[1]},
	} {
		if flag[1] != "" {
			line = append(line, "--"+flag[0], cli.ShellQuote(flag[1]))
		}
	}
	if c.worker != "" && x.Host != nil {
		line = append(line, "-b", cli.ShellQuote(strings.Join(x.Host.Cluster.Brokers, ",")))
	}
	return strings.Join(line, " ")
}
