package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

const (
	// visibilityTimeout is how long a chunk waits for streamed commits to become visible before it uses row locks.
	visibilityTimeout = 20 * time.Millisecond
	// lagBackoff is the wait for a server that is behind the stream.
	lagBackoff = time.Second
	// limitQueryTime keeps a slow filter from blocking the stream.
	limitQueryTime = "SET /*!80000 max_execution_time = 45000 */ /*M!100300 max_statement_time = 45 */"
)

// Server errors that the driver has no names for.
const (
	codeConnectionKilled = 1927
	codeLockNoWait       = 3572
)

// ErrRequest marks the errors that abort an incremental snapshot, but not the task.
var ErrRequest = errors.New("the table cannot be read")

// Chunk is a range of a table's rows, in key order.
type Chunk struct {
	Table     *table.Table
	Key       []string // the columns that order the rows
	Rows      []table.Row
	Final     bool            // the table has no more rows
	Signature string          // of the key, for the Columns of the next request
	Watermark binlog.Position // the end of the binlog after the rows were read
}

// Chunker reads the chunks of incremental snapshots.
type Chunker struct {
	Server  *Server
	RetryAt time.Time // when to call Read again after it returned no chunk

	conn     *session
	name     catalog.Name // the table of the last request
	halvings int          // of the chunk size, after lock conflicts
}

// Read returns the next chunk of a request, or nil if it has to be retried. The rows reflect all transactions before
// streamed. If the server cannot confirm that those are visible, the rows are read with shared locks, which conflict with
// any commit that is still in progress.
func (c *Chunker) Read(ctx context.Context, r debezium.Request, streamed binlog.Position) (*Chunk, error) {
	if err := c.prepare(ctx, r.Table); err != nil {
		return nil, err
	}
	visible, err := poll(ctx, visibilityTimeout, func() (bool, error) { return c.Server.isVisible(ctx, c.conn, streamed) })
	if err != nil {
		return nil, err
	}
	if err := c.conn.run(ctx, "START TRANSACTION READ ONLY"); err != nil {
		return nil, err
	}
	started := time.Now()
	chunk, failure := c.readRows(ctx, r, !visible)
	if err := c.conn.run(ctx, "ROLLBACK"); err != nil {
		return nil, errors.Join(failure, err)
	}
	if failure != nil {
		return nil, c.handleFailure(failure, time.Since(started))
	}
	c.halvings = max(c.halvings-1, 0)
	if chunk.Watermark, err = binlog.Current(ctx, c.conn); err != nil || !chunk.Watermark.Covers(streamed) {
		c.RetryAt = time.Now().Add(lagBackoff) // the connection may lead to a replica that is behind the stream
		return nil, err
	}
	return chunk, nil
}

