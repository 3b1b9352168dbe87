package carry

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/bench/process"
)

// ErrNoPostgres is returned when PostgreSQL cannot be run on this machine.
var ErrNoPostgres = errors.New("no PostgreSQL server is installed")

func rows() recordCount { return recordCount{warm: 200_000, all: 1_000_000} }

// row returns the ith row. Keys repeat every 200,000 rows.
func row(i int64) (id int64, item string, price float64) {
	return i * 7919 % 200_000, fmt.Sprintf("item %052d", i), float64(i%1000) + .5
}

// postgres is a server with an empty table.
type postgres struct {
	*process.Process
	addr string
	conn *pgx.Conn
}

// withPostgres starts a server, calls f and stops the server.
func withPostgres(ctx context.Context, f func(*postgres) (*Figures, error)) (figures *Figures, err error) {
	bin, err := findPostgres()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "weir-postgres-") // not under the run's directory, which other users cannot access
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	prefix, err := asPostgresUser(dir)
	if err != nil {
		return nil, err
	}
	command := func(program string, arguments ...string) *exec.Cmd {
		all := slices.Concat(prefix, []string{filepath.Join(bin, program), "-D", filepath.Join(dir, "data")}, arguments)
		cmd := exec.Command(all[0], all[1:]...) //nolint:gosec,noctx // runs the installed server, which Stop terminates
		cmd.Dir = dir
		return cmd
	}
	if out, err := command("initdb", "-U", "bench", "--auth=trust", "--no-sync", "-E", "UTF8", "--locale=C").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("initdb: %w: %s", err, out)
	}
	p := new(postgres)
	if p.addr, err = process.FreeAddr(); err != nil {
		return nil, err
	}
	p.Process, err = process.Start(filepath.Join(dir, "log"), command("postgres", "-c", "listen_addresses=127.0.0.1",
		"-c", "port="+p.addr[strings.LastIndexByte(p.addr, ':')+1:],
		"-c", "unix_socket_directories=", "-c", "synchronous_commit=off", "-c", "max_wal_size=4GB"))
	if err != nil {
		return nil, err
	}
	defer p.Stop()
	if err := p.Await(ctx, func(ctx context.Context) (err error) {
		p.conn, err = pgx.Connect(ctx, "postgres://bench@"+p.addr+"/postgres")
		return err
	}); err != nil {
		return nil, err
	}
	defer func() { _ = p.conn.Close(ctx) }() // the server's shutdown waits for open connections
	if _, err := p.conn.Exec(ctx, "CREATE TABLE rows (id bigint PRIMARY KEY, item text, price double precision)"); err != nil {
		return nil, err
	}
	return f(p)
}

// findPostgres returns the bin directory of the newest installed server.
func findPostgres() (string, error) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // Debian does not put it on PATH
	if program, err := exec.LookPath("postgres"); err == nil {
		found = append(found, program)
	}
	if len(found) == 0 {
		return "", ErrNoPostgres
	}
	program, err := filepath.EvalSymlinks(found[len(found)-1])
	return filepath.Dir(program), err
}

// asPostgresUser returns a command prefix that runs a program as the postgres user, and makes that user the owner of dir.
// It does nothing unless the process runs as root, which PostgreSQL does not allow.
func asPostgresUser(dir string) ([]string, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	account, err := user.Lookup("postgres")
	if err != nil {
		return nil, fmt.Errorf("%w: look up user postgres: %w", ErrNoPostgres, err)
	}
	uid, errUser := strconv.Atoi(account.Uid)
	gid, errGroup := strconv.Atoi(account.Gid)
	if err := errors.Join(errUser, errGroup); err != nil {
		return nil, err
	}
	return []string{"setpriv", "--reuid=" + account.Uid, "--regid=" + account.Gid, "--clear-groups"}, os.Chown(dir, uid, gid)
}

// ToPostgres measures a sink connector that upserts JSON records from a topic into a table.
func (r Run) ToPostgres(ctx context.Context) (*Figures, error) {
	return withPostgres(ctx, func(p *postgres) (*Figures, error) {
		return r.withWorker(ctx, func(w *worker) (*Figures, error) {
			topic := w.ID + "-rows"
			if err := w.fill(ctx, topic, rows().all, func(i int64) []byte {
				id, item, price := row(i)
				return fmt.Appendf(nil, `{"id":%d,"item":"%s","price":%g}`, id, item, price)
			}); err != nil {
				return nil, err
			}
			return w.runConnector(ctx, map[string]string{
				"connector.class": "JdbcSinkConnector", "connection.url": "jdbc:postgresql://" + p.addr + "/postgres", "connection.user": "bench",
				"topics": topic, "table.name.format": "rows", "insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "id",
				"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
			}, rows(), func(ctx context.Context) (n int64, err error) {
				err = p.conn.QueryRow(ctx, "SELECT coalesce(sum(next_offset), 0)::bigint FROM weir_offsets").Scan(&n)
				return n, err
			})
		})
	})
}

// Rows per transaction and per statement of the baseline. The sink's transactions have the same size.
const (
	commitRows    = 5000
	statementRows = 1000
)

// PlainPostgres is the baseline for ToPostgres. It writes the same rows from memory with prepared multi-row inserts.
func PlainPostgres(ctx context.Context) (*Figures, error) {
	var text strings.Builder
	text.WriteString("INSERT INTO rows (id, item, price) VALUES ")
	for i := range statementRows {
		if i > 0 {
			text.WriteString(", ")
		}
		fmt.Fprintf(&text, "($%d, $%d, $%d)", 3*i+1, 3*i+2, 3*i+3)
	}
	text.WriteString(" ON CONFLICT (id) DO UPDATE SET item = EXCLUDED.item, price = EXCLUDED.price")
	statement := text.String()
	return withPostgres(ctx, func(p *postgres) (f *Figures, err error) {
		f = &Figures{Records: rows().all - rows().warm}
		for from := int64(0); from < rows().all; from += commitRows {
			if from == rows().warm {
				if f.From, err = process.Mark(os.Getpid()); err != nil {
					return nil, err
				}
			}
			err := pgx.BeginFunc(ctx, p.conn, func(tx pgx.Tx) error {
				arguments := make([]any, 0, 3*statementRows)
				for i := from; i < from+commitRows; i++ {
					id, item, price := row(i)
					if arguments = append(arguments, id, item, price); len(arguments) < cap(arguments) {
						continue
					}
					if _, err := tx.Exec(ctx, statement, arguments...); err != nil {
						return err
					}
					arguments = arguments[:0]
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
		if f.To, err = process.Mark(os.Getpid()); err != nil {
			return nil, err
		}
		f.Resident, err = process.Resident(os.Getpid())
		return f, err
	})
}
