package rig

import (
	"cmp"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql" // for database/sql
	_ "github.com/jackc/pgx/v5/stdlib" // for database/sql
	"github.com/weirstream/weir/internal/env"
)

// Server is a database server that runs until the tests end.
type Server struct {
	Scheme, Driver string // of the JDBC URL, and of database/sql
	Admin          string // a superuser without a password
	Port           string
	Dir            string   // working directory
	Settings       []string // additional program arguments

	packages   []string // Debian packages
	files      []string // the packages are installed if one of these is missing
	account    string   // the user that the packages create
	prepare    func(s *Server, dir string) error
	program    func(s *Server, dir string) []string
	dsn        func(port, user, database string) string
	stopSignal syscall.Signal

	once sync.Once
	cmd  *exec.Cmd
	err  error
	keep atomic.Bool // a test that used the server has failed
}

// DSN returns the database/sql data source name for a user and database.
func (s *Server) DSN(user, database string) string { return s.dsn(s.Port, user, database) }

// EnsureStarted starts the server on the first call. Later calls return the same result.
func (s *Server) EnsureStarted() error {
	s.once.Do(func() { s.err = s.start() })
	return s.err
}

// Use starts the server on the first call. If the test fails, [Server.Stop] keeps the server's log and data.
func (s *Server) Use(t testing.TB) {
	t.Helper()
	err := s.EnsureStarted()
	keepOnFailure(t, &s.keep, s.Scheme, s.Dir)
	if err != nil {
		t.Fatal(err)
	}
}

// keepOnFailure sets keep if the test fails. A shared server outlives the test, so it cannot have one of the test's directories.
func keepOnFailure(t testing.TB, keep *atomic.Bool, server, dir string) {
	t.Helper()
	t.Cleanup(func() {
		if t.Failed() && dir != "" {
			keep.Store(true)
			t.Logf("the log and data of the %s server are kept in %s", server, dir)
		}
	})
}

// PostgresBin returns the directory with PostgreSQL's programs: $PGBIN, or that of Debian's version 15.
func PostgresBin() string { return cmp.Or(os.Getenv("PGBIN"), debianPostgres+"/bin") + "/" }

const debianPostgres = "/usr/lib/postgresql/15"

// PostgreSQL returns a server from [PostgresBin], with more settings such as "wal_level=logical".
func PostgreSQL(settings ...string) *Server { return postgresFrom(PostgresBin(), settings) }

// OldPostgreSQL is [PostgreSQL] for Debian's version, whatever $PGBIN says.
func OldPostgreSQL(settings ...string) *Server { return postgresFrom(debianPostgres+"/bin/", settings) }

func postgresFrom(postgresBin string, settings []string) *Server {
	return &Server{
		packages: []string{"postgresql-15"}, files: []string{debianPostgres + "/bin/postgres"}, account: "postgres",
		Scheme: "postgresql", Driver: "pgx", Admin: "postgres", Settings: settings, stopSignal: syscall.SIGQUIT,
		prepare: func(s *Server, dir string) error {
			return s.run(postgresBin+"initdb", "-D", dir+"/data", "-E", "UTF8", "--locale=C.UTF-8", "--auth=trust", "--no-sync", "-U", "postgres")
		},
		program: func(s *Server, dir string) []string {
			args := []string{
				postgresBin + "postgres", "-D", dir + "/data", "-p", s.Port, "-c", "listen_addresses=127.0.0.1", "-k", dir, "-c", "fsync=off",
				"-c", "shared_buffers=32MB", "-c", "max_prepared_transactions=5", "-c", "timezone=America/New_York",
			}
			for _, setting := range s.Settings {
				args = append(args, "-c", setting)
			}
			return args
		},
		dsn: func(port, user, database string) string {
			return "postgres://" + user + "@127.0.0.1:" + port + "/" + database
		},
	}
}

// IsMySQL reports whether [MariaDB] returns a MySQL server.
func IsMySQL() bool { return os.Getenv("MYSQLBIN") != "" }

