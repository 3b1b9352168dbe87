package binlog

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"unicode/utf8"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
)

const maxCachedTables = 4096

// ErrStatement means that the binlog has a statement in place of the rows that it changed.
var ErrStatement = errors.New("the change was logged as a statement instead of rows; " +
	"run SET GLOBAL binlog_format = 'ROW' for later changes, and reconnect the sessions that have another value, " +
	"or omit the table with table.exclude.list")

// TableError is the reason why a change to one table cannot be read.
type TableError struct {
	Table string // with its database
	Err   error
}

// Error implements error.
func (e *TableError) Error() string { return fmt.Sprintf("table %s: %v", e.Table, e.Err) }

// Unwrap returns the reason.
func (e *TableError) Unwrap() error { return e.Err }

var (
	errIncident  = errors.New("the server reports an incident: it made changes that it could not log")
	errNoEnd     = errors.New("its end is not in the binlog, so it is unknown whether it committed")
	errNoMap     = errors.New("rows come without their table map; an offset that is set by hand must be the start of a transaction")
	errSavepoint = errors.New("it rolls back to a savepoint that the binlog does not have under that spelling")
)

// mappedTable is a table map with the result of the filter.
type mappedTable struct {
	*logevent.Table
	name     string
	captured bool
	err      error
}

// decoder is the state that the assemblers of a Reader share.
type decoder struct {
	*checker
	tables map[string]*mappedTable // by definition
	warned map[ddl.Name]bool
}

// assembler collects the events of one connection into groups. It does no I/O.
type assembler struct {
	*decoder
	emit func(*group, change) // receives the changes of a group in order

	group *group                  // nil between groups
	maps  map[uint64]*mappedTable // those of the group, by table id
	query string                  // the statement that the following rows belong to
}

func (d *decoder) newAssembler(emit func(*group, change)) *assembler {
	return &assembler{decoder: d, emit: emit, maps: map[uint64]*mappedTable{}}
}

// add processes the next event, and returns the group that it completes, if any.
func (a *assembler) add(e *logevent.Event) (*group, error) {
	switch e.EventType {
	case replication.FORMAT_DESCRIPTION_EVENT:
		a.group = nil // a group never spans files: this one was cut off by a crash, and rolled back
		return nil, nil
	case replication.HEARTBEAT_EVENT, replication.STOP_EVENT, replication.PREVIOUS_GTIDS_EVENT, replication.IGNORABLE_EVENT,
		replication.MARIADB_GTID_LIST_EVENT, replication.MARIADB_BINLOG_CHECKPOINT_EVENT, replication.MARIADB_START_ENCRYPTION_EVENT:
		return nil, nil
	case replication.GTID_EVENT, replication.ANONYMOUS_GTID_EVENT, replication.GTID_TAGGED_LOG_EVENT, replication.MARIADB_GTID_EVENT:
		start, err := logevent.ParseStart(e)
		previous := a.group
		if previous != nil {
			previous.rollBack(0)
			a.reject(errNoEnd)
			previous.outcome = committed
		}
		a.open(e, start)
		return previous, err
	default:
	}
	if a.group == nil { // an incident, or an offset of Debezium, which points behind the GTID event
		if e.Flags&replication.LOG_EVENT_IGNORABLE_F != 0 {
			return nil, nil
		}
		a.open(e, logevent.Start{Committed: e.Time()})
	}
	g := a.group
	g.End = e.End
	if err := a.addToGroup(e); err != nil || g.outcome == unfinished {
		return nil, err
	}
	a.group, g.savepoints = nil, nil
	return g, nil
}

func (a *assembler) open(e *logevent.Event, start logevent.Start) {
	a.group = &group{
		Transaction: Transaction{GTID: start.GTID, File: e.File, Pos: e.Pos, End: e.End, ServerID: e.ServerID, Time: start.Committed, server: a.id},
		begun:       start.Begins, tentative: start.Tentative,
	}
	a.group.anonymous = e.EventType == replication.ANONYMOUS_GTID_EVENT
	a.query = ""
	clear(a.maps)
}

func (a *assembler) reject(err error) { a.emit(a.group, change{kind: Unreadable, err: err}) }

// endStatement ends a group that consists of one statement.
func (a *assembler) endStatement() {
	if !a.group.begun {
		a.group.outcome = committed
	}
}

func (a *assembler) addToGroup(e *logevent.Event) error {
	switch e.EventType {
	case replication.TABLE_MAP_EVENT:
		id, definition := logevent.SplitTableID(e)
		a.maps[id] = a.lookUpTable(definition)
	case replication.XID_EVENT:
		a.group.outcome = committed
	case replication.XA_PREPARE_LOG_EVENT:
		a.group.outcome = prepared
		if onePhase := len(e.Body) > 0 && e.Body[0] != 0; onePhase {
			a.group.outcome = committed
		}
	case replication.QUERY_EVENT, replication.MARIADB_QUERY_COMPRESSED_EVENT, replication.EXECUTE_LOAD_QUERY_EVENT:
		return a.addQuery(e)
	case replication.ROWS_QUERY_EVENT:
		a.setQuery(e.Body[min(1, len(e.Body)):])
	case replication.MARIADB_ANNOTATE_ROWS_EVENT:
		a.setQuery(e.Body)
	case replication.INCIDENT_EVENT:
		a.reject(errIncident)
		a.endStatement()
	case replication.INTVAR_EVENT, replication.RAND_EVENT, replication.USER_VAR_EVENT, replication.BEGIN_LOAD_QUERY_EVENT,
		replication.APPEND_BLOCK_EVENT, replication.DELETE_FILE_EVENT, replication.TRANSACTION_CONTEXT_EVENT, replication.VIEW_CHANGE_EVENT:
		// The context of a statement, or the bookkeeping of Group Replication.
	default:
		if logevent.OpOf(e.EventType) != 0 {
			a.addRows(e)
		} else if e.Flags&replication.LOG_EVENT_IGNORABLE_F == 0 {
			a.reject(fmt.Errorf("it has an event of the unknown type %d", e.EventType))
		}
	}
	return nil
}

