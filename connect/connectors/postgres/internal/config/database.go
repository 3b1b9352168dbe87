package config

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/env"
)

// address returns the URL of the database.
func (s *Settings) address() string {
	u := url.URL{
		Scheme: "postgres", Host: net.JoinHostPort(strings.Trim(s.String("database.hostname"), "[]"), s.String("database.port")),
		Path: "/" + s.String("database.dbname"), RawQuery: s.parameters(),
	}
	if user := s.String("database.user"); user != "" {
		u.User = url.UserPassword(user, s.String("database.password"))
	}
	return u.String()
}

// Files returns the certificates' files, the directory of a Unix socket, and the credentials that the driver finds by itself.
func Files(c plugin.Config) []string {
	s := &Settings{Config: c}
	files := []string{database.RootCertFile(s.property("sslrootcert")), s.property("sslcert"), s.property("sslkey")}
	if !s.Has("database.hostname") { // it is required
		return files
	}
	return slices.Concat(files, database.SocketDirs(s.String("database.hostname")), database.PostgresLogins(s.Has("database.user") && s.Has("database.password")))
}

// sessionParams returns the parameters that make the server format values as package change expects, whatever the
// defaults of the user and the database are. A query of the catalog that the planner overestimates would take far longer to compile
// than to run.
func sessionParams() map[string]string {
	return map[string]string{
		"client_encoding": "UTF8", "datestyle": "ISO, YMD", "intervalstyle": "iso_8601", "timezone": "UTC", "extra_float_digits": "3",
		"bytea_output": "hex", "lc_monetary": "C", "statement_timeout": "0", "idle_in_transaction_session_timeout": "0", "jit": "off",
	}
}

// Dial opens a connection. Its error names the server but not the password.
func (s *Settings) Dial(ctx context.Context, name string) (*pgx.Conn, error) {
	c, err := pgx.ParseConfig(s.address())
	if err != nil {
		return nil, s.addressError()
	}
	maps.Copy(c.RuntimeParams, sessionParams())
	c.RuntimeParams["application_name"] = name
	c.OnNotice = s.OnNotice
	conn, err := pgx.ConnectConfig(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	for _, statement := range debezium.InitialStatements(s.Config) {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return nil, errors.Join(fmt.Errorf("database.initial.statements: %s: %w", statement, err), conn.Close(ctx))
		}
	}
	return conn, nil
}

// addressError replaces pgx's error, which quotes the URL including its secrets.
func (s *Settings) addressError() error {
	read := func(name string) ([]byte, error) { return env.ReadFile(env.RealFS(), name) }
	if err := textfile.CheckCertificates(read, s.property("sslrootcert"), s.property("sslcert"), s.property("sslkey")); err != nil {
		return err
	}
	return errors.New("database.*: the TLS files cannot be read, or a value has characters that are invalid in an address")
}

// DialReplication opens a logical replication connection.
func (s *Settings) DialReplication(ctx context.Context, name string) (*pgconn.PgConn, error) {
	c, err := pgconn.ParseConfig(s.address())
	if err != nil {
		return nil, s.addressError()
	}
	maps.Copy(c.RuntimeParams, sessionParams())
	c.RuntimeParams["application_name"], c.RuntimeParams["replication"] = name, "database"
	c.OnNotice = s.OnNotice
	conn, err := pgconn.ConnectConfig(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("connect for replication: %w", err)
	}
	return conn, nil
}
