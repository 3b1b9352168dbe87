package binlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/gtid"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// ErrLost means that the server's binlog does not continue a position. The error that wraps it names the choices.
var ErrLost = errors.New("the binlog does not continue the connector's offset")

// errBehind means that a replica lacks transactions that it may still receive.
var errBehind = errors.New("the server is a replica that has not reached the connector's offset")

// choices names the ways past a gap. resume is the offset that accepts it.
func choices(effect string, resume Position) string {
	return "Connect to a server that has these changes, or take a new snapshot: stop the connector, empty the copies, " +
		"since a snapshot sends no deletes, and run weir connect offsets NAME --reset. " +
		"To " + effect + ", use --set instead, with the offset " + formatJSON(resume.Offset())
}

func lost(p Position, cause, effect string, resume Position) error {
	return &plugin.TaskError{
		Code: "changes_lost", Position: p.String(), Repair: plugin.Configure, Cause: fmt.Errorf("%w, %s: %s", ErrLost, p, cause),
		Remedy: "if this server has the right rows, set snapshot.mode=when_needed, which repairs all tables. Otherwise: " + choices(effect, resume),
	}
}

const skipToEnd = "skip to the present end of the binlog"

func positionAfter(set *gtid.Set) Position { return Position{GTIDs: set.String(), HasGTIDs: true} }

func (s *server) oldest() Position {
	if s.gtidMode {
		return positionAfter(s.purged)
	}
	return Position{File: s.files[0].name, Pos: firstPos}
}

// Oldest returns the verified position before the oldest transaction that the server still has.
func Oldest(ctx context.Context, o Options) (Position, error) {
	p, _, err := verify(ctx, o, (*server).oldest)
	return p, err
}

// Verify checks that the server's binlog continues p, and returns p as a position in that binlog. A position without an
// identity adopts the present one. Errors other than [ErrLost] are transient.
func Verify(ctx context.Context, o Options, p Position) (Position, error) {
	p, _, err := verify(ctx, o, func(*server) Position { return p })
	return p, err
}

// checker compares positions with one server.
type checker struct {
	*server
	options Options
	end     Position // of the binlog, as a user would write it
}

func verify(ctx context.Context, o Options, choose func(*server) Position) (Position, *checker, error) {
	conn, err := o.connect(ctx)
	if err != nil {
		return Position{}, nil, err
	}
	defer conn.Close()
	s, c := &session{query: conn.Query}, &checker{options: o}
	if c.server, err = s.describe(); err != nil {
		return Position{}, nil, err
	}
	if c.end, err = s.current(); err != nil {
		return Position{}, nil, err
	}
	c.end.log = identity{}
	chosen := choose(c.server)
	p, err := c.check(ctx, chosen)
	if err != nil || p.HasGTIDs || !c.mariaDB {
		return p, c, err
	}
	if text, valid := s.gtidsAt(p.File, p.Pos); valid {
		p, err = p.withGTIDs(text)
	} else if err = s.err; err == nil {
		err = lost(p, "no event starts at that position, or an earlier event of the file exceeds max_allowed_packet "+
			"(then raise that variable, and restart the task)", skipToEnd, c.end)
	}
	// The server's own positions have no identity yet, and the offsets that a task stores have GTIDs.
	if setByHand := chosen.log.Server == "" || chosen.log.File != ""; err == nil && setByHand {
		err = c.checkBoundary(ctx, chosen)
	}
	return p, c, err
}

// checkBoundary rejects a position inside a transaction. MariaDB's GTIDs at such a position include the transaction, so
// the rest of it would be skipped.
func (c *checker) checkBoundary(ctx context.Context, p Position) error {
	if last := c.lastFile(); p.File == last.name && p.Pos == last.size {
		return nil
	}
	conn, err := c.request(ctx, dumpRequest{File: p.File, Pos: p.Pos})
	if err != nil {
		return err
	}
	defer conn.Close()
	for {
		e, err := conn.Next()
		if err != nil {
			return fmt.Errorf("reading the event at %s: %w", p, err)
		}
		switch e.EventType {
		case replication.FORMAT_DESCRIPTION_EVENT, replication.MARIADB_START_ENCRYPTION_EVENT: // sent before any position
		case replication.MARIADB_GTID_EVENT, replication.MARIADB_GTID_LIST_EVENT, replication.MARIADB_BINLOG_CHECKPOINT_EVENT,
			replication.STOP_EVENT, replication.INCIDENT_EVENT, replication.HEARTBEAT_EVENT:
			return nil
		default:
			return lost(p, "an offset that is set by hand must be the start of a transaction (see SHOW BINLOG EVENTS)", skipToEnd, c.end)
		}
	}
}

