package config

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/textfile"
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

// session are the parameters that make the server write values in the way that package change
// reads them, whatever the user and the database have.
func session() map[string]string {
	return map[string]string{
		"client_encoding": "UTF8", "datestyle": "ISO, YMD", "intervalstyle": "iso_8601", "timezone": "UTC", "extra_float_digits": "3",
		"bytea_output": "hex", "lc_monetary": "C", "statement_timeout": "0", "idle_in_transaction_session_timeout": "0",
	}
}

// Dial connects. The error names the server without the password.
func (s *Settings) Dial(ctx context.Context, name string) (*pgx.Conn, error) {
	c, err := pgx.ParseConfig(s.address())
	if err != nil {
		return nil, s.addressError()
	}
	maps.Copy(c.RuntimeParams, session())
	c.RuntimeParams["application_name"] = name
	c.OnNotice = s.OnNotice
	conn, err := pgx.ConnectConfig(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	for _, statement := range s.statements() {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return nil, errors.Join(fmt.Errorf("database.initial.statements: %s: %w", statement, err), conn.Close(ctx))
		}
	}
	return conn, nil
}

// addressError stands in for the error of pgx, which quotes the address with its secrets.
func (s *Settings) addressError() error {
	read := func(name string) ([]byte, error) { return env.ReadFile(env.RealFS(), name) }
	if err := textfile.CheckCertificates(read, s.property("sslrootcert"), s.property("sslcert"), s.property("sslkey")); err != nil {
		return err
	}
	return errors.New("database.*: the files of TLS cannot be read, or a value has letters that no address has")
}

// statements are those that begin each connection.
func (s *Settings) statements() []string {
	var all []string
	for item := range strings.SplitSeq(strings.ReplaceAll(s.String("database.initial.statements"), ";;", "\x00"), ";") {
		if item = strings.TrimSpace(strings.ReplaceAll(item, "\x00", ";")); item != "" {
			all = append(all, item)
		}
	}
	return all
}

// Replicate makes a connection that can follow the log.
func (s *Settings) Replicate(ctx context.Context, name string) (*pgconn.PgConn, error) {
	c, err := pgconn.ParseConfig(s.address())
	if err != nil {
		return nil, s.addressError()
	}
	maps.Copy(c.RuntimeParams, session())
	c.RuntimeParams["application_name"], c.RuntimeParams["replication"] = name, "database"
	c.OnNotice = s.OnNotice
	conn, err := pgconn.ConnectConfig(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("connect for replication: %w", err)
	}
	return conn, nil
}
