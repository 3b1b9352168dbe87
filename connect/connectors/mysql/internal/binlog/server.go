package binlog

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/gtid"
)

var errNoBinlog = errors.New("the server writes no binlog; start it with --log-bin")

// Querier is a *sql.DB or a *sql.Conn.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// session runs queries on either kind of connection. After the first error, results are empty.
type session struct {
	query func(statement string) ([][]string, error)
	err   error
}

func sqlSession(ctx context.Context, q Querier) *session {
	return &session{query: func(statement string) (all [][]string, err error) {
		rows, err := q.QueryContext(ctx, statement)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", statement, err)
		}
		defer func() { err = errors.Join(err, rows.Err(), rows.Close()) }()
		columns, err := rows.Columns()
		for err == nil && rows.Next() {
			row, targets := make([]string, len(columns)), make([]any, len(columns))
			for i := range row {
				targets[i] = &row[i]
			}
			all, err = append(all, row), rows.Scan(targets...)
		}
		return all, err
	}}
}

// rows returns the rows of a result, padded to the given number of columns.
func (s *session) rows(statement string, columns int) (rows [][]string) {
	if s.err == nil {
		rows, s.err = s.query(statement)
	}
	for i, row := range rows {
		rows[i] = append(row, make([]string, max(columns-len(row), 0))...)
	}
	return rows
}

func (s *session) row(statement string, columns int) []string {
	return append(s.rows(statement, columns), make([]string, columns))[0]
}

func (s *session) value(statement string) string { return s.row(statement, 1)[0] }

// status returns status variables by their names in lower case.
func (s *session) status(statement string) map[string]string {
	values := map[string]string{}
	for _, row := range s.rows(statement, 2) {
		values[strings.ToLower(row[0])] = row[1]
	}
	return values
}

func (s *session) gtids(text string) (set *gtid.Set) {
	if s.err == nil {
		set, s.err = gtid.Parse(text)
	}
	return set
}

// gtidsAt returns MariaDB's GTIDs at a position, or false if no event starts there. The server scans the file for them.
func (s *session) gtidsAt(file string, pos int64) (string, bool) {
	return strings.CutPrefix(s.value(fmt.Sprintf("SELECT CONCAT('=', BINLOG_GTID_POS(X'%x', %d))", file, pos)), "=")
}

func parseInt(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64) // a number from the server, or "" after an error
	return n
}

// server is what a server reports about itself.
type server struct {
	id             string
	major, minor   int
	mariaDB        bool
	gtidMode       bool // every new transaction has a GTID
	repeatsGTIDs   bool // MariaDB without gtid_strict_mode
	lowerCaseNames bool
	replica        bool // it may still receive transactions

	resets       int64
	started, now int64 // Unix seconds
	files        []file

	executed, purged *gtid.Set
}

type file struct {
	name string
	size int64
}

func (s *server) fileIndex(name string) int {
	return slices.IndexFunc(s.files, func(f file) bool { return f.name == name })
}

func (s *server) lastFile() file { return s.files[len(s.files)-1] }

// identify returns the settings of the server.
func (s *session) identify() *server {
	row := s.row("SELECT @@version, @@global.server_id, @@lower_case_table_names, @@global.read_only", 4)
	srv := &server{
		mariaDB: strings.Contains(row[0], "MariaDB"), id: row[1], lowerCaseNames: row[2] == "1",
		replica: row[3] != "0" && row[3] != "OFF", gtidMode: true,
	}
	_, _ = fmt.Sscanf(row[0], "%d.%d", &srv.major, &srv.minor) // an unknown version counts as old
	if !srv.mariaDB {
		row = s.row("SELECT @@server_uuid, @@global.gtid_mode", 2)
		srv.id, srv.gtidMode = row[0], row[1] == "ON"
	}
	return srv
}

// readStatus adds the server's counters.
func (s *session) readStatus(srv *server) {
	status := s.status("SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_reset', 'Uptime', 'Slaves_running')")
	srv.now = parseInt(s.value("SELECT UNIX_TIMESTAMP()"))
	srv.resets, srv.started = parseInt(status["com_reset"]), srv.now-parseInt(status["uptime"])
	srv.replica = srv.replica || parseInt(status["slaves_running"]) > 0
}

// readFiles adds the server's binlog files.
func (s *session) readFiles(srv *server) {
	for _, row := range s.rows("SHOW BINARY LOGS", 2) {
		srv.files = append(srv.files, file{name: row[0], size: parseInt(row[1])})
	}
	if s.err == nil && len(srv.files) == 0 {
		s.err = errNoBinlog
	}
}

// describe returns all that the continuity check needs.
func (s *session) describe() (*server, error) {
	srv := s.identify()
	s.readStatus(srv)
	s.readFiles(srv)
	if s.err != nil {
		return nil, s.err
	}
	if srv.mariaDB { // a replica that was loaded from a backup has the GTIDs of that only in gtid_slave_pos
		purged, _ := s.gtidsAt(srv.files[0].name, firstPos)
		srv.executed, srv.purged = s.gtids(s.value("SELECT CONCAT(@@gtid_binlog_state, ',', @@gtid_slave_pos)")), s.gtids(purged)
		strict, _ := s.query("SELECT @@global.gtid_strict_mode + 0") // a server that does not answer counts as lax
		srv.repeatsGTIDs = len(strict) == 0 || strict[0][0] != "1"
		return srv, s.err
	}
	// An error, as before 8.0.22, leaves read_only as the only sign of a replica.
	channels, _ := s.query("SHOW REPLICA STATUS")
	const applierRunning = 11
	for _, row := range channels {
		srv.replica = srv.replica || len(row) > applierRunning && row[applierRunning] == "Yes"
	}
	row := s.row("SELECT @@global.gtid_executed, @@global.gtid_purged", 2)
	srv.executed, srv.purged = s.gtids(row[0]), s.gtids(row[1])
	return srv, s.err
}

// Current returns the end of the binlog. It is exact under a global read lock. It is quick, and leaves the rest to
// [Verify]: the identity of the log, and MariaDB's GTIDs.
func Current(ctx context.Context, q Querier) (Position, error) { return sqlSession(ctx, q).current() }

func (s *session) current() (Position, error) {
	srv := s.identify()
	statement := "SHOW MASTER STATUS"
	if !srv.mariaDB && (srv.major > 8 || srv.major == 8 && srv.minor >= 2) {
		statement = "SHOW BINARY LOG STATUS"
	}
	row := s.row(statement, 5)
	p := Position{File: row[0], Pos: parseInt(row[1]), log: identity{Server: srv.id}}
	switch {
	case s.err != nil:
		return Position{}, s.err
	case p.File == "":
		return Position{}, errNoBinlog
	case srv.gtidMode && !srv.mariaDB:
		return p.withGTIDs(row[4])
	}
	return p, nil
}

// SnapshotPosition returns the position of a transaction that was started WITH CONSISTENT SNAPSHOT, like [Current]. Only
// MariaDB knows it: ok is false on MySQL.
func SnapshotPosition(ctx context.Context, q Querier) (p Position, ok bool, err error) {
	s := sqlSession(ctx, q)
	if srv := s.identify(); srv.mariaDB {
		status := s.status("SHOW SESSION STATUS LIKE 'Binlog_snapshot_%'")
		p = Position{File: status["binlog_snapshot_file"], Pos: parseInt(status["binlog_snapshot_position"]), log: identity{Server: srv.id}}
	}
	return p, p.File != "", s.err
}