// evidence is what a server's files say about the identity of a position.
type evidence byte

const (
	unrelated evidence = iota // the position is new, or from another server
	intact
	expired   // the file was purged, and the binlog was not reset
	uncertain // the file was purged, and the binlog may have been reset
	rewritten
)

func (c *checker) check(ctx context.Context, p Position) (Position, error) {
	found, err := c.examine(ctx, p.log)
	if err != nil {
		return p, err
	}
	if !c.gtidMode {
		p.GTIDs, p.HasGTIDs = "", false
	}
	// Only the origin of a GTID assigns it again. A replica that was rebuilt is as good as another replica.
	if found >= uncertain && p.GTIDs != "" && !neededGTIDs(p).HasOrigin(c.id) {
		found, p.log = unrelated, identity{}
	}
	if err := c.checkHistory(p, found); err != nil {
		return p, err
	}
	if found == intact {
		p.log.Resets = c.resets
		return p, nil
	}
	return c.adopt(ctx, p)
}

func (c *checker) examine(ctx context.Context, log identity) (evidence, error) {
	const clockSlack = 2 // seconds; the start time is computed from two queries
	switch i := c.fileIndex(log.File); {
	case log.Server != c.id || log.File == "":
		return unrelated, nil
	case i >= 0:
		created, err := c.creationTime(ctx, log.File)
		if created != log.Created || c.files[i].size < log.Size {
			return rewritten, err
		}
		return intact, err
	case isLaterFile(log.File, c.files[0].name):
		return rewritten, nil
	case c.started <= log.Created+clockSlack && c.resets == log.Resets:
		return expired, nil
	}
	return uncertain, nil
}

func (c *checker) checkHistory(p Position, found evidence) error {
	switch {
	case found == rewritten:
		return lost(p, "the server's "+p.log.File+" is not the file that the connector has read: "+
			"the binlog was reset, the server was restored or lost changes in a crash, or it is another server", skipToEnd, c.end)
	case p.log.Server != "" && p.log.Server != c.id && (!p.HasGTIDs || neededGTIDs(p).IsEmpty()):
		return lost(p, fmt.Sprintf("this is another server (%s instead of %s), and a failover needs GTIDs", c.id, p.log.Server), skipToEnd, c.end)
	case !p.HasGTIDs:
		return c.checkFile(p)
	}
	if found != intact { // otherwise the server may have sent a transaction that it does not list yet
		if err := c.checkExecuted(p); err != nil {
			return err
		}
	}
	if c.repeatsGTIDs && p.log.Server != "" && p.log.Server != c.id {
		return lost(p, fmt.Sprintf("this is another server (%s instead of %s), and a failover needs gtid_strict_mode=ON, without which a GTID "+
			"can name two transactions", c.id, p.log.Server),
			"continue because no GTID was logged twice", Position{GTIDs: p.GTIDs, HasGTIDs: true, delivered: p.delivered})
	}
	return c.checkPurged(p, found)
}

const purgedCause = "the server has purged changes that the connector has not read (see binlog_expire_logs_seconds)"

func (c *checker) checkFile(p Position) error {
	switch i := c.fileIndex(p.File); {
	case i < 0 && !isLaterFile(p.File, c.files[0].name):
		return lost(p, purgedCause, "continue without them", c.oldest())
	case i < 0 || c.files[i].size < p.Pos:
		return lost(p, "the server's binlog has no such position: it was reset or restored, or this is another server", skipToEnd, c.end)
	}
	return nil
}

// neededGTIDs returns the transactions of which anything was delivered.
func neededGTIDs(p Position) *gtid.Set {
	needed := p.gtids()
	for transaction := range p.deliveries() {
		if set, err := gtid.Parse(transaction); err == nil {
			needed.Merge(set)
		}
	}
	return needed
}

