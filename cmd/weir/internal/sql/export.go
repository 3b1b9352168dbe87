package sql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/export"
	"github.com/weirstream/weir/internal/tools/query/table"
)

const extension = ".parquet"

type exportFlags struct {
	queryFlags
	to      string
	columns []string
}

// Export returns weir export.
func Export(c *cli.CLI) *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:   "export TABLE...",
		Short: "Write topics and stores to Parquet files",
		Long: `Writes the tables of weir sql with their exact types, each to TABLE.parquet: TOPIC, with all records; latest.TOPIC, with the last row of
each key; and APP.STORE. All end at the same moment. No file is replaced until all are complete.`,
		Example: `  weir export orders
  weir export orders billing.totals --cut --app billing --to check/`,
		Args: cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && strings.HasSuffix(f.to, extension) {
				return cli.Usagef("--to %s: several tables need a directory", f.to)
			}
			if other := filepath.Ext(f.to); other == ".csv" || other == ".json" {
				return cli.Usagef("--to %s: an export is Parquet; for other formats, use weir sql -o %s", f.to, other[1:])
			}
			return f.connect(cmd, c, func(s *session) error { return f.run(cmd.Context(), s, args) })
		},
	}
	f.add(c, cmd, 0)
	cmd.Flags().StringVar(&f.to, "to", ".", "directory of the files, or for one table a name that ends in "+extension)
	cmd.Flags().StringSliceVar(&f.columns, "columns", nil, "write only these columns, separated by commas")
	return cmd
}

// exported describes a file.
type exported struct {
	Table string `json:"table"`
	File  string `json:"file"`
	Rows  int64  `json:"rows"`
	Bytes int64  `json:"bytes"`

	partial string // the name under which it is written
}

func (f *exportFlags) run(ctx context.Context, s *session, names []string) error {
	var files []*exported
	var warnings []string
	defer func() {
		for _, file := range files {
			_ = os.Remove(file.partial) // it is gone after its rename
		}
	}()
	mentions := func(name string) bool {
		return slices.ContainsFunc(f.columns, func(column string) bool { return strings.EqualFold(column, name) })
	}
	progress := s.startProgress()
	err := query.Within(ctx, progress.options, mentions, func(ctx context.Context, catalog *table.Catalog) error {
		tables, err := openTables(ctx, catalog, names, f.ends)
		for i := 0; i < len(tables) && err == nil; i++ {
			files = append(files, &exported{Table: tables[i].String()})
			var own []string
			own, err = f.write(ctx, tables[i], files[i], progress.options.Limits.Memory)
			warnings = append(warnings, own...)
		}
		warnings = append(warnings, catalog.Warnings()...)
		return err
	})
	if progress.stop(); err != nil {
		return explain(ctx, err, "")
	}
	var rows [][]string
	for _, file := range files {
		if err := os.Rename(file.partial, file.File); err != nil {
			return err
		}
		rows = append(rows, []string{file.Table, humanize.Comma(file.Rows), humanize.Bytes(uint64(file.Bytes)), file.File})
	}
	s.warn(warnings)
	return s.Print(files, []string{"TABLE", "ROWS", "SIZE", "FILE"}, rows)
}

func openTables(ctx context.Context, catalog *table.Catalog, names []string, ends table.Ends) (tables []*table.Table, err error) {
	for _, name := range names {
		t, err := catalog.Open(ctx, query.TableName(name))
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(tables, func(other *table.Table) bool { return other.String() == t.String() }) {
			tables = append(tables, t)
		}
	}
	return tables, catalog.FixEnds(ctx, tables, ends)
}

func (f *exportFlags) write(ctx context.Context, t *table.Table, file *exported, memory int64) (warnings []string, err error) {
	if file.File = f.to; !strings.HasSuffix(f.to, extension) {
		file.File = filepath.Join(f.to, file.Table+extension)
	}
	if err := os.MkdirAll(filepath.Dir(file.File), 0o750); err != nil {
		return nil, err
	}
	file.partial = fmt.Sprintf("%s.%d.partial", file.File, os.Getpid())
	out, err := os.Create(file.partial)
	if err != nil {
		return nil, err
	}
	report, err := export.Write(ctx, out, t, f.columns, memory)
	if info, statErr := out.Stat(); err == nil && statErr == nil {
		file.Rows, file.Bytes, err = report.Rows, info.Size(), out.Sync()
	}
	return report.Warnings, errors.Join(err, out.Close())
}