// MariaDB returns Debian's MariaDB server, or the MySQL server whose programs are in $MYSQLBIN.
func MariaDB() *Server {
	mysqld := filepath.Join(os.Getenv("MYSQLBIN"), "mysqld")
	return &Server{
		packages: []string{"mariadb-server"}, files: []string{"/usr/sbin/mariadbd"}, account: "mysql",
		Scheme: "mysql", Driver: "mysql", Admin: "admin", stopSignal: syscall.SIGKILL,
		prepare: func(s *Server, dir string) error {
			admin := "SET sql_log_bin = 0;\nCREATE USER IF NOT EXISTS admin@'127.0.0.1';\nGRANT ALL ON *.* TO admin@'127.0.0.1' WITH GRANT OPTION;\n"
			if err := os.WriteFile(dir+"/init.sql", []byte(admin), 0o644); err != nil {
				return err
			}
			if IsMySQL() {
				return s.run(mysqld, "--no-defaults", "--datadir="+dir+"/data", "--initialize-insecure", "--innodb-flush-log-at-trx-commit=0")
			}
			return s.run("mariadb-install-db", "--no-defaults", "--datadir="+dir+"/data", "--skip-test-db", "--auth-root-authentication-method=normal")
		},
		program: func(s *Server, dir string) []string {
			program := []string{"mariadbd", "--no-defaults", "--innodb-log-file-size=256M"}
			if IsMySQL() {
				program = []string{mysqld, "--no-defaults", "--innodb-redo-log-capacity=256M", "--mysqlx=0", "--skip-log-bin"}
			}
			return slices.Concat(program, []string{
				"--datadir=" + dir + "/data", "--port=" + s.Port, "--bind-address=127.0.0.1", "--socket=" + dir + "/socket",
				"--pid-file=" + dir + "/pid", "--init-file=" + dir + "/init.sql", "--innodb-flush-log-at-trx-commit=0", "--innodb-buffer-pool-size=64M",
				"--max-allowed-packet=256M", "--default-time-zone=-05:00", "--character-set-server=utf8mb4", "--skip-name-resolve",
			}, s.Settings)
		},
		dsn: func(port, user, database string) string {
			return user + "@tcp(127.0.0.1:" + port + ")/" + database + "?time_zone=%27%2B00:00%27&maxAllowedPacket=0"
		},
	}
}

// install installs the server's packages if any of their files is missing.
func (s *Server) install() error {
	missing := slices.ContainsFunc(s.files, func(file string) bool {
		_, err := os.Stat(file)
		return err != nil
	})
	if !missing {
		return nil
	}
	if os.Getuid() != 0 {
		return fmt.Errorf("packages are missing; run apt-get install %s", strings.Join(s.packages, " "))
	}
	for _, args := range [][]string{{"update", "-qq"}, append([]string{"install", "-y", "-qq", "--no-install-recommends", "-o", "DPkg::Lock::Timeout=120"}, s.packages...)} {
		install := exec.Command("apt-get", args...)
		install.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
		if out, err := install.CombinedOutput(); err != nil {
			return fmt.Errorf("apt-get %s: %w\n%s", strings.Join(args, " "), err, out)
		}
	}
	return nil
}

// start installs the server if it is missing, and runs it.
func (s *Server) start() error {
	if err := s.install(); err != nil {
		return err
	}
	var err error
	if s.Dir, err = os.MkdirTemp("", "weir-"+s.Scheme); err != nil {
		return err
	}
	if credential, err := s.credential(); err != nil {
		return err
	} else if credential != nil {
		if err := os.Chown(s.Dir, int(credential.Uid), int(credential.Gid)); err != nil {
			return err
		}
	}
	if s.Port, err = env.FreePort(); err != nil {
		return err
	}
	if err := s.prepare(s, s.Dir); err != nil {
		return err
	}
	return s.launch()
}

// launch starts the program and waits until it responds.
func (s *Server) launch() error {
	log, err := os.OpenFile(filepath.Join(s.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	if s.cmd, err = s.command(s.program(s, s.Dir)...); err != nil {
		return err
	}
	s.cmd.Stdout, s.cmd.Stderr = log, log
	if err := s.cmd.Start(); err != nil {
		return err
	}
	return s.await()
}

// credential returns the user to run the server as, because the servers refuse to run as root.
func (s *Server) credential() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup(s.account)
	if err != nil {
		return nil, err
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		return nil, err
	}
	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, err
}

func (s *Server) command(args ...string) (*exec.Cmd, error) {
	credential, err := s.credential()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.SysProcAttr = s.Dir, &syscall.SysProcAttr{Credential: credential}
	cmd.Env = append(os.Environ(), "TMPDIR="+s.Dir) // a MariaDB that starts deletes all temporary tables there, also those of others
	return cmd, nil
}

func (s *Server) run(args ...string) error {
	cmd, err := s.command(args...)
	if err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// await waits until the server responds.
func (s *Server) await() error {
	db, err := sql.Open(s.Driver, s.dsn(s.Port, s.Admin, ""))
	if err != nil {
		return err
	}
	defer db.Close()
	for range 600 {
		if err = db.Ping(); err == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	output, _ := os.ReadFile(filepath.Join(s.Dir, "log"))
	return fmt.Errorf("%s did not respond within a minute: %w\n%s", s.Scheme, err, output)
}

func (s *Server) halt() {
	if s.cmd != nil && s.cmd.Process != nil {
		_ = s.cmd.Process.Signal(s.stopSignal) // it may have exited already
		_ = s.cmd.Wait()                       // the error only reports the signal
	}
}

// Restart stops the server abruptly, as a crash would, and starts it again.
func (s *Server) Restart() error {
	s.halt()
	return s.launch()
}

// Stop stops the server, if it was started, and removes its files unless a test that used it has failed.
func (s *Server) Stop() error {
	if s.Dir == "" {
		return nil
	}
	s.halt()
	if s.keep.Load() {
		return nil
	}
	return os.RemoveAll(s.Dir)
}