func (c *checker) checkExecuted(p Position) error {
	needed := neededGTIDs(p)
	if needed.Intersect(c.executed).Covers(needed) {
		return nil
	}
	common := p.gtids().Intersect(c.executed)
	cause := fmt.Sprintf("the server has only the GTIDs %q", c.executed)
	reason, effect, resume := ": it is another server, or its binlog was reset", skipToEnd, c.end
	if !common.IsEmpty() {
		reason = ": it was promoted before it had all changes, or was restored from a backup"
		effect, resume = "continue although the topics have changes that the server lacks", positionAfter(common)
	}
	if c.replica {
		return fmt.Errorf("%w, %s: %s. The connector continues once the server has caught up. If it never will: %s",
			errBehind, p, cause, choices(effect, resume))
	}
	return lost(p, cause+reason, effect, resume)
}

func (c *checker) checkPurged(p Position, found evidence) error {
	if c.mariaDB && p.log.Server == c.id && c.fileIndex(p.File) >= 0 { // see comparesByFile
		return nil
	}
	if set := p.gtids(); !set.Covers(c.purged) {
		set.Merge(c.purged)
		return lost(p, purgedCause+", or has loaded a dump without logging it", "continue without them", positionAfter(set))
	}
	if found == uncertain {
		return lost(p, p.log.File+" is purged, and the server has restarted or run a RESET statement since: "+
			"if its binlog was reset or restored, the same GTIDs now name other transactions",
			"continue because neither happened", Position{GTIDs: p.GTIDs, HasGTIDs: true, delivered: p.delivered})
	}
	return nil
}

// adopt gives p the identity of the server's binlog.
func (c *checker) adopt(ctx context.Context, p Position) (Position, error) {
	if p.log.Server != "" && p.log.Server != c.id {
		c.options.Log.Info("continuing on another server by GTIDs", slog.String("server", c.id), slog.String("previous_server", p.log.Server))
	}
	anchor := file{name: p.File, size: p.Pos}
	if p.HasGTIDs && (p.log.Server != c.id || c.fileIndex(p.File) < 0) {
		p.File, p.Pos, anchor = "", 0, c.lastFile()
	}
	created, err := c.creationTime(ctx, anchor.name)
	if err != nil {
		return p, err
	}
	// Creation times are whole seconds, so a reset within this second would make a first file that looks the same.
	if _, number := splitFileName(anchor.name); number == 1 && created == c.now {
		env.Sleep(ctx, env.RealClock(), time.Second)
	}
	p.log = identity{Server: c.id, File: anchor.name, Created: created, Size: anchor.size, Resets: c.resets}
	return p, ctx.Err()
}

func (c *checker) creationTime(ctx context.Context, name string) (int64, error) {
	conn, err := c.request(ctx, dumpRequest{File: name, Pos: firstPos})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	for {
		e, err := conn.Next()
		if err != nil {
			return 0, fmt.Errorf("reading the start of %s: %w", name, err)
		}
		if e.EventType == replication.FORMAT_DESCRIPTION_EVENT {
			return int64(e.Timestamp), nil
		}
	}
}

// reconnect returns a further connection. It fails unless that leads to the binlog that was checked.
func (c *checker) reconnect(ctx context.Context) (connection, error) {
	conn, err := c.options.connect(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{query: conn.Query}
	now := s.identify()
	if s.readStatus(now); s.err == nil && (now.id != c.id || now.resets != c.resets) {
		s.err = errChanged
	}
	if s.err != nil {
		conn.Close()
		return nil, s.err
	}
	return conn, nil
}

var errChanged = errors.New("the server has run a RESET statement, or its address now leads to another server; " +
	"the offset is verified when the task restarts. The address must not balance connections among servers")

// request returns a further connection with the requested events.
func (c *checker) request(ctx context.Context, r dumpRequest) (connection, error) {
	conn, err := c.reconnect(ctx)
	if err != nil {
		return nil, err
	}
	r.MariaDB, r.Queries = c.mariaDB, c.options.Queries
	if err := conn.Start(r); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