// prepare connects and finds the table.
func (c *Chunker) prepare(ctx context.Context, name string) (err error) {
	if c.conn == nil {
		c.conn, err = c.Server.openSession(ctx, time.Second, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", limitQueryTime)
	}
	if err != nil || c.name.String() == name {
		return err
	}
	tables, err := c.Server.CapturedTables(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(tables, func(t catalog.Name) bool { return t.String() == name })
	if i < 0 {
		return fmt.Errorf("%w: it was dropped or renamed, or is no longer captured", ErrRequest)
	}
	c.name = tables[i]
	return nil
}

func (c *Chunker) size() int {
	return max(int(c.Server.Int("incremental.snapshot.chunk.size"))>>c.halvings, 1)
}

func (c *Chunker) readRows(ctx context.Context, r debezium.Request, locking bool) (*Chunk, error) {
	condition, statement := r.Selection()
	x, err := c.Server.newScan(ctx, c.conn, c.name, statement)
	if err != nil {
		return nil, err
	}
	defer x.close()
	if r.Repair != nil && c.name.Versioned { // the topic has history rows, which the repair would delete
		x.name += " FOR SYSTEM_TIME ALL"
	}
	if len(x.key) == 0 {
		if err := c.substituteKey(ctx, x, r); err != nil {
			return nil, err
		}
	}
	if r.Key != nil && !x.resumeAfter(r.Key, strings.Join(r.Columns, "")) {
		c.Server.Log.Warn("a table's key changed during its snapshot; reading the table from the start", slog.String("table", r.Table))
	}
	x.warnOmitted(c.Server.Log)
	lock := ""
	if locking {
		lock = c.lockClause()
		x.appendClause(lock)
	}
	if err := x.start(ctx, c.conn, fmt.Sprintf("%s LIMIT %d %s", x.query(condition), c.size(), lock)); err != nil {
		return nil, err
	}
	chunk := &Chunk{Table: x.table, Key: x.key, Signature: x.signature()}
	for {
		row, err := x.next()
		if row == nil || err != nil {
			chunk.Final = len(chunk.Rows) < c.size()
			return chunk, err
		}
		chunk.Rows = append(chunk.Rows, row)
	}
}

// substituteKey orders a table without a key by the request's surrogate key, or else by the record key. Chunks would miss rows
// that share a value, so it returns ErrNoKey for such columns, once it has checked the request's filter.
func (c *Chunker) substituteKey(ctx context.Context, x *scan, r debezium.Request) error {
	key := c.Server.SubstituteKey(x.table, r)
	if r.SurrogateKey != "" && key == nil {
		return fmt.Errorf("it has no column %s for the surrogate-key", r.SurrogateKey)
	}
	usable := key != nil
	if usable && r.Key == nil {
		var columns []string
		for _, name := range key {
			columns = append(columns, config.Quote(name))
		}
		list := strings.Join(columns, ", ")
		var err error
		if usable, err = c.conn.isEmpty(ctx, fmt.Sprintf("SELECT 1 FROM (SELECT COUNT(*) AS n, COUNT(DISTINCT %s) AS d FROM %s) c WHERE n <> d",
			list, x.source())); err != nil {
			return err
		}
	}
	if usable {
		x.key = key
		return nil
	}
	condition, _ := r.Selection()
	_, err := c.conn.isEmpty(ctx, x.query(condition)+" LIMIT 0")
	return cmp.Or(err, ErrNoKey)
}

// SubstituteKey returns the columns by which a request reads a table that has no key, or nil.
func (s *Server) SubstituteKey(t *table.Table, r debezium.Request) []string {
	if r.SurrogateKey == "" {
		key, _ := s.KeyColumns.ForTable(t.String(), t.Names())
		return key
	}
	for _, name := range t.Names() {
		if strings.EqualFold(name, r.SurrogateKey) {
			return []string{name}
		}
	}
	return nil
}

// lockClause waits only for a single row. Waiting while holding other rows could deadlock with the application.
func (c *Chunker) lockClause() string {
	switch {
	case c.size() == 1:
		return "LOCK IN SHARE MODE"
	case c.Server.mariaDB:
		return "LOCK IN SHARE MODE NOWAIT"
	}
	return "FOR SHARE NOWAIT"
}

// handleFailure classifies the error of a read whose connection still works. It returns nil to retry.
func (c *Chunker) handleFailure(err error, waited time.Duration) error {
	code := config.Code(err)
	switch code {
	case mysql.ER_LOCK_WAIT_TIMEOUT, mysql.ER_LOCK_DEADLOCK, mysql.ER_TABLE_DEF_CHANGED, codeLockNoWait:
		if c.size() > 1 {
			c.halvings++
		}
		c.RetryAt = time.Now().Add(max(waited, visibilityTimeout)) // leaves the stream at least half of the time
		return nil
	case mysql.ER_SERVER_SHUTDOWN, mysql.ER_QUERY_INTERRUPTED, codeConnectionKilled:
		return err
	case 0, mysql.ER_PARSE_ERROR, mysql.ER_BAD_FIELD_ERROR, mysql.ER_NO_SUCH_TABLE:
	default:
		if c.Server.HidesColumns() && !config.IsDenied(err) {
			return fmt.Errorf("%w: server error %d; details are omitted, as they may quote a hidden column", ErrRequest, code)
		}
	}
	return fmt.Errorf("%w: %w", ErrRequest, err)
}

// Close disconnects. The next Read connects again.
func (c *Chunker) Close() {
	c.conn.end()
	c.conn = nil
}
