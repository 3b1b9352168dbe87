// Package copycmd runs the commands of weir copy as a user does.
package copycmd

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	_ "modernc.org/sqlite" // for database/sql

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// Database is a source or a target.
type Database struct {
	*sql.DB
	URL    string
	Server *rig.Server // nil for SQLite
}

// URL returns the URL of a database on a server, for its administrator.
func URL(server *rig.Server, name string) string {
	return server.Scheme + "://" + server.Admin + "@127.0.0.1:" + server.Port + "/" + name
}

// Create creates a database on a server. Without a server, it names a file of SQLite, which the first query creates.
func Create(t *testing.T, server *rig.Server, name string) *Database {
	t.Helper()
	if server == nil {
		file := filepath.Join(testkit.Dir(t), name+".db")
		db, err := sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(60000)")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		return &Database{db, "sqlite:" + file, nil}
	}
	server.Use(t)
	admin := cdc.Connect(t, server, "")
	if _, err := admin.ExecContext(t.Context(), "CREATE DATABASE "+name); err != nil {
		t.Fatal(err)
	}
	_ = admin.Close()
	return &Database{cdc.Connect(t, server, name), URL(server, name), server}
}

// IsPostgres reports whether the database is PostgreSQL's.
func (d *Database) IsPostgres() bool { return d.Server != nil && d.Server.Scheme == "postgresql" }

// IsMySQL reports whether the database is MySQL's or MariaDB's.
func (d *Database) IsMySQL() bool { return d.Server != nil && d.Server.Scheme == "mysql" }

// Copy is a pair of databases.
type Copy struct {
	t              *testing.T
	Source, Target string
	Dir            string   // for --data
	Flags          []string // of all commands
}

// New returns a copy that has not been started.
func New(t *testing.T, source, target string) *Copy {
	t.Helper()
	dir := filepath.Join(testkit.Dir(t), "copy")
	return &Copy{t: t, Source: source, Target: target, Dir: dir, Flags: []string{"--data", dir}}
}

// Isolate keeps the commands from writing to the user's data directory, and lets them find the server's pg_dump.
// Call it in TestMain, and call the result at its end.
func Isolate() (cleanUp func()) {
	dir, err := os.MkdirTemp("", "weir-user")
	if err = errors.Join(err, os.Setenv("XDG_DATA_HOME", dir), os.Setenv("PATH", os.Getenv("PATH")+":"+rig.PostgresBin())); err != nil {
		panic(err)
	}
	return func() { _ = os.RemoveAll(dir) }
}

func (c *Copy) args(command string, flags []string) []string {
	return slices.Concat([]string{"copy", command, c.Source, c.Target}, c.Flags, flags)
}

// Run starts weir copy run, and waits until it reports a status.
func (c *Copy) Run(flags ...string) *rig.Process {
	c.t.Helper()
	return c.Spawn("run", func() bool {
		state := c.Status().State
		return state != "" && state != "stopped"
	}, flags...)
}

// Spawn starts a command that the test may kill, and waits until it is up.
func (c *Copy) Spawn(command string, up func() bool, flags ...string) *rig.Process {
	c.t.Helper()
	return rig.Spawn(c.t, up, c.args(command, flags)...)
}

// Result is the outcome of a command.
type Result struct {
	Code     int
	Out, Err string
}

// Start starts a command. The function that it returns reports whether the command has ended, and then has its result.
func (c *Copy) Start(command string, flags ...string) (poll func() (Result, bool)) {
	var mu sync.Mutex
	var result *Result
	go func() {
		r := c.Do(command, flags...)
		mu.Lock()
		defer mu.Unlock()
		result = &r
	}()
	return func() (Result, bool) {
		mu.Lock()
		defer mu.Unlock()
		if result == nil {
			return Result{}, false
		}
		return *result, true
	}
}

// Do runs a command.
func (c *Copy) Do(command string, flags ...string) Result {
	var out, errOut bytes.Buffer
	cmd := exec.CommandContext(c.t.Context(), rig.Binary(), c.args(command, flags)...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); cmd.ProcessState == nil {
		return Result{-1, "", err.Error()}
	}
	return Result{cmd.ProcessState.ExitCode(), out.String(), errOut.String()}
}

// Must runs a command that is to succeed.
func (c *Copy) Must(command string, flags ...string) Result {
	c.t.Helper()
	r := c.Do(command, flags...)
	if r.Code != 0 {
		c.t.Fatalf("weir copy %s %v exited with %d:\n%s%s", command, flags, r.Code, r.Out, r.Err)
	}
	return r
}

// Status is the output of weir copy status.
type Status struct {
	Name, State  string
	Tables       int
	Slot         string
	LagSeconds   float64 `json:"lag_seconds"`
	Verification struct{ Result string }
	Aside        []struct {
		Table, Reason, Remedy string
		Bytes                 int64
	} `json:"set_aside"`
	Problems []struct {
		Text, Table string
		NeedsRepair bool `json:"needs_repair"`
	}
}

// Status returns the copy's status, which is empty if there is none.
func (c *Copy) Status() (s Status) {
	_ = json.Unmarshal([]byte(c.Do("status", "-o", "json").Out), &s)
	return s
}

// Report is the output of weir copy verify.
type Report struct {
	Result string
	Tables []struct {
		Table, Result, Reason string
		Different, Undecided  []Row
	}
}

// Row is a row that differs.
type Row struct {
	Key, Kind string
	Columns   []struct{ Name string }
}

// Parse reads the result of weir copy verify -o json, and checks its exit code.
func (c *Copy) Parse(r Result) (report Report) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(r.Out), &report); err != nil || (r.Code == 0) != (report.Result == "equal") || r.Code > 1 {
		c.t.Fatalf("weir copy verify exited with %d:\n%s%s", r.Code, r.Out, r.Err)
	}
	return report
}

// Verify runs weir copy verify.
func (c *Copy) Verify(flags ...string) Report {
	c.t.Helper()
	return c.Parse(c.Do("verify", append(flags, "-o", "json")...))
}
