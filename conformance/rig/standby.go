package rig

import (
	"database/sql"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// Start starts a server for one test, and stops it when the test ends.
func (s *Server) Start(t *testing.T) *Server {
	t.Helper()
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	s.Use(t)
	return s
}

// Standby starts a hot standby of a running PostgreSQL server, with the primary's settings plus the given ones. The
// standby has none of the primary's replication slots.
func (s *Server) Standby(t *testing.T, settings ...string) *Server {
	t.Helper()
	standby := PostgreSQL(slices.Concat(s.Settings, settings)...)
	standby.prepare = func(standby *Server, dir string) error {
		return standby.run(PostgresBin()+"pg_basebackup", "-d", s.DSN(s.Admin, "postgres"), "-D", dir+"/data", "-R", "-c", "fast", "--no-sync")
	}
	return standby.Start(t)
}

// CatchUp waits until a standby has replayed all that its primary has flushed.
func (s *Server) CatchUp(t *testing.T, primary *Server) {
	t.Helper()
	end := primary.QueryValue(t, "SELECT pg_current_wal_flush_lsn()")
	Wait(t, "replay of "+end, func() bool { return s.QueryValue(t, "SELECT pg_last_wal_replay_lsn() >= '"+end+"'") == "true" })
}

// Promote makes a standby a primary, on a new timeline.
func (s *Server) Promote(t *testing.T) {
	t.Helper()
	if s.QueryValue(t, "SELECT pg_promote()") != "true" {
		t.Fatal("the standby was not promoted")
	}
}

// QueryValue runs a single-value query in the server's default database.
func (s *Server) QueryValue(t *testing.T, query string) (text string) {
	t.Helper()
	db, err := sql.Open(s.Driver, s.DSN(s.Admin, ""))
	check(t, err)
	defer db.Close()
	if err := db.QueryRow(query).Scan(&text); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return text
}

// Backup shuts a server down, copies its files with its replication slots or binlogs, and starts it
// again. It returns the directory of the copy.
func (s *Server) Backup(t *testing.T) string {
	t.Helper()
	backup := filepath.Join(s.Dir, "backup")
	s.shutDown(t)
	check(t, os.RemoveAll(backup))
	check(t, s.run("cp", "-a", s.Dir+"/data", backup))
	check(t, s.launch())
	return backup
}

// Restore replaces the files of a server with a copy of a backup, and starts it. PostgreSQL keeps
// its system identifier and its timeline.
func (s *Server) Restore(t *testing.T, backup string) {
	t.Helper()
	s.halt()
	check(t, os.RemoveAll(s.Dir+"/data"))
	check(t, s.run("cp", "-a", backup, s.Dir+"/data"))
	check(t, s.launch())
}

// StandbyFrom starts a standby of a PostgreSQL server from a backup, including the backup's replication slots.
func (s *Server) StandbyFrom(t *testing.T, backup string) *Server {
	t.Helper()
	standby := PostgreSQL(append(slices.Clone(s.Settings), "primary_conninfo="+s.DSN(s.Admin, "postgres"))...)
	standby.prepare = func(standby *Server, dir string) error {
		if err := standby.run("cp", "-a", backup, dir+"/data"); err != nil {
			return err
		}
		return standby.run("touch", dir+"/data/standby.signal")
	}
	return standby.Start(t)
}

// Upgrade moves a PostgreSQL server's data to a new cluster of the same version with pg_upgrade, and starts that.
func (s *Server) Upgrade(t *testing.T) {
	t.Helper()
	s.shutDown(t)
	check(t, os.Rename(s.Dir+"/data", s.Dir+"/old"))
	check(t, s.prepare(s, s.Dir))
	const options = "-c wal_level=logical -c fsync=off"
	check(t, s.run(PostgresBin()+"pg_upgrade", "-b", PostgresBin(), "-B", PostgresBin(), "-d", s.Dir+"/old", "-D", s.Dir+"/data",
		"-U", s.Admin, "-p", s.Port, "-P", s.Port, "-o", options, "-O", options))
	check(t, s.launch())
}

// shutDown stops a server cleanly.
func (s *Server) shutDown(t *testing.T) {
	t.Helper()
	signal := syscall.SIGINT
	if s.Scheme == "mysql" {
		signal = syscall.SIGTERM
	}
	check(t, s.cmd.Process.Signal(signal))
	check(t, s.cmd.Wait())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
