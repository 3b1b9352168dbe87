package database

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

// target is a database as a driver wants it.
type target struct {
	Dialect
	driver, dsn string
	shown       string // for people, without the password
	connections int
	zeroIsNull  bool // MySQL's zero dates
	account
}

// parseURL reads the URL of a JDBC driver, or one without jdbc: before it.
func parseURL(text, user, password string) (target, error) {
	text = strings.TrimPrefix(strings.TrimSpace(text), "jdbc:")
	if path, ok := strings.CutPrefix(text, "sqlite:"); ok {
		return sqliteTarget(path)
	}
	u, err := url.Parse(text)
	if err != nil {
		return target{}, errors.New("want a URL such as jdbc:postgresql://host:5432/database") // without the text: it may have a password
	}
	if u.User != nil {
		user = u.User.Username()
		if own, has := u.User.Password(); has {
			password = own
		}
	}
	q := u.Query()
	if q.Get("user") != "" {
		user = q.Get("user")
	}
	if q.Has("password") {
		password = q.Get("password")
	}
	q.Del("user")
	q.Del("password")
	switch u.Scheme {
	case "postgresql", "postgres":
		return postgresTarget(u, q, user, password)
	case "mysql", "mariadb":
		return mysqlTarget(u, q, user, password)
	}
	return target{}, fmt.Errorf("no database is known by %q; want jdbc:postgresql:, jdbc:mysql:, jdbc:mariadb: or jdbc:sqlite: before it", u.Scheme)
}

func sqliteTarget(path string) (target, error) {
	path = strings.TrimPrefix(path, "//")
	if path == "" || strings.HasPrefix(path, ":memory:") {
		return target{}, errors.New("want jdbc:sqlite:/path/to/file; a database in memory is gone with its connection")
	}
	file, _, _ := strings.Cut(path, "?")
	dsn := "file:" + (&url.URL{Path: file}).EscapedPath() + "?_pragma=busy_timeout(10000)&_pragma=foreign_keys(1)&_txlock=immediate"
	return target{Dialect: sqlite{}, driver: "sqlite", dsn: dsn, shown: file, connections: 2}, nil
}

// postgresTarget translates the parameters of the Java driver; those of libpq are taken as
// they are.
func postgresTarget(u *url.URL, q url.Values, user, password string) (target, error) {
	params := url.Values{}
	for name := range q {
		value := q.Get(name)
		switch name {
		case "currentSchema":
			params.Set("search_path", value)
		case "ssl":
			if strings.EqualFold(value, "true") && !q.Has("sslmode") {
				params.Set("sslmode", "require")
			}
		case "ApplicationName":
			params.Set("application_name", value)
		case "connectTimeout", "loginTimeout":
			params.Set("connect_timeout", value)
		case "sslmode", "sslcert", "sslkey", "sslrootcert", "options", "application_name", "search_path", "connect_timeout", "target_session_attrs":
			params.Set(name, value)
		default: // reWriteBatchedInserts, prepareThreshold and their like tune the Java driver
		}
	}
	if params.Get("application_name") == "" {
		params.Set("application_name", "weir-connect")
	}
	host := u.Host
	if host == "" {
		host = "localhost:5432"
	}
	dsn := url.URL{Scheme: "postgres", Host: host, Path: u.Path, RawQuery: params.Encode()}
	if user != "" {
		dsn.User = url.UserPassword(user, password)
	}
	return target{Dialect: postgres{}, driver: "pgx", dsn: dsn.String(), shown: host + u.Path, connections: 4, account: account{user, strings.TrimPrefix(u.Path, "/")}}, nil
}

func mysqlTarget(u *url.URL, q url.Values, user, password string) (target, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.DBName = user, password, "tcp", strings.TrimPrefix(u.Path, "/")
	c.Addr = u.Host
	if u.Port() == "" {
		c.Addr = net.JoinHostPort(u.Hostname(), "3306")
	}
	c.ClientFoundRows = true
	c.MaxAllowedPacket = 0 // as the server has it
	c.Timeout = 30 * time.Second
	c.Params = map[string]string{"time_zone": "'+00:00'", "sql_mode": "CONCAT(@@sql_mode, ',STRICT_ALL_TABLES')"}
	ssl := strings.ToLower(q.Get("sslMode"))
	switch {
	case ssl == "verify_ca", ssl == "verify_identity", ssl == "verify-full", ssl == "verify-ca":
		c.TLSConfig = "true"
	case ssl == "required", ssl == "trust", strings.EqualFold(q.Get("useSSL"), "true"):
		c.TLSConfig = "skip-verify"
	case ssl == "preferred":
		c.TLSConfig = "preferred"
	}
	zero := strings.ReplaceAll(q.Get("zeroDateTimeBehavior"), "_", "")
	return target{
		Dialect: mariadb{}, driver: "mysql", dsn: c.FormatDSN(), shown: c.Addr + u.Path, connections: 4,
		account:    account{user, c.DBName},
		zeroIsNull: strings.EqualFold(zero, "convertToNull"),
	}, nil
}
