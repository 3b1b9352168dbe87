// Package sql implements weir sql and weir export.
package sql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config/units"
	"github.com/weirstream/weir/internal/cut"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/table"
)

const csvOutput = "csv"

// Command returns weir sql.
func Command(c *cli.CLI) *cobra.Command {
	var f queryFlags
	cmd := &cobra.Command{
		Use:   "sql [STATEMENT]",
		Short: "Query topics and stores with SQL",
		Long: `Answers a SELECT as PostgreSQL would, from the records that are committed when it starts. Without a statement it is a shell, or runs
those of standard input.

The tables are TOPIC, with all records; latest.TOPIC, with the last row of each key; and APP.STORE. Put a name with a hyphen or a dot in
double quotes. SHOW TABLES lists them, and DESCRIBE TABLE their columns.`,
		Example: `  weir sql "select page, count(*), count(distinct ip) from views group by page"
  weir sql 'select * from latest."shop.public.orders" where total > 100' -o csv
  weir sql --cut --app billing "select customer, sum(total) from orders group by 1 except select key, value from billing.totals"`,
		Args: cli.Args(func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return errors.New("put the statement in quotes, so that it is one argument")
			}
			return nil
		}),
		// This replaces the root's check of -o.
		PersistentPreRunE: func(*cobra.Command, []string) error {
			if !slices.Contains([]string{"text", "json", csvOutput}, c.Output) {
				return cli.Usagef("-o %s: want text, json or csv", c.Output)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.connect(cmd, c, func(s *session) error {
				switch {
				case len(args) > 0:
					return s.runScript(cmd.Context(), strings.NewReader(args[0]))
				case c.Interactive():
					return s.shell(cmd.Context())
				}
				return s.runScript(cmd.Context(), c.In)
			})
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if strings.HasPrefix(err.Error(), "unknown flag: -- ") {
			return cli.Usagef("a statement that begins with a comment looks like a flag; pass it as standard input, or after --")
		}
		return cmd.Root().FlagErrorFunc()(cmd, err)
	})
	f.add(c, cmd, 5*time.Minute)
	cmd.Flags().StringVarP(&c.Output, "output", "o", "text", "output format: text, json or csv")
	return cmd
}

// queryFlags are those of both commands.
type queryFlags struct {
	ends                  table.Ends
	onError, memory, disk string
	timeout               time.Duration
}

func (f *queryFlags) add(c *cli.CLI, cmd *cobra.Command, timeout time.Duration) {
	flags := cmd.Flags()
	flags.BoolVar(&f.ends.Cut, "cut", false, "read up to offsets that split no transaction; Weir's brokers hold commits for a moment, which needs Alter on the cluster")
	flags.StringVar(&f.ends.App, "app", "", "read the input of this app or group only up to its committed offsets; unread.TOPIC has the rest")
	flags.StringVar(&f.onError, "on-error", string(table.Fail), "what becomes of a record that cannot be decoded: fail, skip, or null for a row without fields")
	flags.DurationVar(&f.timeout, "timeout", timeout, "stop after this time; 0 for no limit")
	flags.StringVar(&f.memory, "max-memory", "256MiB", "limit of the memory for rows and keys")
	flags.StringVar(&f.disk, "max-disk", "8GiB", "limit of the temporary files in TMPDIR")
	c.BrokersFlag(cmd)
	c.RegistryFlag(cmd)
}

const minMemory = 16 << 20

func (f *queryFlags) options() (o query.Options, err error) {
	o = query.Options{Ends: f.ends, OnError: table.OnError(f.onError), Limits: query.Limits{Time: f.timeout}}
	var isSize bool
	if o.Limits.Memory, isSize = units.ParseBytes(f.memory); !isSize || o.Limits.Memory < minMemory {
		return o, cli.Usagef("--max-memory %s: want a size of at least 16MiB", f.memory)
	}
	switch o.Limits.Disk, isSize = units.ParseBytes(f.disk); {
	case !isSize:
		return o, cli.Usagef("--max-disk %s: want a size such as 20GiB", f.disk)
	case !slices.Contains([]table.OnError{table.Fail, table.Skip, table.Keep}, o.OnError):
		return o, cli.Usagef("--on-error %s: want fail, skip or null", f.onError)
	case f.timeout < 0:
		return o, cli.Usagef("--timeout %v: want a duration such as 1h, or 0 for no limit", f.timeout)
	}
	return o, nil
}

// session is the connection of a command.
type session struct {
	*cli.CLI
	options query.Options
}

func (f *queryFlags) connect(cmd *cobra.Command, c *cli.CLI, run func(*session) error) error {
	o, err := f.options()
	if err != nil {
		return err
	}
	properties, err := c.ClusterProperties()
	if err != nil {
		return err
	}
	codec, err := schemajson.New(properties, os.ReadFile, nil)
	if err != nil {
		return cli.Usagef("%w", err)
	}
	if debug.SetMemoryLimit(-1) > o.Limits.Memory && os.Getenv("GOGC") == "" {
		// Most of what a scan allocates is garbage at once, and little is alive, so the default would collect every few fetches.
		defer debug.SetGCPercent(debug.SetGCPercent(400))
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(max(o.Limits.Memory/2, 96<<20)))
	}
	return c.WithClient(cmd, func(client *kgo.Client) error {
		o.Client, o.Reader = client, readable.NewReader(codec)
		return run(&session{c, o})
	})
}

var errStopped = errors.New("the query was stopped")

// explain adds the flag that lifts a limit, and other remedies.
func explain(ctx context.Context, err error, remedies string) error {
	if limit, ok := errors.AsType[*query.LimitError](err); ok {
		flag := map[string]string{"time": "--timeout", "memory": "--max-memory", "disk": "--max-disk"}[limit.Limit]
		return fmt.Errorf("%w; raise %s%s", err, flag, remedies)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return errStopped
	case errors.As(err, new(table.UndecodableError)):
		return fmt.Errorf("%w\nto go on without such records, pass --on-error skip; with --on-error null, their fields are null", err)
	case errors.Is(err, table.ErrNoApp):
		return fmt.Errorf("%w; name it with --app", err)
	case errors.Is(err, cut.ErrCannotHold):
		return fmt.Errorf("%w\nto go on without a cut, leave out --cut", err)
	}
	return err
}

func (s *session) warn(warnings []string) {
	for _, text := range warnings {
		s.Noticef("warning: %s\n", cli.Escape(text))
	}
}

func (s *session) run(ctx context.Context, statement string) error {
	progress := s.startProgress()
	result, err := query.Run(ctx, progress.options, statement)
	if progress.stop(); err != nil {
		return explain(ctx, err, ", check the conditions of its joins and recursions, or use weir export and DuckDB")
	}
	defer result.Close()
	err = s.print(ctx, result)
	s.warn(result.Warnings)
	return explain(ctx, err, "")
}
