// Package query answers a SQL statement over topics, once. It has PostgreSQL's meaning: package translate types it, and SQLite runs
// it. The tables and their offsets are ours.
package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/scratch"
	"github.com/weirstream/weir/internal/tools/query/sqlite"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/internal/tools/query/translate"
)

// Limits bound a query.
type Limits struct {
	Time         time.Duration // 0 for none
	Memory, Disk int64
}

// The shares of [Limits.Memory]. The rest is for fetched batches, and for the garbage of Go's parts.
const (
	sqliteShare    = 2 // a half
	keysShare      = 8
	aggregateShare = 4
)

// Options configure a query.
type Options struct {
	Client  *kgo.Client
	Reader  *readable.Reader
	Ends    table.Ends
	OnError table.OnError
	Limits  Limits
	MaxRows int64 // of the result; 0 for all

	Progress *table.Progress
	// Say tells the user why the query takes longer. It may be nil.
	Say func(text string)
}

// LimitError is the error of a query that has reached a limit.
type LimitError struct {
	Limit string // time, memory or disk
	text  string
}

// Error says which limit it was.
func (e *LimitError) Error() string { return e.text }

// Result is the answer to a statement. It is complete before its first row is shown, so a query that fails shows none.
type Result struct {
	Columns   []string
	Count     int64
	Truncated bool // there are more than [Options.MaxRows]
	Warnings  []string

	rows *scratch.Spool
	row  []byte
}

func (r *Result) add(cells []cell.Cell) error {
	r.row = r.row[:0]
	for i, c := range cells {
		r.row = cell.Append(r.row, i, c)
	}
	r.Count++
	return r.rows.Add(r.row)
}

// Each calls visit for each row, which is valid until it returns.
func (r *Result) Each(visit func(row []cell.Cell) error) error {
	cells := make([]cell.Cell, len(r.Columns))
	return r.rows.Each(func(row []byte) error {
		cell.Decode(cells, row)
		return visit(cells)
	})
}

// Close frees the result's temporary file.
func (r *Result) Close() { r.rows.Close() }

// Within calls f with a catalog of the cluster, and enforces the limits. mentions is that of [table.Catalog].
func Within(ctx context.Context, o Options, mentions func(name string) bool, f func(context.Context, *table.Catalog) error) error {
	if o.Limits.Time > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.Limits.Time, &LimitError{"time", fmt.Sprintf("the query was stopped after its limit of %v", o.Limits.Time)})
		defer cancel()
	}
	sys := env.Real()
	catalog := &table.Catalog{
		Client: o.Client, Reader: o.Reader, Clock: sys.Clock, Disk: scratch.NewDisk(sys.FS, o.Limits.Disk), Memory: o.Limits.Memory / keysShare,
		OnError: o.OnError, Progress: cmp.Or(o.Progress, &table.Progress{}), Mentions: mentions,
	}
	err := catalog.Load(ctx)
	if err == nil {
		err = f(ctx, catalog)
	}
	switch memory := "the query needs more than its " + humanize.IBytes(uint64(o.Limits.Memory)) + " of memory"; {
	case err == nil:
	case ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)):
		return context.Cause(ctx)
	case ctx.Err() != nil: // it was retrying
		return fmt.Errorf("%v: %w", context.Cause(ctx), err) //nolint:errorlint // a higher limit would not help
	case errors.Is(err, sqlite.ErrMemory), errors.Is(err, function.ErrMemory):
		return &LimitError{"memory", memory}
	case errors.Is(err, scratch.ErrFull):
		return &LimitError{"disk", "the query needs more than its " + humanize.IBytes(uint64(o.Limits.Disk)) + " of temporary disk"}
	}
	return err
}

// Run answers one statement: a SELECT, SHOW TABLES or DESCRIBE. The caller must close the result.
func Run(ctx context.Context, o Options, text string) (result *Result, err error) {
	if text, err = oneStatement(text); err != nil {
		return nil, err
	}
	tokens, mentions := tokenize(text), func(string) bool { return false }
	var answer func(context.Context, *table.Catalog) (*Result, error)
	switch verb := strings.ToLower(tokens[0].text); verb {
	case "show":
		answer = func(_ context.Context, catalog *table.Catalog) (*Result, error) { return showTables(catalog, tokens) }
	case "describe":
		answer = func(ctx context.Context, catalog *table.Catalog) (*Result, error) {
			return describe(ctx, catalog, text[len(verb):])
		}
	case "select", "with", "values", "table", "(":
		r := &runner{Options: o, text: text}
		r.statement, r.syntaxError = translate.Parse(text)
		if answer = r.answer; r.syntaxError == nil {
			mentions = r.statement.Mentions
		}
	default:
		return nil, fmt.Errorf("%.40s is refused; %w", strings.ToUpper(verb), translate.ErrNotSelect)
	}
	err = Within(ctx, o, mentions, func(ctx context.Context, catalog *table.Catalog) (err error) {
		result, err = answer(ctx, catalog)
		return err
	})
	return result, err
}