func (a *assembler) setQuery(text []byte) {
	if a.options.Queries {
		a.query = strings.ToValidUTF8(string(text), "\uFFFD")
	}
}

func (d *decoder) lookUpTable(definition []byte) *mappedTable {
	if t := d.tables[string(definition)]; t != nil {
		return t
	}
	t := &mappedTable{}
	t.Table, t.err = logevent.ParseTable(definition, d.mariaDB)
	t.name, t.captured = t.Database+"."+t.Name, t.Name == "" || d.options.Captures(t.Database, t.Name)
	if len(d.tables) >= maxCachedTables {
		clear(d.tables)
	}
	d.tables[string(definition)] = t
	return t
}

func (a *assembler) addRows(e *logevent.Event) {
	id, _ := logevent.SplitTableID(e)
	t := a.maps[id]
	if t == nil {
		a.reject(errNoMap)
		return
	}
	if !t.captured {
		return
	}
	c := change{kind: Row, undoable: true, pos: e.Pos, timestamp: e.Timestamp, table: t.name, query: a.query, err: t.err}
	if c.err == nil {
		c.rows, c.err = logevent.ParseRows(e, t.Table)
	}
	if c.err != nil {
		c = change{kind: Unreadable, undoable: true, err: &TableError{t.name, c.err}}
	}
	a.emit(a.group, c)
}

func (a *assembler) addQuery(e *logevent.Event) error {
	q, err := logevent.ParseQuery(e)
	if err != nil {
		return err
	}
	g := a.group
	g.Thread = q.Thread
	if string(q.Text) == "BEGIN" { // the common case, without allocations
		g.begun = true
		return nil
	}
	text, database := string(q.Text), string(q.Database)
	s := ddl.Parse(text, ddl.Session{
		Database: database, ANSIQuotes: q.ANSIQuotes, NoBackslashEscapes: q.NoBackslashEscapes,
		LowerCaseNames: a.lowerCaseNames, MariaDB: a.mariaDB, Strict: q.Strict, Ambiguous: q.Ambiguous,
	})
	switch {
	case a.applyControl(s):
		return nil
	case s.Kind == ddl.Other, g.tentative:
	case s.Kind == ddl.Write:
		a.checkWrite(s.Tables)
	default:
		a.emit(g, change{kind: DDL, pos: e.Pos, timestamp: e.Timestamp, query: text, ddl: &schemaChange{database, s}})
		if s.Kind == ddl.CreateTable && s.Unlogged {
			a.checkWrite(s.Tables)
		}
	}
	a.endStatement()
	return nil
}

// applyControl applies s if it is transaction control, and reports whether it is.
func (a *assembler) applyControl(s ddl.Statement) bool {
	switch g := a.group; s.Kind {
	case ddl.Begin:
		g.begun = true
	case ddl.Commit:
		g.outcome = committed
	case ddl.Rollback:
		g.rollBack(0)
		g.outcome = committed // the group has used up its GTID
	case ddl.Savepoint:
		g.setSavepoint(s.Label)
	case ddl.RollbackTo:
		from, known := g.savepoints[s.Label]
		if g.rollBack(from); !known && g.count > 0 {
			a.reject(errSavepoint)
		}
	case ddl.XAEnd:
		g.xid = a.xidKey(s.Label)
	case ddl.XACommit:
		g.xid, g.outcome = a.xidKey(s.Label), xaCommitted
	case ddl.XARollback:
		g.xid, g.outcome = a.xidKey(s.Label), xaRolledBack
	default:
		return false
	}
	return true
}

// xidKey returns the part of X'gtrid',X'bqual',format that identifies a transaction. MariaDB ignores the format.
func (a *assembler) xidKey(xid string) string {
	if cut := strings.LastIndexByte(xid, ','); a.mariaDB && cut >= 0 {
		return xid[:cut]
	}
	return xid
}

// checkWrite rejects a statement that may change a captured table. Others must pass, since tools such as
// pt-table-checksum and the heartbeats of cloud providers log statements whatever the server's format is.
func (a *assembler) checkWrite(tables []ddl.Name) {
	if len(tables) == 0 {
		a.reject(fmt.Errorf("a stored function changed unknown tables: %w", ErrStatement))
		return
	}
	rejected := false
	for _, t := range tables {
		if t.Table == "" || !utf8.ValidString(t.String()) || a.options.Captures(t.Database, t.Table) {
			a.reject(&TableError{t.String(), ErrStatement})
			rejected = true
		}
	}
	if !rejected && !a.warned[tables[0]] && len(a.warned) < maxCachedTables {
		a.warned[tables[0]] = true
		a.options.Log.Warn("a change of a table that is not captured was logged as a statement; "+
			"if it reached a captured table through a view, trigger or function, that change is missed", slog.String("table", tables[0].String()))
	}
}
